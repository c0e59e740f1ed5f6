"""Measures what the scheduler's engine and the plugins cost by themselves, without I/O or waiting.

The bench uses only the public methods of `Engine`, so it measures what every driver pays.
"""
