"""`drain` pins its command, and refuses a kubectl or Helm that gets around the pin."""

import json
import os
import shlex
import tempfile
from itertools import takewhile
from pathlib import Path

import pytest
from parsing import pin_of_drain, refusal_of_drain

from kruntimes_core.cli import command_pin
from kruntimes_core.cluster.client.kubeconfig import read_context
from kruntimes_core.cluster.scaling.state import decode_runtime
from kruntimes_core.model.messages import InputError

KUBECONFIG = """
current-context: staging
clusters:
- {name: s, cluster: {server: "https://staging.example.com"}}
- {name: p, cluster: {server: "https://production.example.com"}}
contexts:
- {name: staging, context: {cluster: s}}
- {name: production, context: {cluster: p}}
- {name: gateway, context: {cluster: s}}
- {name: of-team, context: {cluster: p, namespace: team}}
"""
RUNTIME = "kind: Runtime\nmetadata: {{name: py, namespace: {}}}\n"
IN_TEAM = RUNTIME.format("team")
FILES = {
    "config": KUBECONFIG,
    "copy": KUBECONFIG,
    "moved": KUBECONFIG.replace("https://staging", "https://moved"),
    "with-namespace": KUBECONFIG.replace("{cluster: s}", "{cluster: s, namespace: team}"),
    "proxied": KUBECONFIG.replace("{server:", "{proxy-url: 'http://proxy', server:"),
    "renamed": KUBECONFIG.replace("{server:", "{tls-server-name: production, server:"),
    "team.yaml": IN_TEAM,
    "py[1].yaml": IN_TEAM,
    ".hidden": IN_TEAM,
    "default.yaml": RUNTIME.format("default"),
    "none.yaml": "kind: Runtime\nmetadata: {name: py}\n---\n" + RUNTIME.format('""') + "---\n---\n[a]\n",
    "second": f"{RUNTIME.format('default')}---\n{IN_TEAM}",
    "list.json": json.dumps({"items": [None, {"metadata": {"namespace": "team"}}]}, indent="\t"),
    "repeated.yaml": f"{IN_TEAM}spec: {{port: 1, port: 2}}\n",
    "broken.yaml": "kind: [",
    "bad-date.yaml": "a: 2026-13-45\na: 1",
    "bool.yaml": f"a: !!bool y\n{IN_TEAM}",
    "bad-tag.yaml": "a: 1\na: !!timestamp x\n",
    "deep.json": "[" * 2000,
    "flat/a-broken.yaml": "\0",
    "flat/py.yml": IN_TEAM,
    "nested/below/py.yaml": IN_TEAM,
    "nested/py.yaml.bak": IN_TEAM,
}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("target")
    for name, text in FILES.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


@pytest.fixture
def refusal(folder, monkeypatch):
    """Return a function that gives the refusal of `[VARIABLE=VALUE...] ARGUMENTS OF DRAIN`, or None."""
    monkeypatch.chdir(folder)
    monkeypatch.setenv("HOME", str(folder))

    def run(line, runtimes=(), in_a_pod=False):
        words = shlex.split(line)
        variables = dict(word.split("=") for word in takewhile(lambda word: word.startswith("HELM_"), words))
        environment = variables if in_a_pod else {"KUBECONFIG": "config", **variables}
        line = f"kruntimes drain {shlex.join(words[len(variables) :])}"
        found = refusal_of_drain(line, environment, runtimes)
        return found and found.replace(f"{folder}/", "")

    return run


