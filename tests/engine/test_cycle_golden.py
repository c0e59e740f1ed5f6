"""The order of hook calls in one cycle."""

from collections.abc import Sequence
from typing import Any

from harness import SteppedScheduler
from kruntimes_core import Reject, Run, RuntimePod
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.testing.harness import RUNS
from kruntimes_core.testing.plugins import fake_plugin, profiles_of

LISTING = """\
A: queue_key -> 1
A: prefilter -> state of A
B: prefilter -> state of B
A: filter py-0
A: filter py-1
A: filter py-2
B: filter py-0 -> Reject(Full)
B: filter py-1
B: filter py-2
A: score py-1 -> 9
A: score py-2 -> 5
B: score py-1 -> 9
B: score py-2 -> 5
A: normalize [9, 5] -> [100, 55]
B: normalize [9, 5] -> [100, 55]
A: reserve py-1
B: reserve py-1 -> Reject(Kept)
B: unreserve py-1, bound=False
A: unreserve py-1, bound=False
A: filter py-1
B: filter py-1
A: normalize [5] -> [100]
B: normalize [5] -> [100]
A: filter py-2
B: filter py-2
A: prefilter -> state of A
B: prefilter -> state of B
A: reserve py-2
B: reserve py-2
API server: bind r to py-2
watch: r is Scheduled
B: unreserve py-2, bound=True
A: unreserve py-2, bound=True
"""

REJECTED, TURNED_DOWN = "py-0", "py-1"


class Recorder:
    """A plugin with every hook: each call is a line of the listing."""

    def __init__(self, name: str, lines: list[str]) -> None:
        self.name = name
        self.lines = lines

    def note(self, call: str, answer: str = "") -> None:
        self.lines.append(f"{self.name}: {call}" + (f" -> {answer}" if answer else ""))

    def queue_key(self, run: Run) -> int:
        self.note("queue_key", "1")
        return 1

    def prefilter(self, request: Any) -> str:
        self.note("prefilter", f"state of {self.name}")
        return f"state of {self.name}"

    def filter(self, pod: RuntimePod, state: str) -> Reject | None:
        rejected = self.name == "B" and pod.name == REJECTED
        self.note(f"filter {pod.name}", "Reject(Full)" if rejected else "")
        return Reject("Full") if rejected else None

    def score(self, pod: RuntimePod, state: str) -> int:
        raw = 9 if pod.name == TURNED_DOWN else 5
        self.note(f"score {pod.name}", str(raw))
        return raw

    def normalize(self, scores: Sequence[int], state: str) -> list[int]:
        normalized = [raw * 100 // max(scores) for raw in scores]
        self.note(f"normalize {list(scores)}", str(normalized))
        return normalized

    def reserve(self, pod: RuntimePod, state: str) -> Reject | None:
        down = self.name == "B" and pod.name == TURNED_DOWN
        self.note(f"reserve {pod.name}", "Reject(Kept)" if down else "")
        return Reject("Kept") if down else None

    def unreserve(self, pod: RuntimePod, state: str, bound: bool) -> None:
        self.note(f"unreserve {pod.name}, bound={bound}")

    def plugin(self, *, orders: bool) -> ActivePlugin:
        hooks = ["prefilter", "filter", "score", "normalize", "reserve", "unreserve"]
        hooks += ["queue_key"] if orders else []
        named: dict[str, Any] = {hook: getattr(self, hook) for hook in hooks}
        return fake_plugin(self.name, reasons=["Full", "Kept"], **named)


def one_cycle() -> list[str]:
    """A Run, three Pods: the first is rejected by a filter, the second turned down by a reserve.

    The second plan calls the filters for py-1, which has changed, and to confirm the Pod that it chooses.
    It has used the cached states, so it repeats the prefilters before the reservation.
    """
    lines: list[str] = []
    scheduler = SteppedScheduler(
        profiles_of(Recorder("A", lines).plugin(orders=True), Recorder("B", lines).plugin(orders=False))
    )
    for name in (REJECTED, TURNED_DOWN, "py-2"):
        scheduler.pod(name, runs=1)
    scheduler.run("r")
    scheduler.observe()
    scheduler.watches.pause(RUNS)
    scheduler.work()
    while scheduler.send():
        lines.append(f"API server: bind r to {scheduler.pod_of('r')}")
    scheduler.watches.resume(RUNS)
    scheduler.observe()
    lines.append("watch: r is Scheduled")
    scheduler.work()
    return lines


def test_a_cycle_calls_the_hooks_in_this_order() -> None:
    assert one_cycle() == LISTING.splitlines()
