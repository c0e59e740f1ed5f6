"""The store of holds: one hold for a Run and for a Pod, and an announcement of each change that matters."""

from datetime import timedelta

import pytest

from kruntimes_core import Hold
from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.engine.scheduling_queue.holds import Holds
from kruntimes_core.framework.runtime import Held
from kruntimes_core.testing.builders import NOW, make_pod, make_run


class Store(Holds):
    """Records the announcements, as pairs of the Pod's name and `renewed`."""

    def __init__(self):
        self.announced = []
        super().__init__(lambda pod, renewed: self.announced.append((pod.name, renewed)))

    def give(self, pod, entry=None, runtime="py", order=(1,), **terms):
        entry = entry or RunEntry(observation=None)
        hold = Hold(run=make_run(), pod=make_pod(pod, runtime=runtime), since=NOW, **terms)
        self.set(entry, Held(hold, None, order))
        return entry

    def holders(self):
        return {pod: self.holder_of("team-a", "py", pod) for pod in self.of_runtime("team-a", "py")}


@pytest.fixture
def store():
    return Store()


def test_a_hold_that_moves_frees_its_former_pod(store):
    other, entry = store.give("py-9"), store.give("py-0")
    before = store.of_runtime("team-a", "py")
    store.give("py-1", entry)
    assert (store.holders(), store.holder_of("team-a", "py", "py-0")) == (
        {"py-9": other, "py-1": entry},
        None,
    )
    assert store.announced[1:] == [("py-0", False), ("py-0", False), ("py-1", False)]
    assert (store.version, list(before)) == (4, ["py-9", "py-0"])


@pytest.mark.parametrize(
    ("terms", "announced"),
    [({"renewed": NOW}, False), ({"order": (2,)}, True), ({"expected_duration": timedelta(1)}, True)],
)
def test_a_renewal_is_announced_only_if_it_changes_which_runs_the_hold_blocks(store, terms, announced):
    entry = store.give("py-0")
    store.give("py-0", entry, **terms)
    assert store.announced[1:] == [("py-0", True)] * announced
    assert store.of(entry).renewed == terms.get("renewed")


def test_a_hold_tracks_updates_of_its_pod_by_uid_without_a_new_version(store):
    entry, newer = store.give("py-0"), make_pod(usage={"runs": 1})
    for pod in (newer, make_pod(uid="another"), make_pod("py-1")):
        store.follow(pod)
    assert (store.of(entry).pod, store.version) == (newer, 1)


def test_a_parked_hold_frees_its_pod_and_is_resumed_where_the_run_was_placed(store):
    entry, chosen, current = store.give("py-0"), make_pod("py-1"), make_pod("py-1", usage={"runs": 1})
    store.park(entry, chosen)
    assert (store.holders(), entry.holder, store.parked(entry).pod, len(store)) == ({}, False, chosen, 1)
    assert store.resume(entry, current) == []
    assert (store.of(entry).pod, entry.holder, store.parked(entry)) == (current, True, None)


def test_a_resumed_hold_ends_only_the_later_holds_of_its_runtime(store):
    entry, earlier = store.give("py-0"), store.give("py-1")
    store.park(entry, make_pod("py-0"))
    later, being_bound = store.give("py-0"), store.give("py-2")
    elsewhere = store.give("js-0", runtime="js")
    store.park(being_bound, make_pod("py-2"))
    store.give("py-1", earlier, order=(2,))
    assert store.resume(entry, make_pod("py-0")) == [later, being_bound]
    assert (store.holders(), elsewhere.holder, len(store)) == ({"py-0": entry, "py-1": earlier}, True, 3)


def test_a_resumed_hold_gives_way_to_an_older_hold_on_its_pod(store):
    entry, older = store.give("py-0"), store.give("py-1")
    store.park(entry, make_pod("py-1"))
    assert store.resume(entry, make_pod("py-1")) == []
    assert (store.holders(), entry.holder, len(store)) == ({"py-1": older}, False, 1)


def test_the_holders_include_those_with_parked_holds(store):
    entry, being_bound = store.give("py-0"), store.give("py-1")
    store.park(being_bound, make_pod("py-1"))
    assert len(store) == 2
    assert store.entries() == [entry, being_bound]
    for holder in store.entries():
        store.end(holder)
    assert (len(store), store.holders(), entry.holder) == (0, {}, False)