@pytest.mark.parametrize(
    ("line", "place"),
    [
        ("py -- kubectl delete pods -l runtime=py --context production", "context production"),
        ("py -- kubectl --context staging --context=production", "context production"),
        ("py -- kubectl --context gateway", "context gateway"),
        ("py --context staging -- kubectl --context production", "context production"),
        ("-A -- helm upgrade --kube-context production", "context production"),
        ("HELM_KUBECONTEXT=production py -- helm upgrade", "context production"),
        ("py -- kubectl --kubeconfig moved", "context staging of moved"),
        ("py -- helm --kubeconfig=moved", "context staging of moved"),
        ("py -- kubectl --context admin@typo", "context admin@typo"),
        ("py -- kubectl --kubeconfig proxied", "context staging of proxied"),
        ("py -- kubectl --kubeconfig renamed", "context staging of renamed"),
        ("py -- helm --kube-context typo", "context typo"),
        (
            "py -- kubectl --context c --kubeconfig flat",
            "context c of kubeconfig flat, which is missing or unusable",
        ),
        ("HELM_KUBECONTEXT=production py -- sh -c true", "context production"),
        ("py -- kubectl --cluster p", "cluster p"),
        ("py -- kubectl --server https://p:6443", "server https://p:6443"),
        ("py -- kubectl -shttps://p", "server https://p"),
        ("py -- helm --kube-apiserver https://p", "server https://p"),
        ("HELM_KUBEAPISERVER=https://p py -- helm", "server https://p"),
    ],
)
def test_another_cluster_is_named_beside_the_drained_one(refusal, line, place):
    assert f" uses {place}, but drain uses context staging of config, " in refusal(line)


@pytest.mark.parametrize(
    ("line", "place"),
    [
        ("py -- kubectl delete pods -n team", "namespace team"),
        ("py -- kubectl -n default --namespace=team", "namespace team"),
        ("py -n default -- kubectl -n=team", "namespace team"),
        ("py -- kubectl --kubeconfig copy -n team", "namespace team"),
        ("py -- helm upgrade -in team", "namespace team"),
        ("HELM_NAMESPACE=team py -- helm upgrade", "namespace team"),
        ("py -n default -- kubectl delete pods --all -A", "all namespaces"),
        ("py -- kubectl delete pods --all-namespaces --all", "all namespaces"),
        ("py -- kubectl delete pods --all_namespaces=True", "all namespaces"),
        ("py -- kubectl apply --filename team.yaml", "namespace team in the manifest team.yaml"),
        ("py -- kubectl apply -f team.yaml -f default.yaml", "namespace team in the manifest team.yaml"),
        ("py -- kubectl apply -f=broken.yaml,gone,team.yaml", "namespace team in the manifest team.yaml"),
        (
            "py -- kubectl apply -f bad-tag.yaml,team.yaml",
            "namespace team in the manifest team.yaml",
        ),
        pytest.param(
            f"py -- kubectl apply -f {'*/' * 2000},team.yaml",
            "namespace team in the manifest team.yaml",
            id="a long pattern",
        ),
        ("py -- kubectl apply -f bool.yaml", "namespace team in the manifest bool.yaml"),
        ("py -- kubectl logs -f -n team py-0", "namespace team"),
        (
            "py -n default -- kubectl -n default apply -l logs -f team.yaml",
            "namespace team in the manifest team.yaml",
        ),
        ("py -- kubectl apply -f 't*.yaml'", "namespace team in the manifest team.yaml"),
        ("py -- kubectl apply -f 'py[1].yaml'", "namespace team in the manifest py[1].yaml"),
        ("py -- kubectl apply -f '*hidden'", "namespace team in the manifest .hidden"),
        ("py -- kubectl apply -fsecond", "namespace team in the manifest second"),
        ("py -- kubectl apply -f list.json", "namespace team in the manifest list.json"),
        ("py -- kubectl apply -f repeated.yaml", "namespace team in the manifest repeated.yaml"),
        ("py -- kubectl apply -f flat", "namespace team in the manifest flat/py.yml"),
        ("py -- kubectl apply -R -f nested", "namespace team in the manifest nested/below/py.yaml"),
        ("py -- kubectl apply -Rf nested/", "namespace team in the manifest nested/below/py.yaml"),
        ("py -- kubectl apply -f nested --recursive", "namespace team in the manifest nested/below/py.yaml"),
    ],
)
def test_another_namespace_is_named_beside_the_drained_one(refusal, line, place):
    assert f" uses {place}, but drain uses namespace default, " in refusal(line)


