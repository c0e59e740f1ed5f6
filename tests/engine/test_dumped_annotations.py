"""A dump lacks the copies of a Run's spec that tools keep in annotations."""

import json

import pytest

from kruntimes_core.model.decode import Decoder
from kruntimes_core.testing.harness.scheduler import VirtualScheduler
from kruntimes_core.testing.plugins import fake_plugin, profiles_of

COPY = json.dumps({"spec": {"env": [{"name": "TOKEN", "value": "private"}]}})
KEPT = {"team": "ml", "list": "[1]", "number": "3", "template": "{name}"}


def dumped(annotations):
    """Return the dump's item of a Run with these annotations, and the Run that the scheduler has."""
    scheduler = VirtualScheduler(profiles_of(fake_plugin(prefilter=lambda run: None)))
    scheduler.run("r", metadata={"annotations": annotations})
    scheduler.settle()
    (item,) = json.loads("".join(scheduler.engine.dump(scheduler.now).json_pieces({})))["items"]
    return item, scheduler.engine.find("team-a", "r").run


@pytest.mark.parametrize("copy", [COPY, f" {COPY}\n", '{"a":' + "[" * 1_900 + "]" * 1_900 + "}"], ids=len)
def test_a_json_object_is_left_out_and_listed_but_hooks_still_see_it(copy):
    item, live = dumped({**KEPT, "kapp.k14s.io/original": copy})
    listed = {"kruntimes.io/annotations-left-out": "kapp.k14s.io/original"}
    assert item["metadata"]["annotations"] == KEPT | listed
    assert live.annotations["kapp.k14s.io/original"] == copy


def test_a_plan_cannot_mistake_it_for_an_absent_annotation():
    item, _ = dumped({"copy": COPY, "large": "x" * 5_000})
    assert item["metadata"]["annotations"] == {"kruntimes.io/annotations-left-out": "copy,large"}
    with pytest.raises(LookupError, match="JSON object"):
        Decoder().run(item).run.annotations.get("copy")
