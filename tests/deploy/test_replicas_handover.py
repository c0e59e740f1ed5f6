"""The manual's ways to hand `replicas` over keep a Runtime's size, with the real kubectl and Helm.

The tests also make the mistakes that the manual warns of, which shows that the advice is needed.
"""

import json
import re
from contextlib import closing
from pathlib import Path

import pytest
import yaml
from changes.standin import DEPLOYMENTS, deployment

from kruntimes_core.cli.main import main
from programs import HELM, HELM_3
from realcluster.client import RUNTIMES
from realcluster.ledger import Follower
from tests.deploy.operator_shell import MANIFEST, operator
from tests.docs.pages import blocks_of, page

__all__ = ["operator"]

DRAIN = page("docs/operate/drain.md")
APPLY = {
    "client-side": "kubectl apply --filename runtime.yaml",
    "server-side": "kubectl apply --server-side --force-conflicts --filename runtime.yaml",
}
CREATE = APPLY | {
    "create": "kubectl create --filename runtime.yaml",
    "save-config": "kubectl create --save-config --filename runtime.yaml",
}
LARGER = {"capacity": {"resources": {"runs": 8, "memory": "4Gi"}}}
CHANGE = APPLY | {
    "nothing": "true",
    "patch": "kubectl patch --filename runtime.yaml --type merge"
    f" --patch '{json.dumps({'spec': LARGER | {'replicas': 4}})}'",
    "replace": "kubectl replace --filename runtime.yaml",
}


@pytest.fixture(autouse=True)
def _deployments_follow(cluster, namespace):
    """Give each Runtime a Deployment of its size, because `scale` waits for that."""
    client, sizes = cluster.client(), {}

    def follow(_, event):
        name, size = event["object"]["metadata"]["name"], event["object"]["spec"]["replicas"]
        if name not in sizes:
            labels = {"runtime": name, "app": f"kruntimes-{name}"}
            pod_spec = {"containers": [{"name": "runtime", "image": "unused"}]}
            client.create(DEPLOYMENTS, deployment(name, labels, size, pod_spec), namespace)
        if sizes.get(name) != size:
            sizes[name] = size
            resized = client.patch(DEPLOYMENTS, name, {"spec": {"replicas": size}}, namespace)
            status = {"observedGeneration": resized.body["metadata"]["generation"]}
            client.patch(DEPLOYMENTS, name, {"status": status}, namespace, "status")

    with closing(Follower(client, RUNTIMES, namespace, follow)):
        yield
    for name in sizes:
        client.delete(DEPLOYMENTS, name, namespace)


def advice(section):
    (block,) = blocks_of(DRAIN.section(section))
    return block.text


@pytest.mark.parametrize("apply", APPLY)
def test_only_deleting_the_field_resets_it_to_one(operator, apply):
    operator.write_manifest(replicas=4)
    operator.run(APPLY[apply])

    operator.write_manifest()
    operator.run(APPLY[apply])

    assert operator.spec()["replicas"] == 1


@pytest.mark.slow
@pytest.mark.parametrize(("apply", "size"), [("client-side", 4), ("server-side", 5)])
def test_each_command_of_the_handover_is_needed(operator, apply, size):
    operator.write_manifest(replicas=size)
    operator.run(APPLY[apply])
    scale, set_last_applied = advice("kubectl").splitlines()

    operator.write_manifest()
    # Either the second command is left out, or the first one does not change the size.
    operator.run(scale if size == 4 else f"{scale}; {set_last_applied}")
    operator.run(APPLY[apply])

    assert operator.spec()["replicas"] == 1


def test_giving_the_field_a_second_manager_can_remove_other_fields(operator):
    """The new manager gets all fields of a client-side apply, and then removes those that it omits."""
    operator.write_manifest(replicas=4)
    operator.run(APPLY["server-side"])
    operator.write_manifest(replicas=4, **LARGER)
    operator.run(APPLY["client-side"])
    only_replicas = yaml.safe_load(MANIFEST) | {"spec": {"replicas": 4}}

    operator.run(f"echo '{json.dumps(only_replicas)}' | kubectl apply --server-side --field-manager b -f -")

    assert "runs" not in json.dumps(operator.spec().get("capacity"))


@pytest.mark.slow
@pytest.mark.parametrize("apply", APPLY)
def test_after_the_handover_kubectl_leaves_the_size_to_scale(operator, apply, monkeypatch):
    """There is one Runtime for each way to create it and to change it afterwards."""
    names = {(create, change): f"{create}-then-{change}" for create in CREATE for change in CHANGE}
    for create, command in CREATE.items():
        operator.write_manifest([names[create, change] for change in CHANGE], replicas=3)
        operator.run(command)
    for change, command in CHANGE.items():
        operator.write_manifest([names[create, change] for create in CREATE], replicas=4, **LARGER)
        operator.run(command)
    before = operator.runtimes()
    changed = [name for (_, change), name in names.items() if change != "nothing"]

    def without_replicas(command, **spec):
        operator.write_manifest(changed, **LARGER, **spec)
        operator.run(command)
        operator.write_manifest(before.keys() - changed, **spec)
        operator.run(command)

    scale, set_last_applied = advice("kubectl").splitlines()
    monkeypatch.setenv("KUBECONFIG", str(operator.kubeconfig))
    for name in before:
        # In this process, because the start of so many would take most of the test's time.
        assert main(scale.replace(" py ", f" {name} ").split()[1:]) == 0
    without_replicas(set_last_applied)
    # Without force, to show that the handover causes no conflict.
    without_replicas(APPLY[apply].replace(" --force-conflicts", ""))

    after = operator.runtimes()
    for name in names.values():
        assert after[name]["spec"] == before[name]["spec"] | {"replicas": 5}, name
        # The generation shows that nothing else was changed even for a moment.
        assert after[name]["metadata"]["generation"] == before[name]["metadata"]["generation"] + 1, name
    for port, command in enumerate(APPLY.values(), 9095):
        without_replicas(command, port=port)
        for name, runtime in operator.runtimes().items():
            assert runtime["spec"] == after[name]["spec"] | {"port": port}, name


@pytest.mark.parametrize("helm", [HELM_3, HELM], ids=["Helm 3", "Helm 4"])
def test_a_helm_upgrade_with_the_current_sizes_keeps_them(operator, helm):
    (operator.folder / "helm").symlink_to(helm.need())
    (operator.folder / "runtimes-chart").symlink_to(Path(__file__).with_name("data") / "runtimes-chart")
    operator.run("helm install runtimes ./runtimes-chart")
    # No Pods run here, so `drain` would see no rollout. `tests/platform` runs the whole line.
    upgrade = re.sub(r"kruntimes drain [a-z ]+ -- ", "", advice("Helm"))

    for size in (5, 7):
        operator.run(f"kruntimes scale python --replicas {size}")
        (operator.folder / "values.yaml").write_text(f"python: {{image: 'python:{size}'}}")
        operator.run(upgrade)
        python = operator.spec("python")
        assert (python["replicas"], operator.spec("bash")["replicas"]) == (size, 2)
        assert python["template"]["spec"]["containers"][0]["image"] == f"python:{size}"

    operator.run("kruntimes scale python --replicas 8")
    careless = "helm upgrade runtimes ./runtimes-chart --values values.yaml"
    if helm is HELM:
        assert "conflict" in operator.attempt(careless).stderr
        careless += " --force-conflicts"
    operator.run(careless)
    assert operator.spec("python")["replicas"] == 2
