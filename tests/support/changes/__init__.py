"""Tests `kruntimes scale`, `drain` and `guard` with the real kube-controller-manager, while Runs arrive."""
