"""Runs plugin code so that it cannot stop the scheduler: threads, time limits, output, forks, the exit.

`thread.py` has the time limit of a call. Two watchdogs enforce it: `worker_and_watchdog.py` in a scheduler,
and `command_watchdog.py` in a command such as `plan` and while plugins are built. `culprit.py` finds the
plugin and the hook to blame. Each other file handles one way in which a plugin can affect the process.
"""
