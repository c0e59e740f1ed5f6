"""Reads a call of kubectl or Helm as these programs do: its options, and the manifests that it names."""

import glob
import os
import re
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import yaml

from kruntimes_core.model.messages import InputError
from kruntimes_core.model.yaml_files import MANIFEST_BYTES, load_documents, read_file

_HELM_VARIABLES = {
    "HELM_KUBECONTEXT": "context",
    "HELM_KUBEAPISERVER": "server",
    "HELM_NAMESPACE": "namespace",
}
_HELM_NAMES = {"kube-context": "context", "kube-apiserver": "server", "kube-token": "token", "n": "namespace"}
_KUBECTL_NAMES = {"A": "all-namespaces", "R": "recursive", "f": "filename", "n": "namespace", "s": "server"}
_WITH_VALUE = ("kubeconfig", "context", "cluster", "server", "namespace", "filename", "token", "password")
"""The credentials are listed so that one which begins with a dash is not read as an option."""
_SHORT_OPTIONS = re.compile(r"-([ARi]*)(\w)=?(.*)", re.DOTALL)
"""Matches `-n`, `-n=team` or `-Rfpy.yaml`: any switches, the last letter, and that letter's value."""
_STANDARD_INPUT = re.compile(r"-|/dev/stdin|/dev/fd/\d+")
_MANIFEST_EXTENSIONS = (".json", ".yaml", ".yml")


class KubectlCall:
    """The options of a call of kubectl or Helm, under kubectl's long names and without the dashes."""

    def __init__(self, words: Sequence[str], environment: Mapping[str, str]) -> None:
        self.is_helm = os.path.basename(words[0]) == "helm"
        variables = _HELM_VARIABLES if self.is_helm else {}
        given = [(name, environment.get(variable, "")) for variable, name in variables.items()]
        given += _options(words[1:], _HELM_NAMES if self.is_helm else _KUBECTL_NAMES)
        self.options = {name: value for name, value in dict(given).items() if value}
        """The last value of each option counts, and an empty one counts as none."""
        self._filenames = [file for name, value in given if name == "filename" for file in value.split(",")]

    def has_switch(self, name: str) -> bool:
        """Return whether a boolean option is true."""
        return self.options.get(name, "").lower() in ("1", "t", "true")

    def manifest_namespaces(self) -> Iterator[tuple[str, str]]:
        """Yield each namespace that the manifests of `--filename` name, with its file."""
        # kubectl itself reports what cannot be read. The errors are of all kinds: PyYAML raises an
        # AttributeError for `!!timestamp x`, and a long pattern causes a RecursionError.
        files: list[str] = []
        for name in self._filenames:
            with suppress(Exception):
                files += _manifest_files(name, recursive=self.has_switch("recursive"))
        for file in files:
            with suppress(Exception):
                for document in _documents(file):
                    yield from ((namespace, file) for namespace in _namespaces(document))


def _options(arguments: Sequence[str], long_names: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the name and the value of each option. A switch without a value has the value `true`."""
    words = deque(arguments)
    while words:
        word = words.popleft()
        if word == "--":
            return  # the rest belongs to yet another program, as in `kubectl exec`
        if word.startswith("--"):
            name, equals, value = word[2:].partition("=")
            has_value = bool(equals)
        elif short := _SHORT_OPTIONS.fullmatch(word):
            switches, name, value = short.groups()
            yield from ((long_names.get(letter, letter), "true") for letter in switches)
            has_value = bool(value)
        else:
            continue
        # kubectl also accepts `--all_namespaces`.
        name = long_names.get(name, name).replace("_", "-")
        if has_value:
            yield name, value
        elif name not in _WITH_VALUE:
            yield name, "true"
        elif name == "filename" and words and words[0].startswith("-"):
            continue  # in `kubectl logs -f -n team`, `-f` is a switch
        else:
            yield name, words.popleft() if words else ""


def _manifest_files(name: str, *, recursive: bool) -> Iterator[str]:
    """Yield the files of a path or a pattern. A pipe is left out, because kubectl would find it empty."""
    if _STANDARD_INPUT.fullmatch(name):
        return
    paths = [name] if os.path.exists(name) else sorted(glob.glob(name, include_hidden=True))
    for path in paths:
        if os.path.isdir(path):
            entries = map(str, Path(path).glob("**/*" if recursive else "*"))
            files = sorted(entry for entry in entries if entry.endswith(_MANIFEST_EXTENSIONS))
        else:
            files = [path]
        yield from filter(os.path.isfile, files)


class _LenientLoader(yaml.SafeLoader):
    """Reads a boolean as text, because kubectl accepts `!!bool y` and PyYAML does not."""


_LenientLoader.add_constructor("tag:yaml.org,2002:bool", lambda _, node: node.value)


def _documents(file: str) -> Iterator[object]:
    """Yield the documents of a manifest. Some may come twice."""
    content = read_file(file, MANIFEST_BYTES)
    try:
        yield from (document for _, document in load_documents(content, file))
    except InputError:
        # Our own reader refuses a repeated key, but kubectl accepts it.
        yield from yaml.load_all(content, _LenientLoader)


def _namespaces(document: object) -> Iterator[str]:
    """Yield the namespace of an object, or those of the objects in a list."""
    items = document.get("items") if isinstance(document, dict) else None
    objects = items if isinstance(items, list) else [document]
    for item in objects:
        match item:
            case {"metadata": {"namespace": str(namespace)}} if namespace:
                yield namespace
