"""An upgrade that forgets a plugin file or `namespaces` fails, unless it says that it means to."""

import json
from collections.abc import Callable

import pytest

from deployment.chart import CHART, ChartError, Values, completed, helm, render
from programs import HELM, HELM_3
from tests.deploy.admin_kubectl import AdminKubectl

pytestmark = pytest.mark.xdist_group("cluster")

SOURCE = "KEPT = 1\n"
Upgrade = Callable[[Values], None]


@pytest.fixture(params=[HELM_3, HELM], ids=["Helm 3", "Helm 4"])
def upgrade(request: pytest.FixtureRequest, site: AdminKubectl, place: str) -> Upgrade:
    def run(values: Values) -> None:
        where = (f"--kubeconfig={site.cluster.kubeconfig}", f"--namespace={place}")
        options = ["--install", "--values=-", *["--force-conflicts"] * (request.param is HELM)]
        text = json.dumps(completed(values))
        helm("upgrade", place, CHART, *where, *options, values=text, program=request.param)

    return run


def test_each_dropped_file_needs_its_own_consent(upgrade: Upgrade) -> None:
    upgrade({"plugins": {"files": {"a": SOURCE, "_b": SOURCE, "c": SOURCE}}})

    with pytest.raises(ChartError, match="would drop _b, a, c: give each file again"):
        upgrade({})
    with pytest.raises(ChartError, match="would drop _b: "):
        upgrade({"plugins": {"files": {"c": SOURCE, "_b": None}, "removedFiles": ["a"]}})
    upgrade({"plugins": {"files": {"c": SOURCE}, "removedFiles": ["a", "_b"]}})
    with pytest.raises(ChartError, match="would drop c: "):
        upgrade({"plugins": {"removedFiles": ["a", "_b"]}})


@pytest.mark.parametrize("kept", [{}, {"c": SOURCE}], ids=["the last file", "one of two files"])
def test_a_file_that_an_undo_has_brought_back_needs_only_one_more_consent(
    upgrade: Upgrade, site: AdminKubectl, place: str, kept: Values
) -> None:
    upgrade({"plugins": {"files": {"a": SOURCE, **kept}}})
    where = f"--namespace={place}"
    (first,) = json.loads(site.kubectl("get", "deployments", where, "--output=json"))["items"]
    upgrade({"plugins": {"files": kept, "removedFiles": ["a"]}})
    # `kubectl rollout undo` sends this patch. The command itself needs a controller's ReplicaSets.
    undo = json.dumps([{"op": "replace", "path": "/spec/template", "value": first["spec"]["template"]}])
    site.kubectl("patch", "deployment", first["metadata"]["name"], where, "--type=json", f"--patch={undo}")

    with pytest.raises(ChartError, match="would drop a: "):
        upgrade({"plugins": {"files": kept}})
    upgrade({"plugins": {"files": kept, "removedFiles": ["a"]}})
    upgrade({"plugins": {"files": kept}})


def test_emptying_the_namespaces_needs_consent(upgrade: Upgrade, place: str) -> None:
    upgrade({"namespaces": [place, "team-a"], "fullnameOverride": place[:40]})

    with pytest.raises(ChartError, match=f"has --namespaces={place},team-a, and this upgrade"):
        upgrade({})
    upgrade({"namespaces": [place]})
    upgrade({"allNamespaces": True})
    upgrade({})


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"plugins": {"files": {"a": SOURCE}, "removedFiles": ["a"]}}, "a is also in plugins.files"),
        ({"namespaces": ["a"], "allNamespaces": True}, "allNamespaces: not together with namespaces"),
    ],
)
def test_a_consent_cannot_stay_beside_what_it_is_about(given: Values, message: str) -> None:
    with pytest.raises(ChartError, match=message):
        render(given)
