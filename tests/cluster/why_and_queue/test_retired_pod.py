"""`why` reports a retired Pod even if no scheduler responds and it has to read the cluster itself."""

import json

import pytest

from embedded.api import new_api
from embedded.place import serving
from kruntimes_core.cli.main import main
from kruntimes_core.dev import workload
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import MERGE
from kruntimes_core.fake_cluster.apiserver.requests import Patch
from kruntimes_core.testing.objects import pod_object
from tests.cli.replicas import replica
from tests.engine.retired_pods import BY_THE_GUARD, SENTENCE


@pytest.mark.slow
def test_why_without_a_leader_never_advises_to_reopen_a_retired_pod(tmp_path, monkeypatch, capsys):
    api = new_api()
    runtimes, runs, pods = map(api.resources.named, ("runtimes", "runs", "pods"))
    api.create(runtimes, "default", workload.runtime("py", 1, {}))
    api.create(runs, "default", workload.run("r", "py"))
    api.create(pods, "default", replica("py-0"))
    api.patch(pods, "default", "py-0", Patch(MERGE, {"metadata": BY_THE_GUARD}))
    api.patch(pods, "default", "py-0", Patch(MERGE, {"status": pod_object()["status"]}), "status")
    with serving(api) as place:
        config = {
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test"}}],
            "clusters": [{"name": "test", "cluster": {"server": place.url}}],
        }
        (tmp_path / "config").write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
        main(["why", "r", "-o", "json"])
    printed = capsys.readouterr().out
    answer = json.loads(printed)
    assert (answer["basis"]["source"], answer["reason"]) == ("live", "PodDrained")
    assert SENTENCE in answer["explanation"]["sentences"]
    assert "annotat" not in printed
    assert "--undo" not in printed
