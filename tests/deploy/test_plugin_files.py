"""The chart gives the Pods `plugins.files` unchanged, or says why it cannot."""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

from deployment.chart import CHART, SET_IMAGE, ChartError, Rendered, notes, render
from programs import HELM, HELM_3
from realcluster.workload import workload_in
from tests.deploy.admin_kubectl import AdminKubectl
from tests.deploy.reader import RULE
from tests.docs.pages import ROOT

SOURCE = (ROOT / RULE).read_text()
DEFAULT_CONFIGURATION = "apiVersion: kruntimes.io/config/v1\nkind: SchedulerConfiguration\n"
REQUIREMENTS = "a==1 \\\n  --hash=sha256:0123\n"
WITHOUT_GUARD = (SET_IMAGE, "--set=guard.enabled=false")


@pytest.fixture(params=[HELM_3, HELM], ids=["Helm 3", "Helm 4"])
def helm(request: pytest.FixtureRequest) -> str:
    return str(request.param.need())


def plugin_options(rendered: Rendered) -> list[str]:
    return [one for one in rendered.pod["spec"]["containers"][0]["args"] if one.startswith("--plugin")]


@pytest.mark.parametrize("files", [{}, {"files": None}, {"files": {"removed": None}}], ids=str)
def test_without_files_the_pods_mount_what_they_did_in_0_7_0(files: dict[str, Any]) -> None:
    rendered = render({"plugins": {"requirements": REQUIREMENTS, **files}})

    assert rendered.files == {"config.yaml": DEFAULT_CONFIGURATION, "requirements.txt": REQUIREMENTS}
    assert rendered.pod["spec"]["volumes"] == [
        {"name": "configuration", "configMap": {"name": "kruntimes-scheduler-host"}},
        {"name": "plugins", "emptyDir": {}},
        {"name": "temporary", "emptyDir": {}},
    ]
    assert rendered.pod["spec"]["containers"][0]["volumeMounts"] == [
        {"name": "configuration", "mountPath": "/etc/kruntimes", "readOnly": True},
        {"name": "temporary", "mountPath": "/tmp"},  # noqa: S108 - a path in the container
        {"name": "plugins", "mountPath": "/plugins", "readOnly": True},
    ]
    assert list(rendered.pod["metadata"]["annotations"]) == ["checksum/files"]
    assert plugin_options(rendered) == []


def test_with_files_the_pod_template_has_all_that_the_config_map_has() -> None:
    config = {"plugins": {"enabled": ["OneAtATime"]}}
    files = {"one_at_a_time": SOURCE, "_shared": "KEPT=1"}
    rendered = render({"config": config, "plugins": {"requirements": REQUIREMENTS, "files": files}})
    before = render({"config": config, "plugins": {"requirements": REQUIREMENTS}})

    assert rendered.files == {**before.files, "one_at_a_time.py": SOURCE, "_shared.py": "KEPT=1"}
    assert plugin_options(rendered) == ["--plugin=/etc/kruntimes/one_at_a_time.py"]
    (installer,), (scheduler,) = (rendered.pod["spec"][key] for key in ("initContainers", "containers"))
    assert installer["volumeMounts"][0] == scheduler["volumeMounts"][0]
    assert "configuration" not in [one["name"] for one in rendered.pod["spec"]["volumes"]]
    assert not [one for one in rendered.pod["spec"]["volumes"] if "configMap" in one]
    # Without a cluster to look at, there is no installed data to keep.
    assert rendered.one("ConfigMap") == before.one("ConfigMap")


def test_the_notes_list_the_plugins_with_the_files() -> None:
    printed = notes({"plugins": {"files": {"b": SOURCE, "a": SOURCE, "_c": SOURCE}}})
    options = "--plugin=/etc/kruntimes/a.py --plugin=/etc/kruntimes/b.py"

    assert f"plugins list --config /etc/kruntimes/config.yaml {options}\n" in printed
    assert "plugins.files: _c, a, b." in printed
    assert "plugins list --config /etc/kruntimes/config.yaml\n" in notes({})
    assert "plugins.files" not in notes({})


