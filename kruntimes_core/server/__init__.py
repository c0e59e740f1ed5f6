"""The scheduler process: its assembly, its signals, and the pages of its debug address."""
