"""A file is read as an API server would store it, and what a server refuses is named with its line."""

import json

import pytest

from kruntimes_core.cli.main import main
from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.messages import InputError
from kruntimes_core.planner.manifest_reader import Reader
from kruntimes_core.planner.sources import InputSource

DUMP = """\
apiVersion: kruntimes.io/dump/v1
kind: List
now: 2026-01-02T03:04:05Z
items:
- apiVersion: v1
  kind: Pod
  metadata:
    name: py-0
    labels:
      runtime: py
    annotations:
      kruntimes.io/capacity.runs: "4"
      owner:
  status:
    phase: Running
    conditions:
    - {type: Ready, status: "True"}
    - {type: kruntimes.io/RuntimedReady, status: 'True', lastProbeTime: 2026-01-02T03:04:00Z}
- apiVersion: kruntimes.io/v1alpha1
  kind: Run
  metadata: {name: a, labels: {team: }}
  spec:
    runtime: py
    cancelRequested: false
    resources: {requests: {cpu: , runs: 2}}
  status: {attempt: 2, assignedPod: }
- apiVersion: kruntimes.io/v1alpha1
  kind: PersistentWorkspace
  metadata: {name: w}
  status: {boundPod: py-0}
- {apiVersion: v1, kind: Pod, metadata: {name: foreign, labels: {size: 3}}}
configuration: {}
"""


def read(text):
    reader = Reader(Decoder())
    list(reader.read(InputSource("a.yaml", text.encode())))
    return reader.reading().world


def test_an_empty_label_or_annotation_is_empty_text_and_other_empty_fields_are_left_out():
    world = read(DUMP)
    (pod,), (run,) = world.pods, world.runs
    assert (pod.pod.unavailable, pod.pod.annotations["owner"]) == (None, "")
    assert (run.invalid, dict(run.run.labels), dict(run.run.request)) == (None, {"team": ""}, {"runs": 2})


def test_an_integer_field_accepts_a_whole_float():
    assert read(DUMP.replace("attempt: 2", "attempt: 2.0")).runs[0].run.attempt == 2


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("right", "wrong", "said"),
    [
        ('"4"', "4", "12: Pod default/py-0: metadata.annotations.kruntimes.io/capacity.runs: 4 is not text"),
        ("  runtime: py\n    annot", "  runtime: 3.12\n    annot", "10: Pod default/py-0: metadata.labels."),
        ("  runtime: py\n    annot", "- runtime: py\n    annot", "9: Pod default/py-0: metadata.labels: "),
        ('"True"', "True", "17: Pod default/py-0: status.conditions[0].status: "),
        ("T03:04:00Z", " 03:04", "18: Pod default/py-0: status.conditions[1].lastProbeTime: "),
        ("false", '"true"', "24: Run default/a: spec.cancelRequested: 'true' is not true or false"),
        ("attempt: 2", 'attempt: "2"', "26: Run default/a: status.attempt: '2' is not a whole number"),
        (
            "boundPod: py-0",
            "boundPod: 0",
            "30: PersistentWorkspace default/w: status.boundPod: 0 is not text",
        ),
    ],
)
def test_a_field_of_a_wrong_type_is_named_and_the_plan_goes_on(right, wrong, said, tmp_path, capsys):
    file = tmp_path / "a.yaml"
    file.write_text(DUMP.replace(right, wrong))
    assert main(["plan", "-f", str(file), "-o", "json"]) in (0, 1)
    printed = capsys.readouterr()
    assert f"warning: {file}:{said}" in printed.err
    assert printed.err.count("warning: ") == 1
    assert json.loads(printed.out)["decisions"]


@pytest.mark.parametrize(
    ("right", "wrong", "said"),
    [
        ("kind: Run", "kind: run", "20: there is no kind run: write Run"),
        ("2026-01-02T03:04:05Z", "today", "3: now is not a time"),
        (
            "dump/v1",
            "dump/v9",
            "1: apiVersion: this release reads kruntimes.io/dump/v1, not 'kruntimes.io/dump/v9'",
        ),
    ],
)
def test_a_wrong_kind_time_or_dump_version_is_refused_with_its_line(right, wrong, said):
    with pytest.raises(InputError) as caught:
        read(DUMP.replace(right, wrong))
    assert str(caught.value).startswith(f"a.yaml:{said}")
