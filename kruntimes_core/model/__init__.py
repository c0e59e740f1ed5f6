"""Values that all packages use, decoding of API objects into them, and readers of YAML, JSON and files.

Start at `run.py` and `pod.py`. No value is ever changed: a change makes a new one. Read a file that a user
gives through `yaml_files.py`, which limits its size.
"""
