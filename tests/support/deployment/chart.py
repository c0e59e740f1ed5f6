"""The real `helm` on our chart: what it renders, what it says of values, and its releases."""

import json
import re
import subprocess
from base64 import b64decode
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path, PurePosixPath
from typing import Any

import yaml

from kruntimes_core.model.yaml_files import load_documents
from programs import HELM, Program

Values = Mapping[str, Any]
Object = dict[str, Any]
Find = Callable[[str, str], Object]
"""Returns the object with a kind and a name."""

DEPLOY = Path(__file__).parents[3] / "deploy"
CHART = DEPLOY / "chart"
RELEASE = "kruntimes-scheduler"
NAMESPACE = "kruntimes-system"
HOST = f"{RELEASE}-host"
"""The name of the scheduler's Deployment, and of most other objects of that release."""
MOUNT = "/etc/kruntimes"
PLACEHOLDER, REGISTRY = "registry.example.com", "registry.internal"
"""The registry in the defaults and in the manual, which the chart refuses, and the one of the tests."""
IMAGE = {"repository": f"{REGISTRY}/kruntimes-scheduler"}
SET_IMAGE = f"--set=image.repository={IMAGE['repository']}"
_SOURCE = re.compile(r"^---\n# Source: .*/(.*)\n", re.MULTILINE)


class ChartError(Exception):
    """Helm cannot render the chart with these values: its own words."""


@dataclass(frozen=True, slots=True)
class Rendered:
    """What Helm makes of the chart: the text of each template by its name, without empty ones."""

    texts: Mapping[str, str]

    @property
    def objects(self) -> list[Object]:
        """The objects, in the order of the templates' names."""
        files = sorted(name for name in self.texts if name.endswith(".yaml"))
        return [one for name in files for one in objects_in(self.texts[name], name)]

    @property
    def installed(self) -> list[Object]:
        """The objects without what only `helm test` makes."""
        return [one for one in self.objects if not is_test(one)]

    def of(self, kind: str) -> list[Object]:
        """The objects of a kind."""
        return [one for one in self.objects if one["kind"] == kind]

    def one(self, kind: str) -> Object:
        """The only object of a kind."""
        (found,) = self.of(kind)
        return found

    def find(self, kind: str, name: str) -> Object:
        """The object with a kind and a name."""
        (found,) = (one for one in self.of(kind) if one["metadata"]["name"] == name)
        return found

    @property
    def files(self) -> Mapping[str, str]:
        """What the scheduler finds in /etc/kruntimes, by file name."""
        return mounted_files(self.pod, self.find)

    @property
    def pod(self) -> Object:
        """The Pod that the Deployment makes: metadata and spec."""
        template: Object = self.one("Deployment")["spec"]["template"]
        return template


def mounted_files(pod: Object, find: Find) -> dict[str, str]:
    """Return the files that the container of a Pod finds in /etc/kruntimes, by their paths below it."""
    volumes = {one["name"]: one for one in pod["spec"].get("volumes", [])}
    return {
        str(folder.relative_to(MOUNT) / name): text
        for mount in pod["spec"]["containers"][0].get("volumeMounts", [])
        if (folder := PurePosixPath(mount["mountPath"])).is_relative_to(MOUNT)
        for name, text in _files_in(volumes[mount["name"]], pod, find).items()
    }


def _files_in(volume: Object, pod: Object, find: Find) -> Mapping[str, str]:
    if "downwardAPI" in volume:
        annotations = pod["metadata"]["annotations"]
        fields = {f"metadata.annotations['{key}']": text for key, text in annotations.items()}
        return {one["path"]: fields[one["fieldRef"]["fieldPath"]] for one in volume["downwardAPI"]["items"]}
    if "secret" in volume:
        data = find("Secret", volume["secret"]["secretName"])["data"]
        return {one["path"]: b64decode(data[one["key"]]).decode() for one in volume["secret"]["items"]}
    return dict(find("ConfigMap", volume["configMap"]["name"])["data"])


