"""The reference of the commands and of the plan document is what the code says."""

import json
import re
import signal
from typing import Any

import pytest

from kruntimes_core.cli.commands import Exit
from kruntimes_core.cli.main import main
from kruntimes_core.engine.decisions import Outcome
from kruntimes_core.framework.configuration import ActivationState
from tests.docs.pages import ROOT, first_column, page, rows

COMMAND = page("docs/reference/cli.md")
DOCUMENT = page("docs/reference/formats.md")


def test_exit_codes_are_those_of_the_command() -> None:
    assert first_column(COMMAND.section("Exit codes")) == [
        str(code) for code in (*map(int, Exit), 128 + signal.SIGTERM)
    ]


def test_states_of_plugins_are_those_that_are_shown() -> None:
    listed = [cell for cell in first_column(COMMAND.section("kruntimes plugins list")) if cell[0] != "-"]
    assert listed == [state.value for state in ActivationState]


def test_outcomes_are_those_of_the_record() -> None:
    assert ", ".join(f"`{outcome.value}`" for outcome in Outcome) in DOCUMENT.section("decision")


@pytest.fixture
def printed(capsys: pytest.CaptureFixture[str]) -> Any:
    main(["plan", "-f", str(ROOT / "docs/examples/first-plan.yaml"), "--explain", "-o", "json"])
    return json.loads(capsys.readouterr().out)


def keys(title: str) -> list[str]:
    return [
        key
        for cell in first_column(DOCUMENT.section(title).partition("\n###")[0])
        for key in cell.split(", ")
    ]


def code_words(text: str) -> set[str]:
    return set(re.findall(r"`(\w+)`", text))


def test_the_plan_document_has_these_keys(printed: Any) -> None:
    decision = printed["decisions"][0]
    candidate = decision["candidates"][0]
    assert keys("Plan") == list(printed)
    assert set(printed["plugins"][0]) <= code_words(DOCUMENT.section("Plan").partition("\n###")[0])
    assert keys("decision") == list(decision)
    assert keys("candidate") == list(candidate)
    assert set(next(iter(candidate["scores"].values()))) <= code_words(DOCUMENT.section("candidate"))


def test_the_documents_of_simulations_have_these_keys(capsys, tmp_path) -> None:
    trace, result = tmp_path / "t.csv", tmp_path / "r.json"
    trace.write_text("arrival,duration\n0,1\n")
    main(["simulate", "--trace", str(trace), "--pods-for", "waitSeconds.max<=1", "-o", "json"])
    result.write_text(capsys.readouterr().out)
    main(["compare", str(result), str(result), "-o", "json"])
    simulation, comparison = json.loads(result.read_text()), json.loads(capsys.readouterr().out)
    assert keys("Simulation") == list(simulation)
    assert keys("The Pods that a Runtime needs") == list(simulation["podsFor"][0])
    assert keys("Comparison") == list(comparison)
    assert keys("A compared figure") == list(comparison["figures"]["seconds"])


def test_the_plugins_document_has_these_keys(capsys: pytest.CaptureFixture[str]) -> None:
    main(["plugins", "list", "-o", "json"])
    assert keys("Plugins") == list(json.loads(capsys.readouterr().out)["plugins"][0])


def test_the_reasons_of_the_host_stand_in_its_code() -> None:
    source = "\n".join(path.read_text() for path in (ROOT / "kruntimes_core").rglob("*.py"))
    for reasons, outcome, _ in rows(DOCUMENT.section("Reasons of the host")):
        assert all(f'"{reason}"' in source for reason in reasons.split(", "))
        assert outcome in set(Outcome)
