"""The warnings about a plugin's mistakes that show only when its hooks are called."""

import logging

OUTSIDE_DATA = (
    "it now gives another result for the same arguments, and the scheduler may notice that only after five"
    " minutes or more: read outside data through a watch, or declare the plugin `stateful`"
)


class PluginWarnings:
    """Logs each warning once for each plugin. The engine has one, which outlasts reloads and its workers."""

    def __init__(self) -> None:
        self._reported: set[tuple[str, str]] = set()

    def warn(self, plugin: str, warning: str) -> None:
        """Log a warning about the plugin with this name, unless that has been logged before."""
        if (plugin, warning) not in self._reported:
            self._reported.add((plugin, warning))
            logging.getLogger(plugin).warning(warning)
