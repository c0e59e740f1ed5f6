"""The forms in which commands and pages show their results."""
