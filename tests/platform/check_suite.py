"""The platform's own end-to-end suite, unchanged, passes with our scheduler and our admission policy."""

import subprocess

import pytest

from realcluster.client import RUNS
from realplatform.installation import NAMESPACE
from realplatform.release import Release

RELEASE = Release.from_environment()
FAILED_EXEC = "kill runtimed returned expected process termination error"
"""One test ends runtimed with an exec, which our kubelet cannot serve. It logs this and waits."""


def terminate_runtimed(platform):
    runs = platform.cluster.client().list(RUNS, NAMESPACE).body["items"]
    (run,) = (run for run in runs if run["metadata"]["name"].startswith("e2e-recovery-"))
    platform.kubelet.terminate(run["status"]["assignedPodUID"], "runtimed")


@pytest.mark.parametrize("name", RELEASE.tests)
def test_each_e2e_test_of_the_platform_passes(platform, name):
    if name == "TestFilesystemArtifacts":
        pytest.skip("needs the port-forward of a real kubelet")
    if name == "TestPythonInlineRun" and not RELEASE.has("python-runtime"):
        pytest.skip(f"{RELEASE.programs} has no python-runtime")

    command = [RELEASE.programs / "e2e.test", "-test.v", "-test.timeout=4m", f"-test.run=^{name}$"]
    output = ""
    with subprocess.Popen(
        command, env=platform.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as suite:
        for line in suite.stdout:
            output += line
            if FAILED_EXEC in line:
                terminate_runtimed(platform)

    # The exit code is also 0 if the program has no such test.
    assert f"--- PASS: {name} " in output, output
    assert suite.returncode == 0, output
