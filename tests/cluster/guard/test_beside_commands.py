"""`drain` and `scale` neither count nor reopen a retired Pod."""

import pytest

from kruntimes_core.model.metadata import UNSCHEDULABLE
from tests.cluster.guard.scene import REPLICA_SET, RUN_SECONDS, with_guard
from tests.cluster.scaling.scene import Change, Client, Drain, annotations, place
from tests.fake_cluster.runtimes.scene import passes


@pytest.mark.heavy
@with_guard
async def test_drain_waits_for_a_pod_that_is_retired_meanwhile_and_does_not_reopen_it(site, guard):
    place(site, "long", "py-0")
    change = Change()
    draining = Drain(site, pods=["py-0"]).start(change)
    await passes(5)
    await guard.delete("py-0", REPLICA_SET)
    guard.task.cancel()
    await passes(RUN_SECONDS - 10)
    assert not change.started.is_set()
    await draining
    await (undoing := Drain(site)).undo()
    assert undoing.lines[0] == "the guard has retired py-0, which cannot be undone"
    assert (change.started.is_set(), annotations(site, "py-0")) == (True, {UNSCHEDULABLE: "true"})


@with_guard
async def test_scale_does_not_take_a_retired_pod_for_a_replica(site, guard):
    await guard.delete("py-0", REPLICA_SET)
    assert "py-0" not in [pod.name for pod in (await Client(site).api.state("py")).pods]
