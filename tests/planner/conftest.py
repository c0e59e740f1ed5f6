"""These tests make plans with the same fixtures as the tests of the commands."""

from tests.cli.conftest import configured, here, kruntimes, manifests, plan, profiles, site

__all__ = ["configured", "here", "kruntimes", "manifests", "plan", "profiles", "site"]
