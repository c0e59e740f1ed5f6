"""What the tests of both benches share."""

from pathlib import Path

import pytest


@pytest.fixture
def in_a_folder_with_modules(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A process that imports from its working directory fails."""
    for name in ("queue", "kruntimes_core"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit('imported from the working directory')")
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PYTHONSAFEPATH", raising=False)
