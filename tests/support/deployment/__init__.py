"""Renders and installs the chart in `deploy/chart`, and runs its Pods as local processes."""
