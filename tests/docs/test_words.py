"""The written words of the manual are counted as `words.py` says."""

from tests.docs.words import manual, written_words


def test_everything_counts_but_the_generated_parts() -> None:
    generated = "<!-- generated: part -->\nnot these\n<!-- end generated -->"
    assert written_words(f"# Title\n\n{generated}\n\n| a cell |\n\n{generated}\n\n```text\nshown\n```\n") == 9


def test_the_manual_is_the_pages_in_docs_without_the_examples() -> None:
    names = {page.name for page in manual()}
    assert {"docs/index.md", "docs/reference/cli.md"} <= names
    assert not names & {"README.md", "docs/examples/zone-spread/README.md"}


def test_the_manual_stays_short() -> None:
    assert sum(written_words(page.text) for page in manual()) <= 42_000
