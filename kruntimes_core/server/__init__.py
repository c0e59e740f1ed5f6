"""The scheduler process: its assembly, its signals, and the pages of its debug address.

Start at `serve` in `assembly.py`, which the command calls with the parsed options. `reloading.py` decides
which settings a reload applies. `web/views` has the views of the live page, with the templates and styles
beside it. `guard_assembly.py` assembles the second process, the guard.
"""
