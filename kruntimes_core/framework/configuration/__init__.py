"""The configuration: which plugins are active, in which order, with which weights and arguments."""

from kruntimes_core.framework.configuration.active_plugins import (
    ActivationState,
    BuildAttempts,
    PluginState,
    build_profiles,
    describe_plugins,
    plugins_document,
    to_install,
)
from kruntimes_core.framework.configuration.arguments import describe_arguments
from kruntimes_core.framework.configuration.effective import (
    ActiveEntry,
    Setting,
    active_entries,
    effective_document,
    effective_settings,
)
from kruntimes_core.framework.configuration.files import (
    configuration_from,
    configuration_or_values_from,
    configuration_text,
    load_configuration,
    load_configuration_or_values,
)
from kruntimes_core.framework.configuration.models import Configuration, ConfigurationError
from kruntimes_core.framework.configuration.schema import configuration_schema
from kruntimes_core.framework.profile import Profiles
from kruntimes_core.framework.supplied_plugins import SUPPLIED

__all__ = [
    "SUPPLIED",
    "ActivationState",
    "ActiveEntry",
    "BuildAttempts",
    "Configuration",
    "ConfigurationError",
    "PluginState",
    "Profiles",
    "Setting",
    "active_entries",
    "build_profiles",
    "configuration_from",
    "configuration_or_values_from",
    "configuration_schema",
    "configuration_text",
    "describe_arguments",
    "describe_plugins",
    "effective_document",
    "effective_settings",
    "load_configuration",
    "load_configuration_or_values",
    "plugins_document",
    "to_install",
]
