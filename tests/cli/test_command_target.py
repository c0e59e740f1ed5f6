"""`drain` warns if its kubectl or Helm names another cluster, context or namespace, and only then."""

import json
import os
import shlex
from itertools import takewhile
from pathlib import Path

import pytest
from parsing import warnings_of_drain

from kruntimes_core.cli import command_target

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
def warnings(folder, monkeypatch):
    """Return a function that gives the warnings for `[VARIABLE=VALUE...] ARGUMENTS OF DRAIN`."""
    monkeypatch.chdir(folder)
    monkeypatch.setenv("HOME", str(folder))

    def run(line, in_a_pod=False):
        words = shlex.split(line)
        variables = dict(word.split("=") for word in takewhile(lambda word: word.startswith("HELM_"), words))
        environment = variables if in_a_pod else {"KUBECONFIG": "config", **variables}
        found = warnings_of_drain(f"kruntimes drain {shlex.join(words[len(variables) :])}", environment)
        return [warning.replace(f"{folder}/", "") for warning in found]

    return run


@pytest.mark.parametrize(
    ("command", "missing"),
    [
        ("kubectl delete pod py-0", "--kubeconfig=copy --context=of-team --namespace=team"),
        ("/usr/bin/helm upgrade r . -n team", "--kubeconfig=copy --kube-context=of-team"),
        ("kubectl --context of-team -nteam delete pod py-0", "--kubeconfig=copy"),
        ("kubectl --kubeconfig copy --context= -n team", "--context=of-team"),
        ("kubectl --kubeconfig copy --context of-team delete pod py-0 --now", "--namespace=team"),
        ("kubectl --kubeconfig copy --context of-team exec py-0 -- kill -n 9 1", "--namespace=team"),
    ],
)
def test_a_missing_option_is_advised_as_the_program_spells_it(warnings, command, missing):
    drain = "py --kubeconfig=copy --context=of-team -n team --"
    program = command.split()[0]
    assert warnings(f"{drain} {command}") == [
        f"add {missing} to {program} too, or it may end Runs in another cluster or namespace"
    ]
    own, separator, foreign = command.partition(" -- ")
    assert warnings(f"{drain} {own} {missing}{separator}{foreign}") == []


@pytest.mark.parametrize(
    ("line", "place"),
    [
        ("py -- kubectl delete pods -l runtime=py --context production", "context production of config"),
        ("py -- kubectl --context staging --context=production", "context production of config"),
        ("py -- kubectl --context gateway", "context gateway of config"),
        ("py --context staging -- kubectl --context production", "context production of config"),
        ("-A -- helm upgrade --kube-context production", "context production of config"),
        ("HELM_KUBECONTEXT=production py -- helm upgrade", "context production of config"),
        ("py -- kubectl --kubeconfig moved", "context staging of moved"),
        ("py -- helm --kubeconfig=moved", "context staging of moved"),
        ("py -- kubectl --context admin@typo", "context admin@typo, which is missing or unusable"),
        ("py -- kubectl --kubeconfig proxied", "context staging of proxied"),
        ("py -- kubectl --kubeconfig renamed", "context staging of renamed"),
        ("py -- helm --kube-context typo", "context typo, which is missing or unusable"),
        (
            "py -- kubectl --context c --kubeconfig flat",
            "context c of kubeconfig flat, which is missing or unusable",
        ),
        ("py -- kubectl --cluster p", "cluster p"),
        ("py -- kubectl --server https://p:6443", "server https://p:6443"),
        ("py -- kubectl -shttps://p", "server https://p"),
        ("py -- helm --kube-apiserver https://p", "server https://p"),
        ("HELM_KUBEAPISERVER=https://p py -- helm", "server https://p"),
    ],
)
def test_another_cluster_is_named_beside_the_drained_one(warnings, line, place):
    (warning,) = warnings(line)
    assert f" uses {place}, but drain uses context staging of config. " in warning


