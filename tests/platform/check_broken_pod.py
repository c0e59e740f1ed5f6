"""A Pod that stays ready and fails each Run at once is paused, so it fails few of a burst of sound Runs."""

import csv
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from shutil import which
from time import sleep

import pytest
from pod_life import HEARTBEAT

from kruntimes_core.model.fields import condition
from kruntimes_core.model.run import CONFINED
from kruntimes_core.testing import affinity_object, term_object
from realplatform.installation import configured
from realplatform.isolation import WORKSPACE
from realplatform.kubelet import is_true

pytestmark = pytest.mark.timeout(900)

READ_ONLY_WORKSPACE = ("--options=remount,bind,ro", WORKSPACE)
NO_BASH = ("--bind", "/dev/null", str(Path(which("bash")).resolve()))


def wait_for_heartbeats(platform, runtime):
    def all_have_a_heartbeat():
        return all(is_true(pod["status"], HEARTBEAT) for pod in runtime.pods().values())

    platform.wait_until(all_have_a_heartbeat, "four available Pods")


def phases(runtime):
    return [status.get("phase") for status in list(runtime.ledger.now.values())]


def failures_of_a_burst(platform, runtime, fault, count):
    """Break one of the four Pods, submit Runs of 3 s together, and return the failed ones' statuses."""
    wait_for_heartbeats(platform, runtime)
    broken = min(runtime.pods())
    platform.kubelet.mount(runtime.pods()[broken], *fault)
    # If each Run had failed before the next one came, the other Pods would get none. That is no burst.
    with ThreadPoolExecutor(8) as executor:
        list(executor.map(lambda number: runtime.submit(f"sound-{number}", "sleep 3"), range(count)))

    outcomes = runtime.outcomes(seconds=600)
    failed = {name: status for name, status in runtime.ledger.now.items() if status["phase"] == "Failed"}
    print(dict(outcomes))  # noqa: T201 - `-rP` shows it
    assert outcomes == {"Succeeded": count - len(failed), "Failed": len(failed)}
    assert {status["assignedPod"] for status in failed.values()} == {broken}
    return failed


@pytest.mark.parametrize(("count", "limit"), [(60, 15), (600, 20)])
def test_a_pod_that_cannot_write_to_its_workspace_fails_few_runs(platform, runtime, count, limit):
    assert len(failures_of_a_burst(platform, runtime, READ_ONLY_WORKSPACE, count)) <= limit


def test_typos_on_the_only_free_pod_do_not_keep_a_sound_run_off_it(platform, runtime):
    wait_for_heartbeats(platform, runtime)
    slots = int(next(iter(runtime.pods().values()))["metadata"]["annotations"]["kruntimes.io/capacity.runs"])
    for number in range(3):
        runtime.submit(f"long-{number}", "sleep 60", resources={"requests": {"runs": str(slots)}})
    platform.wait_until(lambda: phases(runtime).count("Running") == 3, "three full Pods")
    sleep(2)  # A Run that has started in the same second as a typo would confirm its failure.
    for number in range(30):
        runtime.submit(f"typo-{number}", "ehco")
    runtime.submit("sound", "true")

    platform.wait_until(lambda: "Succeeded" in phases(runtime), "the end of a Run")
    assert runtime.ledger.now["sound"]["phase"] == "Succeeded"
    assert phases(runtime).count("Running") >= 3
    assert runtime.outcomes(seconds=120) == {"Succeeded": 4, "Failed": 30}


def test_the_platform_keeps_the_record_that_a_run_had_few_pods(platform, runtime):
    wait_for_heartbeats(platform, runtime)
    runtime.submit("box", "sleep 15", labels={"app": "box"})
    tied = affinity_object(required=[term_object({"app": "box"})])
    for number in range(2):
        runtime.submit(f"typo-{number}", "ehco", affinity=tied)
        platform.wait_until(lambda ended=number: phases(runtime).count("Failed") > ended, "a failed Run")
    scheduled = condition(runtime.ledger.now["typo-1"]["conditions"], "Scheduled")
    assert scheduled["message"].endswith(CONFINED)
    assert runtime.outcomes(seconds=60) == {"Succeeded": 1, "Failed": 2}


def test_without_pauses_the_pod_fails_more_runs(platform, runtime):
    """The control: it is the pause that keeps the limit of the test above."""
    with configured(platform, "pauseFailingPods: false"):
        assert len(failures_of_a_burst(platform, runtime, READ_ONLY_WORKSPACE, 60)) > 15


@pytest.mark.parametrize(
    ("fault", "cause"),
    [(READ_ONLY_WORKSPACE, "read-only file system"), (NO_BASH, 'exec: "bash"')],
    ids=["workspace", "bash"],
)
def test_a_trace_estimates_the_duration_of_the_failed_runs(platform, runtime, fault, cause):
    failed = failures_of_a_burst(platform, runtime, fault, 60)
    assert all(cause in status["message"] for status in failed.values())

    lines = platform.run("kruntimes", "trace", "-n", runtime.namespace).splitlines()
    rows = csv.DictReader(line for line in lines if not line.startswith("#"))
    estimated = {row["name"]: float(row["duration"]) for row in rows if row["estimated"] == "true"}
    assert estimated.keys() == failed.keys()
    assert min(estimated.values()) >= 3