def helm(*arguments: str | Path, values: str = "{}", program: Program = HELM) -> str:
    """What the real `helm` prints; values: JSON, for `--values=-`. Raises `ChartError`."""
    done = subprocess.run(
        [program.need(), *arguments], input=values, capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise ChartError(done.stdout + done.stderr)
    return done.stdout


def completed(values: Values) -> Values:
    """Add an image, and turn the guard off unless the values have the key `guard`.

    Most tests are about the scheduler's own objects. `{"guard": {}}` gives the chart's default.
    """
    return {"guard": {"enabled": False}, **values, "image": IMAGE | values.get("image", {})}


def render(
    values: Values | None = None,
    *,
    release: str = RELEASE,
    namespace: str = NAMESPACE,
    chart: Path = CHART,
    program: Program = HELM,
) -> Rendered:
    """What `helm template` gives for these values, once they are `completed`. Raises `ChartError`."""
    return _template(json.dumps(completed(values or {})), release, namespace, chart, program)


@cache
def _template(values: str, release: str, namespace: str, chart: Path, program: Program) -> Rendered:
    printed = helm(
        "template", release, chart, f"--namespace={namespace}", "--values=-", values=values, program=program
    )
    _, *parts = _SOURCE.split(printed)
    documents = defaultdict(list)
    for name, text in zip(parts[::2], parts[1::2], strict=True):
        documents[name].append(text.strip() + "\n")
    return Rendered({name: "---\n".join(texts) for name, texts in documents.items()})


def notes(values: Values) -> str:
    """What Helm prints after an installation. `helm template` leaves it out, so an object carries it."""
    carrier = 'kind: Notes\ntext: {{ include (print .Template.BasePath "/NOTES.txt") . | toJson }}'
    return str(render({**values, "extraObjects": [carrier]}).one("Notes")["text"])


def is_test(one: Object) -> bool:
    """Whether an object is made by `helm test`, not by an installation."""
    annotations: Mapping[str, str] = one["metadata"].get("annotations", {})
    return annotations.get("helm.sh/hook") == "test"


def objects_in(text: str, source: str) -> list[Object]:
    """The objects of a manifest. source: what errors call it, and a key that stands twice is one."""
    found = []
    for _, document in load_documents(text, source):
        assert isinstance(document, dict), source
        found.append(document)
    return found


def lint(values: Values) -> list[str]:
    """What `helm lint --strict` complains of; advice is left out."""
    given = json.dumps(completed({"guard": {}, **values}))
    printed = helm("lint", CHART, "--strict", f"--namespace={NAMESPACE}", "--values=-", values=given)
    return re.findall(r"^\[(?:WARNING|ERROR)\].*", printed, re.MULTILINE)


def value_sets() -> dict[str, Values]:
    """The defaults, and the values in the chart's folder `ci`, by name."""
    files = sorted((CHART / "ci").glob("*-values.yaml"))
    sets = {path.name.removesuffix("-values.yaml"): yaml.safe_load(path.read_text()) for path in files}
    return {"default": {}, **sets}


MANIFESTS = DEPLOY / "manifests"
HELM_TEST = "test.yaml"
"""The template of what `helm test` makes: no part of an installation."""
BY_HAND = frozenset({"namespace.yaml", "kustomization.yaml"})
"""What no chart makes: Helm makes the namespace itself."""

# True of a release alone.
_OF_HELM = re.compile(r"^ *(app\.kubernetes\.io/managed-by|helm\.sh/chart): .*\n", re.MULTILINE)
_NO_GUARD = """\
# These manifests have no guard, because they cannot contain its private key.
# A rollout of a Runtime therefore ends its Runs. Install the chart instead, or follow docs/operate/drain.md.
"""


def plain_manifests() -> dict[str, str]:
    """The text of each file by its name: the defaults without the guard, and without Helm's own labels."""
    texts = render().texts
    return {
        name: _NO_GUARD + _OF_HELM.sub("", text.strip() + "\n").replace(REGISTRY, PLACEHOLDER)
        for name, text in texts.items()
        if name.endswith(".yaml") and name != HELM_TEST
    }


ALERT_FILES = {"alerts.yaml": False, "alerts-with-guard.yaml": True}
"""The files in `deploy/monitoring`, and whether each is for a release with the guard."""


class _BlockDumper(yaml.SafeDumper):
    """Writes a text of several lines as a block, so that a long expression stays readable."""

    def represent_scalar(self, tag: str, value: Any, style: str | None = None) -> yaml.ScalarNode:
        return super().represent_scalar(tag, value, "|" if "\n" in value else style)


def alert_rules(*, guard: bool = False) -> str:
    """The alerts of a release with the default values, as a file for Prometheus' `rule_files`."""
    rule = render({"prometheusRule": {"enabled": True}, "guard": {"enabled": guard}}).one("PrometheusRule")
    head = (
        "# Written by `python -m deploy_files`: the chart's alerts, for a Prometheus without the operator.\n"
    )
    return head + yaml.dump(rule["spec"], Dumper=_BlockDumper, sort_keys=False, width=120)


class Release:
    """The release of a chart in one namespace. Nothing is waited for: no Pod runs on a test's cluster."""

    def __init__(self, kubeconfig: Path, namespace: str, name: str = RELEASE, chart: Path = CHART) -> None:
        self._chart = chart
        self._where = (name, f"--kubeconfig={kubeconfig}", f"--namespace={namespace}")

    def install(self, values: Values, *, create_namespace: bool = False) -> None:
        """`helm install`."""
        self._apply("install", completed(values), f"--create-namespace={create_namespace}")

    def upgrade(self, values: Values, *, reuse_values: bool = False) -> None:
        """`helm upgrade`."""
        given = values if reuse_values else completed(values)
        self._apply("upgrade", given, f"--reuse-values={reuse_values}")

    def uninstall(self) -> None:
        """`helm uninstall`."""
        helm("uninstall", *self._where)

    def _apply(self, command: str, values: Values, flag: str) -> None:
        helm(command, *self._where, self._chart, flag, "--values=-", values=json.dumps(values))