@pytest.mark.parametrize(
    ("option", "content", "error"),
    [
        ("--set-file=plugins.files=rule.py", b"a = 1\n", "plugins.files: the file needs a name"),
        ("--set-file=plugins.files.a.py=rule.py", b"a = 1\n", "plugins.files.a.py: leave .py out"),
        (r"--set-file=plugins.files.a\.py=rule.py", b"a = 1\n", "plugins.files.a.py: leave .py out"),
        ("--set-file=plugins.files.a.b=rule.py", b"a = 1\n", 'the name "a.b" is not valid'),
        ("--set-file=plugins.files.a/b=rule.py", b"a = 1\n", 'the name "a/b" is not valid'),
        (f"--set-file=plugins.files.{'a' * 56}=rule.py", b"a = 1\n", "is not valid: use up to 55"),
        ("--set=plugins.files.a=my rules/rule.py", b"", '"my rules/rule.py" is a path, and not Python'),
        ("--set=plugins.files.a=./rule", b"", "write --set-file plugins.files.a=FILE.py"),
        ("--set=plugins.files.a=true", b"", "plugins.files.a: this is not Python source"),
        ("--set-file=plugins.files.a=rule.py", b"", "plugins.files.a: the file is empty"),
        ("--set-file=plugins.files.a=rule.py", "\r\n".encode("utf-8-sig"), "the file is empty"),
        ("--set-file=plugins.files.a=rule.py", 'a = "é"\n'.encode("latin-1"), "save it as UTF-8"),
        ("--set-file=plugins.files.a=rule.py", "a = 1\n".encode("utf-16"), "save it as UTF-8"),
        ("--set-file=plugins.files.a=rule.py", "a = 1\n".encode("utf-16-le"), "save it as UTF-8"),
        (
            "--set-file=plugins.files.a=rule.py",
            '\na = "\x85"\n'.encode(),
            r'line 2 has the character "\u0085"',
        ),
        ("--set-file=plugins.files.a=rule.py", b'\na = "<no value>"\n', "line 2 has the text <no value>"),
        (
            "--set=config.plugins.enabled[0].name=A,config.plugins.enabled[0].arguments.b=<no value>",
            b"",
            "config: it has the text <no value>",
        ),
        ("--set-file=plugins.files.a=rule.py", b"a=1\n" * 51_200, "they have 201 KiB, but only 200 KiB fit"),
    ],
    ids=lambda value: str(value)[-30:],
)
def test_a_file_that_cannot_be_shipped_is_refused_with_the_cause(
    helm: str, tmp_path: Path, option: str, content: bytes, error: str
) -> None:
    (tmp_path / "rule.py").write_bytes(content)
    done = subprocess.run(
        [helm, "template", CHART, SET_IMAGE, option],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 1
    assert error in done.stderr


def test_an_annotation_of_a_file_cannot_be_set_by_hand() -> None:
    values = {"plugins": {"files": {"a": SOURCE}}, "podAnnotations": {"kruntimes.io/file.a.py": ""}}
    with pytest.raises(ChartError, match=re.escape("podAnnotations: the chart sets kruntimes.io/file.a.py")):
        render(values)


@pytest.mark.xdist_group("cluster")
def test_files_as_people_save_them_reach_the_api_server_unchanged(
    helm: str, site: AdminKubectl, place: str, tmp_path: Path
) -> None:
    sources = {
        "windows": "\ufeff" + SOURCE.replace("\n", "\r\n"),
        "Scripts-2": 'if True:\n\ta = "é 日本 😀 \xa0 \u2028 \ufffd \x1b \x0c"  \n\n\n',
        "templates": 'a = "{{ .Release.Name }} $(HOME) \\n <&> %s \\x3cno value>"\n---\n# Source: a\n',
        "_" + "n" * 54: "KEPT=1",
        "large": f"# {'words and  spaces ' * 50}\n" * 220,
    }
    for name, source in sources.items():
        (tmp_path / name).write_bytes(source.encode())
    options = [f"--set-file=plugins.files.{name}={tmp_path / name}" for name in sources]
    where = [f"--kubeconfig={site.cluster.kubeconfig}", f"--namespace={place}"]
    subprocess.run([helm, "install", place, CHART, *where, *WITHOUT_GUARD, *options], check=True)
    # To remove a rule, the manual takes the other files from the values that Helm has stored.
    stored = subprocess.check_output([helm, "get", "values", place, *where, "--output=yaml"])
    subprocess.run([helm, "upgrade", place, CHART, *where, "--values=-"], input=stored, check=True)

    (deployment,) = json.loads(site.kubectl("get", "deployments", *where, "--output=json"))["items"]
    installed = Rendered(
        {"installed.yaml": json.dumps(deployment, ensure_ascii=False).replace("\u2028", r"\L")}
    )
    expected = {f"{name}.py": source for name, source in sources.items()}
    assert installed.files == {"config.yaml": DEFAULT_CONFIGURATION, **expected}


@pytest.mark.xdist_group("cluster")
def test_the_config_map_keeps_its_data_only_while_there_are_files(
    helm: str, site: AdminKubectl, place: str
) -> None:
    where = [f"--kubeconfig={site.cluster.kubeconfig}", f"--namespace={place}"]

    def after(command: str, *options: str | Path) -> list[str]:
        subprocess.run([helm, command, place, *options, *where], check=True)
        data = json.loads(site.kubectl("get", "configmaps", *where, "--output=json"))["items"][0]["data"]
        return [data["config.yaml"].split()[-1], *data.get("requirements.txt", "").split()]

    def upgrade(seconds: int, *options: str) -> list[str]:
        interval = f"--set=config.sweepIntervalSeconds={seconds}"
        return after("upgrade", CHART, "--install", *WITHOUT_GUARD, interval, *options)

    with_a_file = f"--set-file=plugins.files.a={ROOT / RULE}"
    assert upgrade(11, "--set=plugins.requirements=a==1") == ["11", "a==1"]
    assert upgrade(12, with_a_file) == upgrade(13, with_a_file) == ["11", "a==1"]
    assert upgrade(14, "--set=plugins.removedFiles={a}") == ["14"]
    assert after("rollback") == ["11", "a==1"]
    assert after("rollback") == ["14"]


@pytest.mark.xdist_group("cluster")
def test_a_dry_run_decides_by_a_file_that_imports_another(
    site: AdminKubectl, place: str, tmp_path: Path
) -> None:
    rule = SOURCE.replace("if pod.usage", "if CLOSED") + "\nfrom _shared import CLOSED\n"
    files = {"closed": rule, "_shared": "CLOSED = True"}
    values = {"dryRun": True, "namespaces": [place], "plugins": {"files": files}}
    rendered = render(values, release=place, namespace=place)
    site.apply(rendered.installed)
    site.have_namespace(place, restricted=False)
    with site.started(rendered, tmp_path) as scheduler, workload_in(site.cluster.client(), place) as work:
        scheduler.says("deciding")
        work.pod("py-0")
        work.run("r-0")
        rejection = 'filter_rejections_total{plugin="Closed",reason="PodBusy"} 1'
        scheduler.wait_until(lambda: rejection in scheduler.get("metrics", "/metrics")[1])
        work.delete("r-0")
        work.delete_pod("py-0")
