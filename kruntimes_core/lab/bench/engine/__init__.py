"""What the engine and the plugins cost by themselves: the host's own engine, without I/O and without waiting.

The bench uses only the public methods of `Engine`, so it measures what every driver pays.
"""
