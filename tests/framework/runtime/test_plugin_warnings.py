"""A `Reject` from `prefilter` that no hook takes changes no decision, and causes one warning."""

import pytest

from kruntimes_core import Reject
from kruntimes_core.framework.profile import Profile
from kruntimes_core.framework.runtime import Runner
from kruntimes_core.framework.runtime.plugin_warnings import IGNORED_REJECT, OUTSIDE_DATA, PluginWarnings
from kruntimes_core.testing import make_pod, make_run, make_snapshot
from kruntimes_core.testing.plugins import fake_plugin


@pytest.mark.parametrize(
    ("state", "hooks", "warnings"),
    [
        (Reject("Closed"), {}, [IGNORED_REJECT]),
        (Reject("Closed"), {"filter": lambda pod: None}, [IGNORED_REJECT]),
        (Reject("Closed"), {"filter": lambda pod, state: None}, []),
        (None, {}, []),
    ],
)
def test_a_reject_that_no_hook_takes_is_reported_once(caplog, state, hooks, warnings):
    profile = Profile(plugins=(fake_plugin(prefilter=lambda: state, reasons=["Closed"], **hooks),))
    log = PluginWarnings()
    # An explanation plans without a log, and a reload makes a new runner.
    for given in (None, log, log):
        assert Runner(profile).plan(make_run("r"), make_snapshot(make_pod("a")), log=given).pod.name == "a"
    assert caplog.messages == warnings


def test_one_warning_does_not_silence_another(caplog):
    log = PluginWarnings()
    distinct = [("One", OUTSIDE_DATA), ("One", IGNORED_REJECT), ("Other", IGNORED_REJECT)]
    for plugin, warning in distinct * 2:
        log.warn(plugin, warning)
    assert [(record.name, record.message) for record in caplog.records] == distinct
