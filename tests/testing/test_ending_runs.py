"""The testing kit can end a Run in each terminal phase, and a plugin's watch sees which."""

from typing import ClassVar

import pytest

from kruntimes_core import Reject, Watch, hookimpl
from kruntimes_core.testing import Cluster


def pod_of_failure(run):
    status = run.get("status", {})
    return status.get("assignedPod") if status.get("phase") == "Failed" else None


class AvoidFailures:
    reasons: ClassVar = {"FailedHere": "a runtime pod on which no run has failed"}
    watches: ClassVar = {"failures": Watch("runs.kruntimes.io", keep=pod_of_failure)}

    @hookimpl
    def filter(self, pod, watched):
        return Reject("FailedHere") if pod.name in watched["failures"].values() else None


@pytest.mark.parametrize("phase", ["Succeeded", "Failed", "Timeout", "Cancelled"])
def test_a_run_ends_in_the_given_phase_and_frees_its_capacity(phase):
    cluster = Cluster()
    cluster.pods("py-0", runs=1)
    cluster.submit("a", "b")
    cluster.end("a", phase=phase)
    assert (cluster.run("a").phase, cluster.run("b").pod) == (phase, "py-0")


def test_a_watch_distinguishes_a_failed_run_from_a_succeeded_one():
    cluster = Cluster()
    cluster.enable(AvoidFailures)
    cluster.pods("py-0", "py-1")
    cluster.running("a", on="py-0")
    cluster.running("b", on="py-1")
    cluster.end("a", phase="Failed")
    cluster.end("b")
    assert cluster.run("b").phase == "Succeeded"
    assert cluster.place("c").rejections == {"py-0": "FailedHere"}


@pytest.mark.parametrize(("phase", "hint"), [("failed", "write Failed"), ("Running", "Cancelled, Failed")])
def test_ending_a_run_in_a_phase_that_is_not_terminal_is_refused(phase, hint):
    cluster = Cluster()
    cluster.pods("py-0")
    cluster.place("a")
    with pytest.raises(ValueError, match=f"cannot end in the phase '{phase}'.*{hint}"):
        cluster.end("a", phase=phase)
    assert cluster.run("a").phase == "Scheduled"
