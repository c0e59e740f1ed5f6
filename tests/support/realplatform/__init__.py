"""A release of the kruntimes platform as local processes, with our manifests as its scheduler.

`tox -e platform` runs the checks of `tests/platform` on it. The user supplies the platform.
"""
