"""Chooses the configuration of `kruntimes plan`, and builds its plugins.

That of `--config` comes first, and then the scheduler's. If the scheduler's cannot be had or loaded, the plan
uses the defaults, because a stored dump must open on any machine.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kruntimes_core.cli.commands import with_time_limit
from kruntimes_core.cli.scheduler_configuration import (
    dumped_configuration,
    fetch_configuration,
    unusable_error,
    usable_configuration,
    version_warnings,
)
from kruntimes_core.framework.configuration import Configuration, ConfigurationError, Profiles, build_profiles
from kruntimes_core.framework.plugin_registry import LoadError, PluginFile, PluginRegistry
from kruntimes_core.model.messages import InputError

if TYPE_CHECKING:
    from kruntimes_core.cli.cluster_access import ClusterAccess


@dataclass(frozen=True, slots=True)
class Setup:
    """A configuration with its plugins."""

    configuration: Configuration
    profiles: Profiles
    problem: str | None = None
    """Why the defaults replace the scheduler's configuration, if they do."""
    warnings: Sequence[str] = ()


class SetupChoice:
    """Chooses between the given configuration, the scheduler's and the defaults."""

    def __init__(
        self,
        given: Configuration | None,
        access: ClusterAccess | None,
        dumped: Sequence[object],
        plugin_files: Sequence[PluginFile],
    ) -> None:
        """Get the scheduler's configuration if it is needed, before a plugin can change the process.

        access: the cluster of a live plan, or None for a plan on files.
        dumped: the configuration of each state dump in the input.
        """
        self._given = given
        self._document: object = None
        self._versions: Mapping[str, str] = {}
        self._problem: str | None = None
        try:
            if given is None and access is not None:
                self._document, self._versions = fetch_configuration(access)
            elif given is None and dumped:
                self._document = dumped_configuration(dumped)
        except InputError as error:
            self._problem = str(error)
        self.registry = PluginRegistry(files=plugin_files)
        self.calls = with_time_limit(self.registry.current)

    def setup(self) -> Setup:
        """Build the plugins. Raise `InputError` if the given configuration or the defaults do not work."""
        if self._document is None:
            configuration = self._given or Configuration()
            return Setup(configuration, self._build(configuration), self._problem)
        try:
            configuration = usable_configuration(self._document, self._versions, self.registry)
        except InputError as error:
            return self._defaults(error)
        try:
            profiles = self._build(configuration)
        except (ConfigurationError, LoadError) as error:
            return self._defaults(unusable_error(error))
        return Setup(configuration, profiles, warnings=list(version_warnings(profiles, self._versions)))

    def _defaults(self, problem: InputError) -> Setup:
        configuration = Configuration()
        try:
            return Setup(configuration, self._build(configuration), str(problem))
        except ConfigurationError as error:
            # A plugin needs arguments, so the user must learn why it did not get the scheduler's.
            raise InputError(f"{problem}; the defaults do not work either: {error}") from error

    def _build(self, configuration: Configuration) -> Profiles:
        return self.calls.call(lambda: build_profiles(configuration, self.registry))
