"""Deterministic simulation testing: the whole scheduler under seeded faults. Begin at `simulation.run`."""
