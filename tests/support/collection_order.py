"""A pytest plugin that lets every second worker of pytest-xdist collect the files from the last to the first.

Each worker collects all tests, and in a new checkout half of that time goes into compiling them. Workers that
start at the same end would each compile every file. From opposite ends, each finds half of them compiled.
"""

import pytest


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report(collector):
    report = yield
    if _collects_backwards(collector.config):
        report.result.reverse()
    return report


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config, items):
    """Restore the order before other plugins see it, because all workers must list the tests alike."""
    if _collects_backwards(config):
        items.reverse()
    return (yield)


def _collects_backwards(config):
    # The cases of a test that is named on the command line would be reversed once too often.
    if config.args_source is pytest.Config.ArgsSource.ARGS or not hasattr(config, "workerinput"):
        return False
    number = int(config.workerinput["workerid"].removeprefix("gw"))
    return number % 2 == 1
