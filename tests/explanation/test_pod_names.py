"""What an explanation says about more Pods does not depend on which Pod has which name."""

from itertools import permutations

import pytest

from harness import SteppedScheduler
from kruntimes_core import Reject, RuntimePod
from kruntimes_core.testing.plugins import fake_plugin, profiles_of, supplied_plugins
from tests.explanation.asking import ask

NAMES = ("py-0", "py-1", "py-2", "py-3")


def scheduler_with_a_filter() -> SteppedScheduler:
    def closed(pod: RuntimePod) -> Reject | None:
        return Reject("Closed") if "closed" in pod.labels or pod.node == "closed" else None

    return SteppedScheduler(profiles_of(*supplied_plugins(), fake_plugin(reasons=["Closed"], filter=closed)))


def fill(scheduler: SteppedScheduler, runs: int) -> None:
    for number in range(runs - 1):
        scheduler.run(f"earlier-{number}")
    scheduler.run("r")
    scheduler.settle()


@pytest.mark.parametrize("closed", [{"labels": {"closed": "yes"}}, {"node": "closed"}], ids=["label", "node"])
@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize("excluded", [1, 3])
def test_the_count_copies_a_pod_that_the_filters_accept(excluded: int, name: str, closed: dict) -> None:
    scheduler = scheduler_with_a_filter()
    accepted = [one for one in NAMES if (one == name) is (excluded == 3)]
    for one in NAMES:
        scheduler.pod(one, **({} if one in accepted else closed))
    fill(scheduler, len(accepted) + 5)
    count = ask(scheduler)["missingPods"]
    assert (count["pods"], count["like"]) == (5, accepted[0])


def test_sizes_that_are_equally_common_give_one_count_and_one_suggestion() -> None:
    found = set()
    for sizes in permutations((1, 3)):
        scheduler = scheduler_with_a_filter()
        for name, runs in zip(NAMES, sizes, strict=False):
            scheduler.pod(name, runs=runs)
        fill(scheduler, 4 + 6)
        answer = ask(scheduler)
        changes = [change for one in answer["help"]["suggestions"] for change in one["changes"]]
        (added,) = (one["count"] for one in changes if one["kind"] == "AddPod")
        found.add((answer["missingPods"]["pods"], added))
    assert found == {(2, 2)}
