"""Tells a configuration from the values of the Helm chart, which have one in their key `config`."""

from collections.abc import Iterable

from kruntimes_core.framework.configuration.models import Configuration, Origin, Path, PluginSet
from kruntimes_core.framework.plugin_registry import PluginFile
from kruntimes_core.model.fields import members
from kruntimes_core.model.messages import did_you_mean, dotted

# An installed package has no chart to read these from. A test compares them with the chart's schema.
_TOP_KEYS = """
    affinity allNamespaces clusterScoped commonLabels config containerSecurityContext dashboard debug
    deploymentAnnotations dryRun enabled env extraArgs extraObjects extraVolumeMounts extraVolumes
    fullnameOverride global guard health helmTest image imagePullSecrets leaderElection livenessProbe log
    metrics nameOverride namespaces networkPolicy nodeSelector podAnnotations podDisruptionBudget podLabels
    podSecurityContext priorityClassName prometheusRule rbac readinessProbe replicas resources
    revisionHistoryLimit service serviceAccount serviceMonitor startupProbe terminationGracePeriodSeconds
    tolerations topologySpreadConstraints
"""
_PLUGINS_KEYS = ("env", "files", "removedFiles", "requirements", "volume", "wheelhouse")

CHART_KEYS: frozenset[Path] = frozenset(
    [*((key,) for key in _TOP_KEYS.split()), *(("plugins", key) for key in _PLUGINS_KEYS)]
)
"""The paths of the chart's keys. Both kinds of file have `plugins`, so the keys inside it are listed."""
_CONFIGURATION_KEYS: frozenset[Path] = frozenset(
    [
        *((field.alias or name,) for name, field in Configuration.model_fields.items()),
        *(("plugins", field.alias or name) for name, field in PluginSet.model_fields.items()),
    ]
)


def are_chart_values(document: object) -> bool:
    """Return whether a document has keys, and all of them are the chart's. No valid configuration does."""
    chart_keys, other_keys = _keys(document)
    return bool(chart_keys) and not other_keys


def check_not_mixed(document: object, origin: Origin) -> None:
    """Raise `ConfigurationError` if a document has keys of the chart, and also other keys."""
    chart_keys, other_keys = _keys(document)
    if not chart_keys or not other_keys:
        return
    misplaced = [key for key in other_keys if key in _CONFIGURATION_KEYS]
    if misplaced:
        own = dotted(misplaced[0])
        raise origin.error(
            chart_keys[0],
            f"unknown key: it belongs to the chart's values, but {own} belongs to a configuration:"
            f" remove it from a configuration, or in values move {own} under the key config",
        )
    unknown = other_keys[0]
    known = sorted(str(key[-1]) for key in CHART_KEYS | _CONFIGURATION_KEYS if key[:-1] == unknown[:-1])
    raise origin.error(unknown, f"unknown key{did_you_mean(str(unknown[-1]), known)}")


def check_plugin_files(values: object, origin: Origin, given: Iterable[PluginFile]) -> None:
    """Raise `ConfigurationError` if the values ship a plugin file whose name is not among the given files.

    A command would otherwise lack a rule that the cluster has. The source in the values is never run.
    """
    path = ("plugins", "files")
    files = members(members(values).get("plugins")).get("files")
    if files is not None and not isinstance(files, dict):
        raise origin.error(path, "write a mapping from each file's name to its source")
    given_names = {file.path.stem for file in given}
    for key, source in members(files).items():
        name = str(key)
        # As in the chart, a null removes a file, and a name that begins with _ is a module and no plugin.
        if source is not None and not name.startswith("_") and name not in given_names:
            problem = f"the scheduler would load this file, so give it here too, as in --plugin {name}.py"
            raise origin.error((*path, name), problem)


def _keys(document: object) -> tuple[list[Path], list[Path]]:
    """Return the paths of a document's keys that are the chart's, and of the others. Null means absent."""
    values: dict[Path, object] = {}
    for key, value in members(document).items():
        if key == "plugins" and isinstance(value, dict):
            values.update({("plugins", str(inner)): item for inner, item in value.items()})
        else:
            values[(str(key),)] = value
    present = [path for path, value in values.items() if value is not None]
    chart_keys = [path for path in present if _is_chart_key(path, values[path])]
    return chart_keys, [path for path in present if path not in chart_keys]


def _is_chart_key(path: Path, value: object) -> bool:
    # The chart's `enabled` is a switch. Anything else there is the list of plugins, without its indentation.
    return isinstance(value, bool) if path == ("enabled",) else path in CHART_KEYS