@pytest.mark.parametrize(
    "line",
    [
        "py -- kubectl --context staging -n default --cluster s -s https://staging.example.com/",
        "py -- kubectl --kubeconfig copy -n default",
        "-A -- kubectl --kubeconfig copy",
        "py --kubeconfig copy --context production -n team -- kubectl delete pod py-0",
        "py -- kubectl --context= -n ''",
        "py -- kubectl -A=false --all-namespaces=false",
        "py -- kubectl patch -ojson -lname=py -p {}",
        "py -- kubectl exec py-0 -- kubectl -n team --context production",
        "py -- kubectl apply -f default.yaml,none.yaml,nested -f https://example.com/team.yaml",
        "py -- kubectl apply -f broken.yaml,bad-date.yaml,deep.json,,[,nested --recursive=false -f",
        "py -n team -- kubectl apply -n team -f team.yaml",
        "py -n team -- kubectl logs -f -n team py-0",
        "py --context of-team -- kubectl --context of-team apply -f team.yaml",
        "py --context of-team -- helm upgrade -n team",
        "py -n team -- helm upgrade --namespace team",
        "py -- helm upgrade -f team.yaml",
        "HELM_KUBECONTEXT=production HELM_NAMESPACE=team py --context production -n team -- helm upgrade",
        "HELM_KUBECONTEXT=production HELM_NAMESPACE=team py -- helm --kube-context= -n default",
        "HELM_KUBECONTEXT=production HELM_NAMESPACE=team py -- kubectl delete pod py-0",
        "-A -- helm upgrade -n team",
        "--node n1 -- kubectl delete -A -f team.yaml",
        "py -n team -- ./deploy.sh kubectl --context production",
    ],
)
def test_a_command_that_names_no_other_place_is_accepted(refusal, line):
    assert refusal(line) is None


def test_a_kubeconfig_needs_a_namespace_because_it_replaces_the_pin(refusal):
    assert refusal("py -n team -- kubectl --kubeconfig copy").endswith("give it -n with team")
    assert "give it -n with the namespace of its release" in refusal("py -- helm --kubeconfig copy")


@pytest.mark.parametrize("options", ["py -n team", "py --context production", "-A --context of-team"])
def test_helm_needs_a_namespace_if_the_pin_would_move_it(refusal, options):
    assert "give helm -n with the namespace of its release" in refusal(f"{options} -- helm upgrade")


def installed(namespace, name, release="runtimes"):
    annotations = {"meta.helm.sh/release-namespace": "platform", "meta.helm.sh/release-name": release}
    return decode_runtime({"metadata": {"namespace": namespace, "name": name, "annotations": annotations}})


@pytest.mark.parametrize(
    ("runtimes", "refused"),
    [
        ([installed("team", "py")], False),
        ([installed("team", "py"), installed("prod", "py", "another")], False),
        ([installed("team", "py"), installed("prod", "py")], True),
        ([installed("team", "py"), installed("team", "js")], True),
        ([installed("team", "py", "another")], True),
    ],
)
def test_helm_may_use_another_namespace_if_the_runtimes_of_its_release_are_drained(
    refusal, runtimes, refused
):
    assert bool(refusal("py -n team -- helm upgrade runtimes ./chart -n platform", runtimes)) is refused


@pytest.mark.parametrize(
    "command",
    [
        *(
            f"kubectl {option} --token=secret"
            for option in ("-n", "-s", "--context", "--cluster", "--kubeconfig")
        ),
        "kubectl --server https://user:secret@example.com",
        "kubectl --server https://example.com?token=secret",
        "kubectl -n team --token -nsecret --password -ssecret",
        "helm -n team --kube-token -nsecret",
    ],
)
def test_a_refusal_has_no_credential(refusal, command):
    assert "secret" not in refusal(f"py -- {command}")


