"""What a complete list or a deletion removes or overrules, for each kind of object."""

import pytest

from kruntimes_core.engine import events
from kruntimes_core.engine.api_calls import Found
from kruntimes_core.testing import pod_object, run_object, workspace_object
from kruntimes_core.testing.builders import NAMESPACE, NOW


class Kind:
    """Tells a scheduler of the object `x`, whose value is the name of a Pod or a Node."""

    def __init__(self, scheduler):
        self.scheduler = scheduler

    def observe(self, value, version, **fields):
        self.scheduler.tell(self.Observed(self.observation(value, version=version, **fields)))

    def list(self, version, *observations, namespace=None):
        self.scheduler.tell(self.Listed(observations=observations, version=version, namespace=namespace))

    def delete(self, uid, version="", name="x"):
        self.scheduler.tell(self.Gone(namespace=NAMESPACE, name=name, uid=uid, version=version))


class Pods(Kind):
    Observed, Listed, Gone = events.PodObserved, events.PodsListed, events.PodGone

    def observation(self, value, uid="uid-x", **fields):
        return self.scheduler.server.decoder.pod(pod_object("x", uid=uid, node=value, **fields))

    def value(self):
        pod = self.scheduler.pods().get("x")
        return pod and pod.node


class Workspaces(Kind):
    Observed, Listed, Gone = events.WorkspaceObserved, events.WorkspacesListed, events.WorkspaceGone

    def observation(self, value, uid="uid-x", **fields):
        return self.scheduler.server.decoder.workspace(
            workspace_object("x", uid=uid, bound_pod=value, **fields)
        )

    def value(self):
        workspace = self.scheduler.engine.cache.snapshot(NAMESPACE, "py", NOW).workspaces.get("x")
        return workspace and workspace.bound_pod


class Runs(Kind):
    Observed, Listed, Gone = events.RunObserved, events.RunsListed, events.RunGone

    def observation(self, value, uid="uid-x", **fields):
        return self.scheduler.server.decoder.run(run_object("x", uid=uid, pod=value, **fields))

    def value(self):
        return " ".join(one.pod_name for one in self.scheduler.engine.cache.all_allocations()) or None


@pytest.fixture(params=[Pods, Workspaces, Runs])
def kind(request, scheduler):
    """The object is known in version 50, with the value `known`."""
    kind = request.param(scheduler)
    kind.observe("known", "50")
    return kind


@pytest.mark.parametrize("uid", ["uid-x", "uid-other"])
@pytest.mark.parametrize(("version", "value"), [("49", "known"), ("51", "seen")])
def test_an_event_is_ignored_if_its_version_is_older(kind, uid, version, value):
    kind.observe("seen", version, uid=uid)
    assert kind.value() == value


@pytest.mark.parametrize("uid", ["uid-x", "uid-other"])
@pytest.mark.parametrize(("version", "value"), [("49", "known"), ("50", "restored"), ("60", "restored")])
def test_a_newer_list_replaces_an_object_even_with_an_older_version_of_it(kind, uid, version, value):
    kind.list(version, kind.observation("restored", version="40", uid=uid))
    assert kind.value() == value


@pytest.mark.parametrize(
    ("version", "namespace", "value"),
    [("49", None, "known"), ("50", None, None), ("60", NAMESPACE, None), ("60", "team-b", "known")],
)
def test_a_list_removes_an_absent_object_unless_it_is_newer_or_in_another_namespace(
    kind, version, namespace, value
):
    kind.list(version, namespace=namespace)
    assert kind.value() == value


@pytest.mark.parametrize(
    ("name", "uid", "value"),
    [("x", "uid-x", None), ("x", "", None), ("x", "uid-former", "known"), ("y", "uid-y", "known")],
)
def test_a_deletion_matches_by_uid_or_by_name_if_it_has_no_uid(kind, name, uid, value):
    kind.delete(uid, name=name)
    assert kind.value() == value


@pytest.mark.parametrize("kind", [Pods, Workspaces], indirect=True)
@pytest.mark.parametrize(("version", "value"), [("49", "known"), ("50", None), ("51", None)])
def test_a_deletion_is_ignored_if_its_version_is_older(kind, version, value):
    kind.delete("uid-x", version)
    assert kind.value() == value


def test_a_deleted_object_leaves_nothing_behind_and_can_come_back(kind):
    kind.delete("uid-x")
    assert kind.scheduler.engine.cache.namespaces == 0
    kind.observe("known", "40")
    assert kind.value() == "known"


def test_the_version_of_a_namespace_moves_with_each_change_and_never_repeats(kind):
    cache = kind.scheduler.engine.cache
    versions = [cache.version(NAMESPACE)]
    kind.observe("known", "51")
    assert cache.version(NAMESPACE) == versions[0]
    kind.observe("other", "52")
    versions.append(cache.version(NAMESPACE))
    kind.delete("uid-x")
    versions.append(cache.version(NAMESPACE))
    kind.observe("known", "53")
    versions.append(cache.version(NAMESPACE))
    assert len(set(versions)) == 4
    assert versions[0] < versions[1] < versions[3]


@pytest.mark.parametrize("namespace", [None, NAMESPACE])
def test_a_run_with_a_workspace_is_tried_again_when_the_permission_to_list_changes(scheduler, namespace):
    def listed(forbidden):
        """Return whether the Run was tried again, and whether plans under way became outdated."""
        cycles, version = scheduler.cycles, cache.version(NAMESPACE)
        scheduler.tell(events.WorkspacesListed(observations=(), namespace=namespace, forbidden=forbidden))
        scheduler.settle()
        assert cache.snapshot(NAMESPACE, "py", NOW).workspaces_forbidden is forbidden
        assert cache.snapshot("team-b", "py", NOW).workspaces_forbidden is (forbidden and namespace is None)
        return scheduler.cycles > cycles, cache.version(NAMESPACE) > version

    cache = scheduler.engine.cache
    scheduler.pod("py-0")
    scheduler.run("r", workspace="ws")
    scheduler.settle()
    assert listed(forbidden=False) == (False, False)
    assert listed(forbidden=True) == (True, True)
    assert listed(forbidden=True) == (False, False)
    assert listed(forbidden=False) == (True, True)


def test_a_pod_that_was_replaced_unseen_has_only_the_runs_of_its_new_uid(scheduler):
    pods = Pods(scheduler)
    pods.observe("node", "50")
    scheduler.run("former", pod="x")
    scheduler.settle()
    pods.observe("node", "51", uid="uid-next")
    assert scheduler.usage("x") == {}
    scheduler.run("next", pod="x", pod_uid="uid-next")
    scheduler.settle()
    assert scheduler.usage("x") == {"runs": 1}


@pytest.mark.parametrize(("known", "seen"), [("50", "v51"), ("v50", "51")])
def test_a_version_of_a_run_that_cannot_be_ordered_counts_only_once_it_was_read(scheduler, known, seen):
    runs = Runs(scheduler)
    runs.observe("known", known)
    runs.observe("seen", seen)
    assert runs.value() == "known"
    scheduler.engine.read(
        scheduler.engine.next_api_call(scheduler.now),
        Found(runs.observation("read", version=seen)),
        scheduler.now,
    )
    assert runs.value() == "read"
