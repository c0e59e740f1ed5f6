"""What the documentation shows is what happens: each command is run, each quote is the file."""

import json
import re
from pathlib import Path

import pytest
import yaml

from kruntimes_core.framework.configuration import load_configuration
from tests.docs.pages import ROOT, Block, Page, all_pages, page
from tests.docs.shell import CTRL_C, Shell, alike, commands, installed, newcomer, writing

LANGUAGES = {"bash", "console", "dockerfile", "json", "python", "text", "toml", "yaml"}
TUTORIAL = "docs/getting-started.md"


def is_run(block: Block) -> bool:
    return block.language == "console" and block.role != "not run"


def steps(shown: Page) -> list[Block]:
    return [block for block in shown.blocks if is_run(block) or block.role.startswith("write")]


def follow(shell: Shell, blocks: list[Block]) -> None:
    """Do what a page says, from top to bottom in one shell, and compare what each command prints."""
    todo: list[tuple[str, str]] = []
    afterwards: list[tuple[str, str]] = []
    for block in blocks:
        if block.role.startswith("write"):
            todo.append((writing(block.target, block.text), ""))
        elif block.role == "keeps running":
            todo += [command.to_start for command in commands(block.text)]
            afterwards = [(CTRL_C, "")]
        else:
            todo += [*(command.to_run for command in commands(block.text)), *afterwards]
            afterwards = []
    printed = shell.run(line for line, _ in todo)
    for (line, shown), output in zip(todo, printed, strict=True):
        assert alike(shown, output), f"$ {line}{output}"


@pytest.mark.slow
@pytest.mark.parametrize(
    "shown",
    [shown for shown in all_pages() if any(map(is_run, shown.blocks)) and shown.name != TUTORIAL],
    ids=lambda shown: shown.name,
)
def test_commands_print_what_is_shown(shown: Page, tmp_path: Path) -> None:
    follow(installed(tmp_path), steps(shown))


# Nothing is prepared here: the reader's own commands make an environment and build the packages.
@pytest.mark.slow
def test_the_tutorial_works_without_a_prior_install_and_leaves_no_files(tmp_path: Path) -> None:
    shell = newcomer(tmp_path)
    before = everything(tmp_path)
    follow(shell, steps(page(TUTORIAL)))
    assert everything(tmp_path) == before


def everything(folder: Path) -> set[Path]:
    return {path for path in folder.rglob("*") if not path.is_relative_to(folder / ".library")}


def test_a_block_that_is_not_run_gives_a_reason_and_uses_an_external_tool(page: Page) -> None:
    for block in page.blocks:
        if block.role == "not run":
            assert block.target, block.text
            assert re.search(
                r"\b(pip (install|wheel)|kubectl|tox|git|docker|realcluster|soak|jq|sacct|go-scheduler)\b",
                block.text,
            )


def test_the_first_line_of_the_readme_ends_with_a_command_that_is_run() -> None:
    first = next(block for block in page("README.md").blocks if block.language in ("bash", "console"))
    last = first.text.rpartition("&& .venv/bin/")[2].strip()
    run = [
        command.line for block in page(TUTORIAL).blocks if is_run(block) for command in commands(block.text)
    ]
    # By itself it has no end; it is run with options that give it one.
    assert any(line.startswith(last) for line in run)


def test_the_readme_shows_the_entry_point_of_its_example() -> None:
    (shown,) = (block.text for block in page("README.md").blocks if block.language == "toml")
    assert shown in (ROOT / "docs/examples/one-at-a-time/pyproject.toml").read_text()


def test_blocks_are_of_a_language_that_is_checked(page: Page) -> None:
    assert {block.language for block in page.blocks} <= LANGUAGES
    assert {block.role for block in page.blocks} <= {
        *("", "file", "write", "write and run", "set in", "keeps running", "on a cluster", "not run")
    }


def test_commands_are_shown_with_a_prompt_where_they_are_run(page: Page) -> None:
    for block in page.blocks:
        if block.language == "console":
            assert block.text.startswith("$ ")
        if block.language == "bash":
            assert block.role in ("on a cluster", "not run")


def test_a_block_that_quotes_a_file_equals_the_file(page: Page) -> None:
    for block in page.blocks:
        if block.role == "file":
            assert block.text == (ROOT / block.target).read_text()


def test_python_blocks_run_without_errors(page: Page) -> None:
    namespace: dict[str, object] = {"__name__": "shown"}
    for block in page.blocks:
        if block.language == "python" and block.role in ("", "write and run"):
            code = compile(block.text, page.name, "exec")
            exec(code, namespace)  # noqa: S102 - it is our own documentation


def test_json_and_yaml_blocks_can_be_parsed(page: Page) -> None:
    for block in page.blocks:
        if block.language == "json":
            json.loads(block.text)
        elif block.language == "yaml" and "kruntimes.io/config" in block.text:
            load_configuration(block.text, page.name)
        elif block.language == "yaml":
            assert list(yaml.safe_load_all(block.text))
