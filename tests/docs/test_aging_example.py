"""The waits that the guide for competing Runs gives for FairQueue, without and with `agingSeconds`."""

import csv
import json
import subprocess

import pytest
import yaml

from realcluster.scheduler import COMMAND
from tests.docs.pages import blocks_of, page

GUIDE = page("docs/operate/competing-runs.md")
SCENARIO = """
apiVersion: kruntimes.io/scenario/v1
fleet: [{pods: 1, capacity: {runs: 4}}]
streams:
- {name: backlog, labels: {priority: "3"}, bursts: {runs: 8}, duration: 1m}
- {name: urgent, labels: {priority: "3"}, bursts: {runs: 1, every: 15s}, until: 5h, duration: 1m}
- {name: ordinary, bursts: {runs: 1}, from: 10m, duration: 1m}
"""


def ordinary_wait(configuration, folder):
    (folder / "scenario.yaml").write_text(SCENARIO)
    (folder / "config.json").write_text(json.dumps(configuration))
    command = [COMMAND, "simulate", "scenario.yaml", "--config=config.json", "--runs-out=runs.csv"]
    subprocess.run(command, cwd=folder, check=True, capture_output=True)
    runs = csv.DictReader((folder / "runs.csv").read_text().splitlines())
    (wait,) = (float(run["wait"]) for run in runs if run["name"] == "ordinary-1")
    return wait


@pytest.mark.slow
def test_an_ordinary_run_waits_as_long_as_the_guide_says(tmp_path):
    (policy,) = blocks_of(GUIDE.section("Write the policy"))
    without_aging = ordinary_wait({"plugins": {"enabled": ["FairQueue"]}}, tmp_path)
    with_aging = ordinary_wait(yaml.safe_load(policy.text), tmp_path)
    assert f"waits over {without_aging // 3600:g} hours" in GUIDE.text
    assert f"waits {with_aging / 60:g} minutes" in GUIDE.text
