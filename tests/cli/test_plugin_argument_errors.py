"""What `config validate` says of arguments that a supplied plugin's own validators refuse."""

import pytest

from kruntimes_core.cli.main import main

NO_TENANT = "is no label value, so no Run has this tenant"


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ("limits: {a: {cpu: -1}}", "limits.a.cpu: -1 is negative: request 0 or more"),
        ("limits: {'*': {runs: 2}}", f"limits: '*' {NO_TENANT}"),
        ("weights: {team a: 2}", f"weights: 'team a' {NO_TENANT}"),
    ],
)
def test_an_argument_error_reports_the_invalid_value_once(tmp_path, capsys, arguments, said):
    path = tmp_path / "config.yaml"
    path.write_text(f"plugins: {{enabled: [{{name: FairShare, arguments: {{{arguments}}}}}]}}")
    assert main(["config", "validate", str(path)]) == 2
    assert capsys.readouterr().err.endswith(f".arguments.{said}\n")
