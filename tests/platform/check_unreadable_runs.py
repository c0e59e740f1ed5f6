"""Our log and our policy recognize the Runs that the platform cannot read, and the runbook cures them."""

import random
import re
import subprocess
from contextlib import closing

import pytest

from kruntimes_core.model.decode import Decoder
from realcluster.access import install_crds
from realcluster.client import RUNS, KeptClient
from realcluster.servers import running_cluster
from realplatform.release import Release
from tests.docs.pages import page
from tests.e2e.readable_runs_policy import POLICY, is_accepted, policy_in_force, try_to_create
from tests.model.platform_values import BACKOFF, IDLE, PATHS, TIMEOUT, TTL, cases, run_with, spec_with

pytestmark = pytest.mark.timeout(900)

RELEASE = Release.from_environment()
RUNBOOK = page("docs/runbooks.md").section("RunsNotStarted")


@pytest.fixture
def without_policy(platform):
    """The installed policy is gone during the test, as in a release with `clusterScoped: false`."""
    client = platform.cluster.client()

    def accepts_a_bad_run():
        return is_accepted(try_to_create(client, run_with(TIMEOUT, "1d")))

    platform.run("kubectl", "delete", "--filename", POLICY)
    try:
        platform.wait_until(accepts_a_bad_run, "the end of the policy")
        yield
    finally:
        platform.run("kubectl", "apply", "--filename", POLICY)
        platform.wait_until(lambda: not accepts_a_bad_run(), "the policy in force")


def wait_for_standstill(platform, runtime):
    """Wait until each runtimed has failed to list, and then fails again although the Run `good` has a Pod."""

    def failures(pod):
        return platform.kubelet.log(pod, "runtimed").count("failed to list")

    pods = runtime.pods()
    platform.wait_until(lambda: all(map(failures, pods.values())), "a failed list in each runtimed")
    runtime.submit("good", "true")
    now = runtime.ledger.wait(lambda now: "assignedPod" in now.get("good", {}), 60)
    pod = pods[now["good"]["assignedPod"]]
    before = failures(pod)
    platform.wait_until(lambda: failures(pod) > before, "another failed list")
    assert runtime.ledger.now["good"]["phase"] == "Scheduled"


def follow_the_runbook(platform, namespace, path, remedy):
    """Find our line about the Run `bad` as the runbook does, and run the command for its remedy."""
    label, value, words = re.search(r"logs --selector (\S+)=(\S+) .* grep '(.*)'", RUNBOOK).groups()
    line = re.compile(f'{words}.* "run": "{namespace}/bad", "problem": "{path}: .* "remedy": "{remedy}')
    pods = [pod for pod in platform.kubelet.pods() if pod["metadata"]["labels"].get(label) == value]

    def is_logged():
        return any(line.search(platform.kubelet.log(pod, "scheduler")) for pod in pods)

    platform.wait_until(is_logged, "our line")
    command = re.search(rf"\| {remedy} \|.*?`(kubectl [^`]*)`", RUNBOOK)[1]
    platform.run("bash", "-c", command.replace("RUN", "bad").replace("NAMESPACE", namespace))


@pytest.mark.usefixtures("without_policy")
def test_the_runbook_ends_a_standstill_by_deleting_the_run(platform, runtime):
    run = run_with(TIMEOUT, "1d", name="bad", finalizers=["example.com/keep"])
    assert is_accepted(platform.cluster.client().create(RUNS, run, runtime.namespace))
    wait_for_standstill(platform, runtime)

    follow_the_runbook(platform, runtime.namespace, TIMEOUT, "delete the Run")
    assert not krt_lists(platform.cluster, runtime.namespace, platform.folder)
    follow_the_runbook(platform, runtime.namespace, TIMEOUT, "remove its finalizers")

    assert runtime.outcomes() == {"Succeeded": 1}


@pytest.mark.usefixtures("without_policy")
def test_the_runbook_ends_a_standstill_by_correcting_the_ttl_of_an_ended_run(platform, runtime):
    runtime.submit("bad", "true")
    assert runtime.outcomes() == {"Succeeded": 1}
    change = {"spec": spec_with(TTL, 30 * 86_400_000)}
    assert is_accepted(platform.cluster.client().patch(RUNS, "bad", change, runtime.namespace))
    wait_for_standstill(platform, runtime)

    follow_the_runbook(platform, runtime.namespace, TTL, "correct the value")

    assert runtime.outcomes() == {"Succeeded": 2}


def generated(chance, path):
    """Return a value for this field that the CRD accepts."""

    def number():
        whole = chance.randrange(10 ** chance.choice([1, 2, 7, 10, 19]))
        return chance.choice(["{}", "{}", "0{}", "{}.", ".{}", "{}.5"]).format(whole)

    sign = chance.choice(["", "", "+", "-"])
    if path in (TTL, IDLE):
        return 2 ** chance.choice([8, 30, 31, 31, 32, 62]) + chance.randint(-2, 2)
    if path in (TIMEOUT, BACKOFF):
        units = ["ns", "us", "\u00b5s", "ms", "s", "m", "h"] * 3 + ["", "d", "S", "min", "s ", "e3s"]
        return sign + "".join(number() + chance.choice(units) for _ in range(chance.randint(1, 3)))
    # Go computes the power, so the exponents that it accepts must be small.
    exponent = chance.choice(["0", "3", "018", "99", "1.", "2.0", ".5", "9" * 19])
    with_exponent = chance.choice("eE") + chance.choice(["", "+", "-"]) + exponent
    return sign + number() + chance.choice(["", "m", "E", "Ei", *[with_exponent] * 6])


def krt_lists(cluster, namespace, home):
    command = [RELEASE.programs / "krt", "list", "--namespace", namespace]
    environment = {"KUBECONFIG": str(cluster.kubeconfig), "HOME": str(home)}
    done = subprocess.run(command, env=environment, capture_output=True, timeout=60, check=False)
    return done.returncode == 0


@pytest.fixture(scope="module")
def bare_cluster(tmp_path_factory):
    """An API server with the platform's CRDs. So many bad Runs would stop the controller of other tests."""
    with running_cluster(tmp_path_factory.mktemp("bare")) as cluster:
        install_crds(cluster, RELEASE.crds)
        yield cluster


@pytest.mark.parametrize("path", PATHS)
def test_our_verdict_and_the_policy_agree_with_krt_list(bare_cluster, tmp_path, path):
    chance = random.Random(path)
    values = [value for value, _ in cases(path)] + [generated(chance, path) for _ in range(50)]
    with closing(KeptClient(bare_cluster.client())) as client:
        with policy_in_force(bare_cluster):
            by_policy = {value: is_accepted(try_to_create(client, run_with(path, value))) for value in values}
        by_us, by_krt = {}, {}
        for value in by_policy:
            stored = client.create(RUNS, run_with(path, value), "default")
            assert stored.status == 201, stored.message
            by_us[value] = Decoder().run(stored.body).platform_problem is None
            by_krt[value] = krt_lists(bare_cluster, "default", tmp_path)
            client.delete(RUNS, "r", "default")

    assert by_us == by_krt
    assert by_policy == by_krt
    assert set(cases(path)) <= by_krt.items()
