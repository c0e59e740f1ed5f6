"""What the benchmarks of a busy namespace share, such as four filters that keep Runs in their pool."""

import time

from prometheus_client.parser import text_string_to_metric_families

from timed import TIMED

HEAD = """
from kruntimes_core import Reject, hookimpl

reasons = {"OtherPool": "a runtime pod of its pool"}
"""
FILTERS = {
    "filter(state, pod)": """
@hookimpl
def prefilter(labels):
    return labels.get("pool")

@hookimpl
def filter(state, pod):
    if state != pod.labels.get("pool"):
        return Reject("OtherPool")
""",
    "filter(run, pod)": """
@hookimpl
def filter(run, pod):
    if run.labels.get("pool") != pod.labels.get("pool"):
        return Reject("OtherPool")
""",
    "filter(run, pod) that reads run.name": """
@hookimpl
def filter(run, pod):
    if run.labels.get("pool") != pod.labels.get("pool"):
        return Reject("OtherPool", f"{run.name} needs another pool")
""",
    "filter(snapshot, state, pod)": """
@hookimpl
def prefilter(run, snapshot):
    return run.labels.get("pool")

@hookimpl
def filter(snapshot, state, pod):
    if state != pod.labels.get("pool"):
        return Reject("OtherPool")
""",
}


def pause_until(moment):
    if TIMED:
        time.sleep(max(0, moment - time.monotonic()))


def total(scheduler, name):
    _, text = scheduler.get("metrics", "/metrics")
    samples = [sample for family in text_string_to_metric_families(text) for sample in family.samples]
    return sum(sample.value for sample in samples if sample.name == name)
