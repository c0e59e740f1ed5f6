"""The reasons and messages that tell a Pod's failures from a user's. The reason alone does not."""

import re
from contextlib import ExitStack

import pytest

from realplatform.isolation import WORKSPACE

pytestmark = pytest.mark.timeout(300)

READ_ONLY = ("--options=remount,bind,ro", WORKSPACE)
ALMOST_FULL = ("--types=tmpfs", "--options=size=4k", "small", WORKSPACE)
FOLDER = rf"{WORKSPACE}/[\w-]+"


def inline_function(path):
    return {"mode": {"function": {"handler": "main.run"}}, "source": {"inline": "true", "inlinePath": path}}


def assert_failure(runtime, name, reason, pattern):
    """Wait for the end of a Run. It must still have the condition `Scheduled` as the bind wrote it."""
    status = runtime.ledger.wait_for(name, lambda status: "completionTime" in status, 60)
    history = runtime.ledger.history(name)
    print(name, *history, sep="\n")  # noqa: T201 - `-rP` shows it
    conditions = {one["type"]: one for one in status["conditions"]}
    assert status["phase"] == "Failed"
    assert re.match(pattern, status["message"]), status
    for kind in ("Running", "Completed"):
        assert (conditions[kind]["reason"], conditions[kind]["message"]) == (reason, status["message"])
    bound = next(one for one in history if one.get("phase") == "Scheduled")
    assert conditions["Scheduled"] in bound["conditions"]


def test_a_restart_of_the_runtime_loses_the_execution(platform, runtime, tmp_path):
    runtime.submit("sound", f"touch {tmp_path}/started; sleep 600")
    platform.wait_until((tmp_path / "started").exists, "the start of the script")
    status = runtime.ledger.wait_for("sound", lambda status: status.get("phase") == "Running")
    platform.kubelet.terminate(status["assignedPodUID"], "runtime")
    assert_failure(runtime, "sound", "ExecutionLost", "runtime execution not found")


def test_a_read_only_workspace_fails_at_mkdir(platform, runtime):
    """A retry does not prepare the source again, so its message comes from the runtime."""
    for pod in runtime.pods().values():
        platform.kubelet.mount(pod, *READ_ONLY)
    runtime.submit("once", "true")
    runtime.submit("retried", "true", retryPolicy={"maxAttempts": 2, "backoff": "1s"})
    assert_failure(runtime, "once", "PrepareSource", f"prepare source: mkdir {FOLDER}: .*read-only")
    assert_failure(runtime, "retried", "PrepareSource", f"mkdir: mkdir {FOLDER}: read-only")


def test_a_full_workspace_fails_at_write_inline(platform, runtime):
    for pod in runtime.pods().values():
        platform.kubelet.mount(pod, *ALMOST_FULL)
    runtime.submit("sound", "", source={"inline": "true\n" * 20_000})
    pattern = f"prepare source: write inline: write {FOLDER}/script: no space left"
    assert_failure(runtime, "sound", "PrepareSource", pattern)


def test_a_runtime_that_hangs_fails_the_call_of_execute(platform, runtime):
    """Without `rpc error`, this reason can be a user's, for example if a script makes a folder `outputs`.

    No test shows that, because runtimed mostly loses so early a failure to a conflict.
    """
    with ExitStack() as faults:
        for pod in runtime.pods().values():
            faults.enter_context(platform.kubelet.frozen(pod["metadata"]["uid"], "runtime"))
        runtime.submit("sound", "true")
        pattern = "runtime Execute: rpc error: code = DeadlineExceeded"
        assert_failure(runtime, "sound", "RuntimeExecute", pattern)


def test_a_user_fails_to_prepare_the_source_on_a_sound_pod(runtime):
    runtime.submit("no-script", "", mode={"task": {"entrypoint": "folder/typo.sh"}})
    runtime.submit("url", "true", source={"repoURL": "typo"})
    runtime.submit("dot", "", mode={"task": {"entrypoint": "."}})
    runtime.submit("long-file", "", **inline_function("x" * 256))
    runtime.submit("long-folder", "", **inline_function("x" * 256 + "/main"))

    for name, pattern in [
        ("no-script", "no args or script provided"),
        ("url", "prepare source: repoURL must use https or ssh"),
        ("dot", "prepare source: entrypoint must reference a file"),
        ("long-file", f"prepare source: write inline: open {FOLDER}/x+: file name too long"),
        ("long-folder", "prepare source: mkdir inline source parent: "),
    ]:
        assert_failure(runtime, name, "PrepareSource", pattern)
