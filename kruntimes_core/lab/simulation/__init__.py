"""Simulation: the real engine and the installed plugins on a workload, in virtual time."""
