"""Measures how fast Runs are placed: `live` on an API server, `engine` without one.

A measurement of the engine is a function and a row of `WORKLOADS` in `engine/workloads.py`. The load on a
live scheduler is in `live/load.py` and `live/round.py`.
"""