def test_a_pipe_and_standard_input_are_left_to_kubectl(refusal, tmp_path):
    pipe = tmp_path / "pipe.yaml"
    os.mkfifo(pipe)
    ends = os.open(pipe, os.O_RDWR | os.O_NONBLOCK)
    os.write(ends, IN_TEAM.encode())
    with Path("team.yaml").open() as redirected, os.fdopen(ends, "rb", buffering=0) as reader:
        assert refusal(f"py -- kubectl apply -f {pipe},{tmp_path},-,/dev/fd/{redirected.fileno()}") is None
        assert refusal(f"py -- kubectl --kubeconfig {pipe}")
        assert reader.read() == IN_TEAM.encode()


def test_in_a_pod_the_drained_place_is_that_of_the_pod(refusal):
    assert refusal("py -- kubectl -n of-the-pod -s https://10.0.0.1:443", in_a_pod=True) is None
    assert "give helm -n" in refusal("py -n team -- helm upgrade", in_a_pod=True)
    cluster = refusal("-A -- kubectl --kubeconfig config", in_a_pod=True)
    assert "uses context staging of config, but drain uses the cluster of its Pod, " in cluster


@pytest.mark.usefixtures("refusal")
@pytest.mark.parametrize(
    ("options", "variables", "name", "namespace", "helm"),
    [
        ("py", {}, "staging", "default", None),
        ("py -n team", {}, "staging", "team", command_pin.NO_HELM_NAMESPACE),
        ("py -n team", {"HELM_NAMESPACE": "mine"}, "staging", "team", "mine"),
        ("-A --context of-team", {}, "of-team", "team", command_pin.NO_HELM_NAMESPACE),
        ("py --kubeconfig copy --context staging -n default", {}, "staging", "default", None),
        ("py --kubeconfig moved", {}, "staging", "default", command_pin.NO_HELM_NAMESPACE),
    ],
)
def test_the_pin_selects_the_drained_place_until_the_end(options, variables, name, namespace, helm):
    pin = pin_of_drain(f"kruntimes drain {options}", {"KUBECONFIG": "config", **variables})
    with pin.applied() as environment:
        paths = environment["KUBECONFIG"].split(":")
        context = read_context(paths, None)
    assert (context.name, context.fields["namespace"]) == (name, namespace)
    assert (context.server, environment.get("HELM_NAMESPACE")) == (pin.connection.server, helm)
    assert not Path(paths[0]).parent.exists()


def test_without_a_temporary_folder_no_command_runs_unpinned(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "missing"))
    with pytest.raises(InputError, match="set TMPDIR"), pin_of_drain("kruntimes drain py", {}).applied():
        pass


IN_A_POD = {"KUBERNETES_SERVICE_HOST": "10.0.0.1", "KUBERNETES_SERVICE_PORT": "443"}
FROM_VARIABLE = {**IN_A_POD, "POD_NAMESPACE": "of-the-variable"}


@pytest.mark.parametrize(
    ("variables", "kubeconfig", "files", "used"),
    [
        (IN_A_POD, "config", ["token", "namespace"], "of-the-file"),
        (FROM_VARIABLE, "config", ["token", "namespace"], "of-the-variable"),
        (FROM_VARIABLE, None, ["token", "namespace"], "of-the-variable"),
        (FROM_VARIABLE, "with-namespace", ["token", "namespace"], None),
        (FROM_VARIABLE, "config", ["namespace"], None),
        (IN_A_POD, "config", ["token"], None),
        ({"POD_NAMESPACE": "of-the-variable"}, "config", ["token", "namespace"], None),
    ],
)
def test_in_a_pod_a_context_without_a_namespace_means_that_of_the_pod(
    folder, tmp_path, monkeypatch, variables, kubeconfig, files, used
):
    monkeypatch.setattr(command_pin, "SERVICE_ACCOUNT", tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in files:
        (tmp_path / name).write_text("of-the-file\n")
    environment = {**variables, "KUBECONFIG": str(folder / kubeconfig)} if kubeconfig else variables
    assert pin_of_drain("kruntimes drain py", environment).moves_helm is bool(used)
    if used:
        assert not pin_of_drain(f"kruntimes drain py -n {used}", environment).moves_helm
