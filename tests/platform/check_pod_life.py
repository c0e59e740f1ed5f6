"""The recorded Pod, against which our fakes of the platform are checked, matches the real platform."""

import json

from pod_life import HEARTBEAT, RECORDED, life, recorded

from kruntimes_core.model.metadata import is_retired
from realcluster.client import PATCHES, PODS, RUNS, RUNTIMES
from realplatform.installation import guarded
from realplatform.kubelet import is_true


def version_of(platform, runtime, name, matches):
    """Wait for the first version of a Pod that matches, and return it."""

    def find():
        pods = (one.object for one in list(runtime.ledger.events) if one.resource == "pods")
        return next((pod for pod in pods if pod["metadata"]["name"] == name and matches(pod)), None)

    platform.wait_until(lambda: find() is not None, f"a version of {name}")
    return find()


def is_available(pod):
    return is_true(pod["status"], "Ready") and is_true(pod["status"], HEARTBEAT)


def test_the_recorded_pod_is_that_of_the_platform(platform, runtime, tmp_path):
    client, end = platform.cluster.client(), tmp_path / "end"
    runtime.submit("long", f"until [ -e {end} ]; do sleep 0.5; done")
    busy = runtime.ledger.wait_for("long", lambda status: status.get("phase") == "Running", 60)["assignedPod"]
    idle = min(runtime.pods().keys() - {busy})
    stages = {
        "ready": version_of(platform, runtime, idle, is_available),
        "pending": version_of(platform, runtime, idle, lambda pod: True),
    }
    client.delete(PODS, idle, runtime.namespace)
    stages["terminating"] = version_of(
        platform, runtime, idle, lambda pod: "deletionTimestamp" in pod["metadata"]
    )
    with guarded(platform):
        client.delete(PODS, busy, runtime.namespace)
        stages["retired"] = version_of(
            platform, runtime, busy, lambda pod: is_retired(pod["metadata"]["labels"])
        )
        end.touch()
        assert runtime.outcomes() == {"Succeeded": 1}

    played = tmp_path / RECORDED.name
    played.write_text(json.dumps(life(stages), indent=2) + "\n")
    assert life(stages) == recorded(), f"if the platform has changed, copy {played} to {RECORDED}"


def test_a_template_cannot_have_labels_or_annotations(platform, runtime):
    client, path = platform.cluster.client(), RUNTIMES.path(runtime.namespace, runtime.name)
    patch = {"spec": {"template": {"metadata": {"labels": {"pool": "fast"}, "annotations": {"a": "b"}}}}}
    strict, lenient = (
        client.request("PATCH", path, patch, content_type=PATCHES["merge"], query={"fieldValidation": how})
        for how in ("Strict", "Ignore")
    )
    assert 'unknown field "spec.template.metadata.labels"' in strict.message
    assert lenient.body["spec"]["template"]["metadata"] == {}


def test_a_time_to_live_of_zero_keeps_a_run(platform, runtime):
    client = platform.cluster.client()
    for name, seconds in (("kept", 0), ("deleted", 3)):
        runtime.submit(name, "true", ttlSecondsAfterFinished=seconds)
        runtime.ledger.wait_for(name, lambda status: status.get("phase") == "Succeeded", 60)
    platform.wait_until(lambda: client.get(RUNS, "deleted", runtime.namespace).status == 404, "a deletion")
    assert client.get(RUNS, "kept", runtime.namespace).status == 200
