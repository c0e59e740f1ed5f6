"""The testing kit: a cluster in virtual time, the contract as tests, and builders of values and objects.

Only `fixtures` needs pytest, and only `strategies` needs hypothesis.

To let `plugins check` find another mistake, add a check to `conformance/suite.py`.
"""

from kruntimes_core.framework.profile import PluginError
from kruntimes_core.model.messages import InputError
from kruntimes_core.testing.builders import (
    make_affinity,
    make_pod,
    make_run,
    make_snapshot,
    make_targets,
    make_usage,
    make_workspace,
    matching,
)
from kruntimes_core.testing.cluster import Cluster, Placement
from kruntimes_core.testing.conformance import PluginContract
from kruntimes_core.testing.objects import (
    affinity_object,
    condition_object,
    pod_object,
    run_object,
    term_object,
    workspace_object,
)
from kruntimes_core.testing.plugins import installed_plugins

__all__ = [
    "Cluster",
    "InputError",
    "Placement",
    "PluginContract",
    "PluginError",
    "affinity_object",
    "condition_object",
    "installed_plugins",
    "make_affinity",
    "make_pod",
    "make_run",
    "make_snapshot",
    "make_targets",
    "make_usage",
    "make_workspace",
    "matching",
    "pod_object",
    "run_object",
    "term_object",
    "workspace_object",
]
