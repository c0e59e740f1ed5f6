"""Discovers, imports, checks and builds plugins, so that the scheduler can call them safely.

A "claim" in this package is one entry point: a distribution's statement that it provides the plugin with a
certain name. Several distributions may claim the same name.
"""

from kruntimes_core.framework.plugin_registry.checks import CAPACITY, never_called
from kruntimes_core.framework.plugin_registry.discovery import DiscoveredPlugin
from kruntimes_core.framework.plugin_registry.errors import (
    HOST_API,
    HangingPluginError,
    InvalidPlugin,
    LoadError,
    plugin_code,
)
from kruntimes_core.framework.plugin_registry.plugin_file import PluginFile
from kruntimes_core.framework.plugin_registry.registry import LoadedPlugin, PluginRegistry, build_plugin
from kruntimes_core.framework.plugin_registry.source_tree import SourceTree

__all__ = [
    "CAPACITY",
    "HOST_API",
    "DiscoveredPlugin",
    "HangingPluginError",
    "InvalidPlugin",
    "LoadError",
    "LoadedPlugin",
    "PluginFile",
    "PluginRegistry",
    "SourceTree",
    "build_plugin",
    "never_called",
    "plugin_code",
]
