"""`kruntimes drain` ends no Run when the real controller and Deployment replace the Pods."""

import pytest

from realplatform.rollouts import change, patch_command


@pytest.mark.timeout(1200)
def test_every_run_succeeds_during_10_rollouts(platform, runtime):
    # `drain` has only its Role. It does not pass the option on, so kubectl is the administrator.
    drain = ["kruntimes", "drain", "py", "-n", runtime.namespace, "--kubeconfig", runtime.account("drain")]
    replicas = 4
    with runtime.under_load():
        for spec in map(change, range(10)):
            before = runtime.pods().keys()
            platform.run(*drain, "--", *patch_command(runtime, spec))
            assert runtime.pods().keys().isdisjoint(before)
            replicas = spec.get("replicas", replicas)
            runtime.wait_for_pods(replicas)
            platform.wait_until(lambda: not runtime.drained(), "reopened Pods", 10)
            # Otherwise the next drain could begin before any Run has been placed.
            runtime.wait_for_load()

    outcomes = runtime.outcomes()
    print(dict(outcomes))  # noqa: T201 - `-rP` shows it
    assert outcomes.keys() == {"Succeeded"}


def test_every_run_succeeds_during_an_upgrade_of_the_platform(platform, runtime):
    drain = ["kruntimes", "drain", "-A", "--kubeconfig", runtime.account("drain", "clusterrole")]
    upgrade = ["helm", "upgrade", "--wait", "kruntimes", platform.release.chart, "--reuse-values"]
    with runtime.under_load():
        # The second upgrade restores the image that the platform's suite waits for.
        for tag in ("next", "latest"):
            before = runtime.pods().keys()
            platform.run(*drain, "--", *upgrade, f"--set=runtimed.image=kruntimes-runtimed:{tag}")
            assert runtime.pods().keys().isdisjoint(before)
            runtime.wait_for_load()

    assert runtime.outcomes().keys() == {"Succeeded"}


def test_a_rollout_without_a_drain_ends_a_run(platform, runtime):
    """The control: the patches of the test above do end Runs, so that test can fail."""
    runtime.submit("long", "sleep 600")
    runtime.ledger.wait_for("long", lambda status: status.get("phase") == "Running")

    platform.run(*patch_command(runtime, change(0)))

    runtime.ledger.wait_for("long", lambda status: status["phase"] == "Failed", 120)
