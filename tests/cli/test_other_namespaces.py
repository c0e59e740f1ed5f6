"""A plan on live objects counts a limit in all served namespaces, and shows only the user's own."""

import json
from datetime import UTC, datetime

import pytest

from embedded.api import ResourceClient
from embedded.bodies import pod_body, run_body
from kruntimes_core.cli.cluster_access import ClusterAccess, PageError
from kruntimes_core.cli.main import main
from kruntimes_core.framework.configuration import effective_document, load_configuration, plugins_document
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.testing import pod_object
from tests.cli.workstation import here

__all__ = ["here"]
MATLAB = {"licence": "matlab"}
QUOTA = {"name": "Quota", "arguments": {"limits": {"licence": {"matlab": {"runs": 1}}}}}
FAIR_SHARE = {"name": "FairShare", "arguments": {"limits": {"ml": {"runs": 1}}}}
WARNING = "warning: this plan may differ from the scheduler: "
every_command = pytest.mark.parametrize(
    "line", ["plan --live", "plan --live --explain ours", "why ours --live", "queue --live"]
)


@pytest.fixture
def pages(monkeypatch):
    """The debug pages of a scheduler that has one seat, and serves all namespaces."""
    served = {"/plugins": plugins_document([])}
    enable(served, QUOTA)
    serve(served)

    def get(_, path, query=None):
        if path not in served:
            raise PageError(404, "no such page")
        return served[path]

    monkeypatch.setattr(ClusterAccess, "get", get)
    return served


def enable(pages, *plugins):
    configuration = load_configuration(json.dumps({"plugins": {"enabled": plugins}}), "c.yaml")
    pages["/configuration"] = effective_document(configuration, PluginRegistry())


def serve(pages, *namespaces):
    pages["/namespaces"] = {"apiVersion": "kruntimes.io/namespaces/v1", "namespaces": list(namespaces)}


def set_other_status(here, plural, name, status):
    client = ResourceClient(here.api, plural)
    client.place = "other"
    client.merge(name, {"status": status}, "status")


@pytest.fixture
def asked(here, pages, capsys):
    """Returns whether Quota blocks the Run `ours`, and the problem. An older Run elsewhere wants its seat."""
    here.runtime_pod()
    here.create("pods", "other", pod_body("secret-0"))
    status = pod_object(probed_at=datetime.now(UTC))["status"]
    set_other_status(here, "pods", "secret-0", status)
    for name in ("secret-first", "secret-second"):
        here.create("runs", "other", run_body(name, labels=MATLAB))
    here.create("runs", "team-a", run_body("ours", labels=MATLAB))

    def ask(line):
        main([*line.split(), "-o", "json"])
        out, notes = capsys.readouterr()
        document = json.loads(out)
        problem = document.get("basis", document).get("usageProblem")
        assert notes.startswith(f"{WARNING}{problem}\n") if problem else WARNING not in notes
        assert "-A" in line or "secret" not in out + notes
        return "LimitReached" in out, problem

    return ask


@every_command
@pytest.mark.parametrize("running", [False, True], ids=["pending", "running"])
def test_a_run_of_another_namespace_takes_the_seat(here, asked, line, running):
    if running:
        status = {"phase": "Running", "assignedPod": "secret-0"}
        set_other_status(here, "runs", "secret-first", status)
    assert asked(line) == (True, None)


def test_a_shard_counts_only_its_own_namespaces(here, pages, asked):
    here.allow("list", "runs pods", "team-a other")
    serve(pages, "team-a", "other")
    assert asked("plan --live") == (True, None)
    serve(pages, "team-a")
    assert asked("plan --live") == (False, None)


def test_a_plan_of_all_namespaces_says_that_a_shard_counts_fewer(pages, asked):
    assert asked("plan --live -A") == (True, None)
    serve(pages, "team-a")
    assert "does not serve" in asked("plan --live -A")[1]


@every_command
def test_namespaces_that_cannot_be_read_are_reported_first(here, asked, line):
    here.allow("list", "runs pods", "team-a")
    blocked, problem = asked(line)
    assert (blocked, "only team-a is counted: cannot list" in problem) == (False, True)


def test_unknown_namespaces_are_reported_first(pages, asked):
    del pages["/namespaces"]
    blocked, problem = asked("why ours --live")
    assert (blocked, problem.endswith("the whole cluster is counted")) == (True, True)


def test_other_namespaces_are_read_only_for_a_plugin_that_counts_them(here, pages, asked):
    here.allow("list", "runs pods", "team-a")
    enable(pages)
    assert asked("plan --live") == (False, None)
    (plugin := here.folder / "on_node.py").write_text(
        "from kruntimes_core import hookimpl\n@hookimpl\ndef filter(node): return None\n"
    )
    assert "only team-a is counted" in asked(f"plan --live --plugin={plugin}")[1]


def quota_of(capsys, line):
    assert main([*line.split(), "--live", "-o", "json"]) == 0
    out, notes = capsys.readouterr()
    (row,) = json.loads(out)["limits"]
    return (row["used"], row["waiting"], [run["name"] for run in row["claimants"]["runs"]]), notes


def test_quota_counts_other_namespaces_even_if_its_own_has_no_run(here, asked, capsys):
    set_other_status(here, "runs", "secret-first", {"phase": "Running", "assignedPod": "secret-0"})
    assert quota_of(capsys, "quota")[0] == (1, 2, ["ours"])
    assert quota_of(capsys, "quota -n empty")[0] == (1, 2, [])


def test_quota_does_not_count_what_only_its_plan_has_placed(asked, capsys):
    figures, notes = quota_of(capsys, "quota -A")
    assert figures[:2] == (0, 2)
    assert "leave out 1 Pending Run" in notes


def test_quota_and_why_read_the_limit_from_a_message_if_they_cannot_count(here, asked, capsys):
    message = (
        "waiting for other runs under its quota to end: the quota is used up"
        " (limit 1 of runs for licence=matlab)"
    )
    status = {"status": {"phase": "Pending", "message": message}}
    ResourceClient(here.api, "runs").merge("ours", status, "status")
    here.allow("list", "runs pods", "team-a")
    figures, notes = quota_of(capsys, "quota licence=matlab")
    assert figures[1:] == (1, ["ours"])
    assert notes.startswith(WARNING)
    main(["why", "ours", "--live", "-o", "json"])
    answer = json.loads(capsys.readouterr().out)
    assert (answer["reason"], answer["message"]) == ("LimitReached", message)


@pytest.mark.parametrize(
    ("plugin", "selection", "has_hint"),
    [
        (FAIR_SHARE, "-n typo", True),
        (FAIR_SHARE, "-n team-a", False),
        (FAIR_SHARE, "-A", False),
        (QUOTA, "-n typo", False),
    ],
)
def test_quota_says_if_the_limits_of_its_namespace_are_unused(
    here, pages, capsys, plugin, selection, has_hint
):
    enable(pages, plugin)
    here.runtime_pod()
    here.create("runs", "team-a", run_body("ours", labels={"tenant": "ml"}))
    status = {"phase": "Running", "assignedPod": "py-0"}
    ResourceClient(here.api, "runs").merge("ours", {"status": status}, "status")
    assert main(["quota", "--live", *selection.split()]) == 0
    out = capsys.readouterr().out
    assert out.endswith("no limit of the namespace typo is in use: -A shows all\n") == has_hint
    assert ("no limit" in out) == has_hint
