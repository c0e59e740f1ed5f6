"""`kruntimes scale` ends no Run when the real controller and ReplicaSet delete the Pods."""

import json

import pytest

from realcluster.client import RUNTIMES
from realplatform.rollouts import dns_policy, patch_command
from realplatform.runtimes import CONTAINER


@pytest.mark.timeout(900)
def test_every_run_succeeds_during_20_changes_of_size(platform, runtime):
    scale = ["kruntimes", "scale", "py", "-n", runtime.namespace, "--kubeconfig", runtime.account("scale")]
    with runtime.under_load():
        for replicas in (3, 4, 2, 4) * 5:
            platform.run(*scale, f"--replicas={replicas}")
            runtime.wait_for_pods(replicas)
            assert runtime.drained() == []

    outcomes = runtime.outcomes()
    print(dict(outcomes))  # noqa: T201 - `-rP` shows it
    assert outcomes.keys() == {"Succeeded"}


def test_after_a_typo_it_fails_with_the_cause_and_its_advice_brings_the_pods(platform, runtime):
    where = f"--namespace={runtime.namespace}"
    with runtime.under_load():
        platform.run(*patch_command(runtime, dns_policy("Defualt")))

        said = platform.failure_of("kruntimes", "scale", "py", where, "--add=2", "--timeout=10s")
        print(said)  # noqa: T201 - `-rP` shows it
        assert "replicas: 6, but its Deployment has not followed" in said
        assert "correct a mistake under kruntimes drain" in said
        assert len(runtime.pods()) == 4

        platform.run("kruntimes", "drain", "py", where, "--", *patch_command(runtime, dns_policy("Default")))
        runtime.wait_for_pods(6)

    assert runtime.outcomes().keys() == {"Succeeded"}


def test_it_fails_for_a_runtime_that_never_had_a_deployment(platform, runtime):
    where = f"--namespace={runtime.namespace}"
    template = {"spec": {"containers": [CONTAINER], "dnsPolicy": "Defualt"}}
    typo = {"apiVersion": "kruntimes.io/v1alpha1", "kind": "Runtime", "metadata": {"name": "typo"}}
    platform.run("kubectl", "create", where, "-f-", stdin=json.dumps(typo | {"spec": {"template": template}}))

    said = platform.failure_of("kruntimes", "scale", "typo", where, "--replicas=3", "--timeout=5s")

    platform.run("kubectl", "delete", "runtime", "typo", where)
    assert "replicas: 3, but it has no Deployment, because the Runtime is invalid" in said


def test_lowering_replicas_by_hand_ends_a_run(platform, runtime):
    """The control: our kubelet does end the Runs of a deleted Pod, so the test above can fail."""
    for number in range(4):
        runtime.submit(f"long-{number}", "sleep 600")
        runtime.ledger.wait_for(f"long-{number}", lambda status: status.get("phase") == "Running")
    assert {status["assignedPod"] for status in runtime.ledger.now.values()} == runtime.pods().keys()

    platform.cluster.client().patch(RUNTIMES, "py", {"spec": {"replicas": 3}}, runtime.namespace)

    runtime.ledger.wait(lambda now: any(status["phase"] == "Failed" for status in now.values()), 120)
