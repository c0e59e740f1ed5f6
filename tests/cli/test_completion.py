"""Real shells complete the command by its scripts, and kubectl gets the answers that it expects."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from kruntimes_core.cli.main import main
from programs import FISH, ZSH

PRESS_TAB = {
    "bash": "source <(kruntimes completion bash); COMP_WORDS=(kruntimes plan -o j) COMP_CWORD=3;"
    ' _kruntimes_completion kruntimes; echo "${COMPREPLY[@]}"',
    # compadd works only inside the line editor.
    "zsh": "autoload compinit; compinit -u -D; source <(kruntimes completion zsh);"
    " compadd() { echo ${(P)@[-1]} }; words=(kruntimes plan -o j) CURRENT=4; $_comps[kruntimes]",
    "fish": "kruntimes completion fish | source; complete -C 'kruntimes plan -o j'",
}


@pytest.mark.parametrize("shell", PRESS_TAB)
def test_a_shell_completes_the_value_of_an_option(shell: str, tmp_path: Path) -> None:
    program = shell if shell == "bash" else {"zsh": ZSH, "fish": FISH}[shell].need()
    environment = {"HOME": str(tmp_path), "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    assert subprocess.check_output([program, "-c", PRESS_TAB[shell]], env=environment, text=True) == "json\n"


def test_completion_offers_file_names_for_a_file_option(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("_KRUNTIMES_COMPLETE", "bash_complete")
    monkeypatch.setenv("COMP_WORDS", "kruntimes plan -f du")
    monkeypatch.setenv("COMP_CWORD", "3")
    assert (main([]), capsys.readouterr().out) == (0, "file,du\n")


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        ("pl", ["plan", "plugins", ":4"]),
        ("plugins li", ["list", ":4"]),
        ("scheduler --dry", ["--dry-run", ":4"]),
        ("plan -o y", ["yaml", ":4"]),
        ("plan -o=y", ["yaml", ":4"]),
        ("plan -f ", [":0"]),
        ("plan --plugin missing.py --now x --rec", ["--recursive", ":4"]),
    ],
)
def test_kubectl_gets_words_and_a_directive(
    typed: str, offered: list[str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(sys, "argv", ["/usr/bin/kubectl_complete-kruntimes"])
    assert main(typed.split(" ")) == 0
    assert [line.partition("\t")[0] for line in capsys.readouterr().out.splitlines()] == offered


@pytest.mark.parametrize(
    ("shell", "typed", "position", "offered"),
    [
        ("bash", "plan -o = j", "4", "plain,json\n"),
        ("bash", "bench -o = json eng", "5", "plain,engine\n"),
        ("zsh", "plan -o=j", "2", "plain\n-o=json\n_\n"),
        ("zsh", "plan -o j", "3", "plain\njson\n_\n"),
        ("fish", "plan --output=j", "--output=j", "plain,--output=json\n"),
    ],
)
def test_a_value_is_completed_after_an_equals_sign(
    shell: str,
    typed: str,
    position: str,
    offered: str,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setenv("_KRUNTIMES_COMPLETE", f"{shell}_complete")
    monkeypatch.setenv("COMP_WORDS", f"kruntimes {typed}")
    monkeypatch.setenv("COMP_CWORD", position)
    assert (main([]), capsys.readouterr().out) == (0, offered)
