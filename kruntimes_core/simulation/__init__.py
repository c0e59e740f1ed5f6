"""Simulation: the real engine and the installed plugins on a workload, in virtual time.

`simulator.py` says what happens, and `results.py` sums it up. A key of scenarios or a kind of arrivals is in
`scenario.py`, `scenario_reader.py` and `streams.py`.
"""
