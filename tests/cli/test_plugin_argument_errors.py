"""What `config validate` says of arguments that a supplied plugin's own validators refuse."""

import pytest

from kruntimes_core.cli.main import main


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ("limits: {a: {cpu: -1}}", "limits.a.cpu: -1 is negative: request 0 or more"),
        ("limits: {'a*': {runs: 2}}", "limits: 'a*' is no label value, so no Run has it"),
        ("weights: {team a: 2}", "weights: 'team a' is no label value, so no Run has this tenant"),
    ],
)
def test_an_argument_error_reports_the_invalid_value_once(tmp_path, capsys, arguments, said):
    path = tmp_path / "config.yaml"
    path.write_text(f"plugins: {{enabled: [{{name: FairShare, arguments: {{{arguments}}}}}]}}")
    assert main(["config", "validate", str(path)]) == 2
    assert capsys.readouterr().err.endswith(f".arguments.{said}\n")
