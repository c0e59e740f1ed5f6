"""Writes the files in `deploy/` that follow from others. The tests check that they agree."""
