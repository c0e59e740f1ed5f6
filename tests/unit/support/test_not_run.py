import not_run
import pytest


@pytest.mark.parametrize(("go", "binary", "lines"), [(None, None, 1), ("go", None, 0), (None, "etcd", 0)])
def test_without_go_and_binaries_tox_says_what_it_did_not_run(
    monkeypatch: pytest.MonkeyPatch, go: str | None, binary: str | None, lines: int
) -> None:
    monkeypatch.setattr(not_run, "find_go", lambda: go)
    monkeypatch.setattr(not_run, "locate", lambda _: binary)
    assert sum("real API server: install Go" in line for line in not_run.not_run()) == lines
