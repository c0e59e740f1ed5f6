"""`plan --live` says when the cluster's scheduler decides otherwise."""

import pytest

from embedded.api import ResourceClient
from embedded.bodies import run_body
from kruntimes_core.cli.main import main
from tests.cli.workstation import here

__all__ = ["here"]
LICENCE = "waiting for a free licence"
FULL = 'waiting for available runtime pods for runtime "py"'
DIFFERS = "warning: the cluster's scheduler decides otherwise than this plan"


@pytest.fixture
def plan(here, capsys):
    """Plans a cluster with an idle Pod and the Run r, which has this message."""

    def planned(message, *arguments):
        here.runtime_pod()
        here.create("runs", "team-a", run_body("r"))
        ResourceClient(here.api, "runs").merge(
            "r", {"status": {"phase": "Pending", "message": message}}, "status"
        )
        code, printed = main(["plan", "--live", *arguments]), capsys.readouterr()
        return code, " ".join(printed.out.split()), printed.err

    return planned


def test_the_explanation_is_the_last_word_as_in_why(plan):
    code, shown, _ = plan(LICENCE, "--explain", "r")
    assert code == 1
    assert f"it is {LICENCE}. That is the scheduler's last word" in shown
    assert "would place it" not in shown


def test_the_table_comes_with_a_warning(plan):
    _, shown, notes = plan(LICENCE)
    assert "Scheduled py-0" in shown
    assert DIFFERS in notes
    assert f"the scheduler's last word on 1 Run of team-a/py: {LICENCE}" in notes


@pytest.mark.parametrize("arguments", [[""], [FULL, "--add-pod=like=py-0"]])
def test_no_warning_without_a_last_word_or_for_what_a_what_if_changes(plan, arguments):
    code, _, notes = plan(*arguments)
    assert (code, DIFFERS in notes) == (0, False)


def test_a_run_that_the_scheduler_blocks_takes_no_capacity_from_the_explained_one_as_in_why(
    here, plan, capsys
):
    for name in "abcdefgh":
        here.create("runs", "team-a", run_body(name))
        status = {"phase": "Pending", "message": LICENCE}
        ResourceClient(here.api, "runs").merge(name, {"status": status}, "status")
    code, shown, _ = plan("", "--explain", "r")
    assert code == main(["why", "r", "--live"]) == 0
    for answer in (shown, capsys.readouterr().out):
        assert "r is Pending, and a scheduler would place it on py-0" in answer
