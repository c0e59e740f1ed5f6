"""The documents of changes have the keys that the reference lists, and can be written as JSON."""

import json
from datetime import UTC, datetime
from typing import get_args, get_type_hints

import pytest

from kruntimes_core.engine.cache import Allocation
from kruntimes_core.explanation import changes
from kruntimes_core.explanation.change_format import ChangeDocument
from kruntimes_core.model.run import Request
from kruntimes_core.model.selectors import LabelSet

TYPES = {kind: one for one in get_args(ChangeDocument) for kind in get_args(get_type_hints(one)["kind"])}
TARGET = Allocation("default", "py-0", "uid", Request({"runs": 1}), LabelSet(), "db")
ARGUMENTS = {
    "IdlePod": ((TARGET,), "py-0", ["db"]),
    "FreeLimit": ((TARGET,), frozenset({(None, "tenant", "a")})),
    "FreeNode": ((TARGET,), "node-1", frozenset({"py-0"})),
    "EndTargets": ((TARGET,),),
    "WaitUntil": (datetime(2026, 1, 1, tzinfo=UTC),),
    "AwaitTurn": (),
    "StartTargets": ("py-0", [{"app": "db"}], ("app=db",)),
    "SetRequest": ("cpu", 1, 2),
    "WithoutTerm": ("runAffinity", 0, "app=db"),
    "SetWorkspace": (None,),
    "SetLabel": ("tenant", "a"),
    "AddPod": ("py-0", {"cpu": 2}),
    "ReplacePod": ("py-0",),
    "RepairPod": ("py-0", "NotReady"),
    "UndrainPod": ("py-0",),
    "BindWorkspace": ("w", "py-0"),
    "WithoutPlugin": ("Quota",),
}


@pytest.mark.parametrize("kind", TYPES)
def test_a_change_has_the_keys_of_its_kind(kind):
    document = getattr(changes, kind)(*ARGUMENTS[kind]).document()
    assert (document["kind"], document.keys()) == (kind, get_type_hints(TYPES[kind]).keys())
    assert json.loads(json.dumps(document)) == document
