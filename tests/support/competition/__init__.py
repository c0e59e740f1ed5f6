"""Seeded workloads in which many kinds of Runs compete, and checks of how the engine schedules them.

`workloads.py` draws a workload, `player.py` plays it on the engine, and `checks.py` judges the schedule.
"""
