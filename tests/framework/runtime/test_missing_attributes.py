"""An error about a missing attribute names a public class, and what to read instead."""

from types import SimpleNamespace

import pytest

from kruntimes_core.framework.runtime.admission import ReadUsage, UsageReads
from kruntimes_core.framework.runtime.plugin_calls import describe
from kruntimes_core.framework.runtime.run_reads import RunReads
from kruntimes_core.model.usage import NO_USAGE
from kruntimes_core.testing import make_pod, make_run

VIEW = RunReads().view(make_run("a"), "Rule")


@pytest.mark.parametrize(
    ("owner", "name", "kind", "ending"),
    [
        (make_run("a"), "created_at", "Run", "; did you mean created?"),
        (VIEW, "created_at", "Run", "; did you mean created?"),
        (VIEW, "maxAttempts", "Run", "; write max_attempts"),
        (VIEW.labels, "has", "LabelSet", "; known are get, items, keys, satisfies, values"),
        (make_pod("py-0"), "label", "RuntimePod", "; did you mean labels?"),
        (ReadUsage(NO_USAGE, None, UsageReads()), "off", "Usage", "; did you mean of?"),
        (
            ReadUsage(NO_USAGE, None, UsageReads()),
            "total",
            "Usage",
            "; use an attribute such as of(label, value), which sums the requests of the Runs with that"
            ' label, or of("", "") for all Runs',
        ),
        (SimpleNamespace(label=1), "labels", "types.SimpleNamespace", ""),
    ],
)
def test_the_error_suggests_a_public_attribute(owner, name, kind, ending):
    with pytest.raises(AttributeError) as raised:
        getattr(owner, name)
    assert describe(raised.value) == f"AttributeError: {kind!r} object has no attribute {name!r}{ending}"


def test_other_errors_name_the_public_class_too():
    with pytest.raises(TypeError, match=r"^'Usage' object is not subscriptable"):
        ReadUsage(NO_USAGE, None, UsageReads())["runs"]
