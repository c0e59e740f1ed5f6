"""The manual's comparison of two releases reports a changed decision, and nothing else."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from kruntimes_core.cli.main import main
from tests.docs.pages import ROOT, page


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("key", "differs"), [("message", False), ("laterKey", False), ("pod", True), ("outcome", True)]
)
def test_the_comparison_ignores_versions_and_wording(
    key: str, differs: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (script,) = (one.text for one in page("docs/operate/upgrade.md").blocks if one.target == "decisions.py")

    def decisions(document: dict[str, object]) -> str:
        (tmp_path / "plan.json").write_text(json.dumps(document))
        return subprocess.check_output([sys.executable, "-Ic", script, tmp_path / "plan.json"], text=True)

    dump = ROOT / "docs/examples/cluster-dump.yaml"
    main(["plan", "-f", str(dump), "-o", "json"])
    document = json.loads(capsys.readouterr().out)
    before = decisions(document)
    document["plugins"][0]["version"] = "9.0.0"
    document["decisions"][0][key] = "changed"
    assert (decisions(document) != before) is differs
