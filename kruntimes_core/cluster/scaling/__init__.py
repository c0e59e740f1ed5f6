"""Changing the number of a Runtime's Pods without ending a Run."""
