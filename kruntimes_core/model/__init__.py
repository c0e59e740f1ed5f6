"""Values that all packages use, decoding of API objects into them, and readers of YAML, JSON and files.

No value is ever changed: a change makes a new one. To read another field of a Run or a Pod, add it to the
value and to its decoding in `run.py` or `pod.py`, and to `encode.py`, which writes it into dumps. Read a file
that a user gives through `yaml_files.py`, which limits its size.
"""
