"""Tools around the scheduler: offline plans, an embedded API server, simulated Runtimes and benches."""
