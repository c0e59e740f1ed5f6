"""Checks whether a plugin keeps the contract of the hooks, by calling the hooks and observing them."""

from kruntimes_core.testing.conformance.contract import PluginContract
from kruntimes_core.testing.conformance.report import Check, CheckStatus, ConformanceReport, Finding
from kruntimes_core.testing.conformance.suite import check_conformance

__all__ = ["Check", "CheckStatus", "ConformanceReport", "Finding", "PluginContract", "check_conformance"]
