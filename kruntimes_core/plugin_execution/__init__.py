"""Runs the code of plugins so that it cannot stop the host: threads, time limits, output, forks, the exit."""
