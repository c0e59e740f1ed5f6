"""The forms in which commands and pages show their results. Start at `text.py`, which escapes users' text."""
