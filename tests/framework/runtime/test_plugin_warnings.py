"""Each warning is logged once for each plugin."""

from kruntimes_core.framework.runtime.plugin_warnings import OUTSIDE_DATA, PluginWarnings


def test_one_warning_does_not_silence_another(caplog):
    log = PluginWarnings()
    distinct = [("One", OUTSIDE_DATA), ("One", "another warning"), ("Other", OUTSIDE_DATA)]
    for plugin, warning in distinct * 2:
        log.warn(plugin, warning)
    assert [(record.name, record.message) for record in caplog.records] == distinct