@pytest.mark.parametrize(
    ("line", "place"),
    [
        ("py -- kubectl delete pods -n team", "namespace team"),
        ("py -- kubectl -n default --namespace=team", "namespace team"),
        ("py -n default -- kubectl -n=team", "namespace team"),
        ("py -- kubectl --kubeconfig with-namespace", "namespace team"),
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
def test_another_namespace_is_named_beside_the_drained_one(warnings, line, place):
    (warning,) = warnings(line)
    assert f" uses {place}, but drain uses namespace default. " in warning


@pytest.mark.parametrize(
    "line",
    [
        "py -- kubectl --context staging -n default --cluster s -s https://staging.example.com/",
        "py -- kubectl --kubeconfig copy",
        "py -- kubectl --context= -n ''",
        "py -- kubectl -A=false --all-namespaces=false",
        "py -- kubectl patch -ojson -lname=py -p {}",
        "py -- kubectl exec py-0 -- kubectl -n team --context production",
        "py -- kubectl apply -f default.yaml,none.yaml,nested -f https://example.com/team.yaml",
        "py -- kubectl apply -f broken.yaml,bad-date.yaml,deep.json,,[,nested --recursive=false -f",
        "py -n team -- kubectl apply -n team -f team.yaml",
        "py -n team -- kubectl logs -f -n team py-0",
        "py --context of-team -- kubectl --context of-team apply -f team.yaml",
        "py -n team --context of-team -- helm upgrade --kube-context of-team",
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
def test_a_command_that_names_no_other_place_gets_no_warning(warnings, line):
    assert warnings(line) == []


def test_the_warning_advises_helm_to_use_the_namespace_of_its_release(warnings):
    assert warnings("py -n team -- helm upgrade --install runtimes ./chart") == [
        "helm uses namespace default, but drain uses namespace team. Runs on undrained Pods may end. Always"
        " give Helm the namespace of its release, which helm list --all-namespaces shows, or it may install a"
        " second one. If the release has Runtimes outside team, use drain -A with no Runtime and no -n. New"
        " Runs then wait in all namespaces."
    ]
    assert "Helm" not in warnings("py -- kubectl -n team")[0]


@pytest.mark.parametrize("option", ["", "--kube-context production"])
def test_advice_that_would_move_helm_to_another_namespace_says_so(warnings, option):
    caution = "with the context of drain, Helm would use namespace team instead of default. Check first"
    assert warnings(f"py --context of-team -- helm upgrade {option}")[1].startswith(caution)
    assert len(warnings(f"py --context of-team -- helm upgrade {option} -n team")) == 1
    assert len(warnings("py --context of-team -- kubectl delete pod py-0")) == 1
    assert len(warnings("py -- helm upgrade --kubeconfig with-namespace")) == 1


def test_the_namespace_of_a_missing_context_is_not_guessed(warnings):
    assert len(warnings("py --context of-team -n default -- helm upgrade --kube-context typo")) == 1


def test_no_warning_hides_another(warnings):
    missing, cluster = warnings("py -n team -- kubectl delete pod py-0 --context production")
    assert missing.startswith("add --namespace=team to kubectl too")
    assert cluster.startswith("kubectl uses context production")
    cluster, namespace = warnings("py -- kubectl --context production -n team")
    assert namespace.startswith("kubectl uses namespace team")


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
def test_a_warning_has_no_credential(warnings, command):
    (warning,) = warnings(f"py -- {command}")
    assert "secret" not in warning


def test_a_pipe_and_standard_input_are_left_to_kubectl(warnings, tmp_path):
    pipe = tmp_path / "pipe.yaml"
    os.mkfifo(pipe)
    ends = os.open(pipe, os.O_RDWR | os.O_NONBLOCK)
    os.write(ends, IN_TEAM.encode())
    with Path("team.yaml").open() as redirected, os.fdopen(ends, "rb", buffering=0) as reader:
        assert warnings(f"py -- kubectl apply -f {pipe},{tmp_path},-,/dev/fd/{redirected.fileno()}") == []
        assert len(warnings(f"py -- kubectl --kubeconfig {pipe}")) == 1
        assert reader.read() == IN_TEAM.encode()


def test_in_a_pod_the_drained_place_is_that_of_the_pod(warnings):
    assert warnings("py -- kubectl -n of-the-pod -s https://10.0.0.1:443", in_a_pod=True) == []
    (namespace,) = warnings("py -n team -- helm upgrade", in_a_pod=True)
    assert namespace.startswith("helm uses namespace of-the-pod, but drain uses namespace team. ")
    (cluster,) = warnings("-A -- kubectl --kubeconfig config", in_a_pod=True)
    assert "uses context staging of config, but drain uses the cluster of its Pod. " in cluster


IN_A_POD = {"KUBERNETES_SERVICE_HOST": "10.0.0.1", "KUBERNETES_SERVICE_PORT": "443"}
FROM_VARIABLE = {**IN_A_POD, "POD_NAMESPACE": "of-the-variable"}


@pytest.mark.parametrize("program", ["kubectl", "helm"])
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
    folder, tmp_path, monkeypatch, program, variables, kubeconfig, files, used
):
    monkeypatch.setattr(command_target, "SERVICE_ACCOUNT", tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in files:
        (tmp_path / name).write_text("of-the-file\n")
    environment = {**variables, "KUBECONFIG": str(folder / kubeconfig)} if kubeconfig else variables
    found = warnings_of_drain(f"kruntimes drain py -- {program}", environment)
    expected = [f"{program} uses namespace {used}"] if used else []
    assert [warning.partition(",")[0] for warning in found] == expected
