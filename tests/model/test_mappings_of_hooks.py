"""Each mapping that a hook can reach from its arguments equals a dict with the same items."""

import inspect
from collections.abc import Iterable, Mapping

import pytest

from kruntimes_core import Usage, Watch, hookimpl
from kruntimes_core.framework.hookspecs import SchedulerHooks
from kruntimes_core.testing import Cluster

HOOKS = {name: spec for name, spec in vars(SchedulerHooks).items() if not name.startswith("_")}


def mappings_in(value, path):
    """Yield each mapping that public attributes and items lead to, with the way to it."""
    if isinstance(value, Mapping):
        yield path, value
        for key, member in value.items():
            yield from mappings_in(key, f"{path}.key")
            yield from mappings_in(member, f"{path}[]")
    elif isinstance(value, Usage):
        for tenant in ("red", "absent", ""):
            yield from mappings_in(value.of("tenant", tenant), f"{path}.of")
    elif isinstance(value, Iterable) and not isinstance(value, str):
        for member in value:
            yield from mappings_in(member, f"{path}[]")
    elif type(value).__module__.startswith("kruntimes_core"):
        for name, _ in inspect.getmembers(type(value), inspect.isdatadescriptor):
            if not name.startswith("_"):
                yield from mappings_in(getattr(value, name), f"{path}.{name}")


def compares_like_a_dict(mapping):
    same = dict(mapping)
    others = [same, {}, {**same, "another": 1}, dict.fromkeys(same, "changed"), list(same), None]
    return all(
        (mapping == other, other == mapping, mapping != other, other != mapping)
        == (same == other, same == other, same != other, same != other)
        for other in others
    )


def comparing_hook(name, called, results):
    """Return a hook that takes every argument, and notes how each mapping in them compares."""
    signature = inspect.signature(HOOKS[name])

    def hook(*values, **named):
        arguments = signature.bind(*values, **named).arguments
        for argument, value in arguments.items():
            results.update((path, compares_like_a_dict(one)) for path, one in mappings_in(value, argument))
        called.add(name)
        if name in ("score", "queue_key", "group_key", "group_cost"):
            return 1
        return arguments.get("scores")

    hook.__signature__ = signature
    return hookimpl(hook)


def nested(node):
    return {"name": node["metadata"]["name"], "parts": [{"labels": node["metadata"]["labels"]}]}


@pytest.mark.heavy
# A plugin may have only one of these two hooks.
@pytest.mark.parametrize("left_out", ["group_key", "group_cost"])
def test_each_mapping_in_the_arguments_of_all_hooks_compares_like_a_dict(left_out):
    called = set()
    results = set()
    hooks = {name: comparing_hook(name, called, results) for name in HOOKS if name != left_out}
    watches = {"nodes": Watch("nodes", keep=nested), "rows": Watch("nodes", keep=nested, index="name")}
    cluster = Cluster()
    cluster.enable(type("Comparing", (), {**hooks, "watches": watches, "group_label": "tenant"}))
    cluster.node("node-1", {"zone": "a"})
    cluster.pods("py-0", "py-1")
    cluster.running("old", on="py-0", labels={"tenant": "red"}, timeout=60)
    cluster.place("small", labels={"tenant": "blue"})
    cluster.place("large", labels={"tenant": "red"}, request={"runs": 2})
    cluster.advance(1)

    assert called == set(hooks)
    assert sorted(path for path, right in results if not right) == []
    assert {path for path, _ in results} >= {
        "run.labels",
        "pod.usage",
        "used",
        "namespace_usage.of",
        "cluster_usage.of",
        "snapshot.pods[].targets[]",
        "candidates[].pod.capacity",
        "watched[][][][][]",
    }
