"""The pages are complete on a git host: their generated parts are there, and their links lead somewhere."""

import re

import pytest

from mkdocs_hook import OUTSIDE
from reference import regenerated
from tests.docs.pages import ROOT, Page, all_pages

DOCS = ROOT / "docs"
INDEX = DOCS / "index.md"
READMES = [Page(path) for path in (ROOT / "tests/README.md", *sorted(ROOT.glob("deploy/*/README.md")))]


def test_the_generated_parts_are_up_to_date(page: Page) -> None:
    if page.path.is_relative_to(DOCS) and regenerated(page.text) != page.text:
        pytest.fail(f"{page.name} is out of date: run `tox -e reference`", pytrace=False)


def test_generating_replaces_an_old_part_and_keeps_the_text_around_it() -> None:
    old = "# A\n\n<!-- generated: host-api -->\nstale\n<!-- end generated -->\n\nkept\n"
    assert re.fullmatch(r"# A\n\n<!--.*-->\n\nThis release has .*\n\n<!--.*-->\n\nkept\n", regenerated(old))
    with pytest.raises(ValueError, match="lacks"):
        regenerated(old.replace("<!-- end generated -->", "") + old)


@pytest.mark.parametrize("shown", [*all_pages(), *READMES], ids=lambda shown: shown.name)
def test_links_lead_somewhere(shown: Page) -> None:
    for link in shown.links:
        if link.startswith(("https://", "http://")):
            continue
        path, _, anchor = link.partition("#")
        target = (shown.path.parent / path).resolve() if path else shown.path
        assert target.exists(), link
        assert not anchor or anchor in Page(target).anchors, link


def test_a_page_has_nothing_that_a_git_host_shows_wrongly(page: Page) -> None:
    assert not re.findall(r"^ *(?::::|--8<--|!!!|===) .*", page.prose, re.MULTILINE)
    # A git host takes `<name>` for a tag, and leaves it out.
    assert not re.findall(r"<[a-zA-Z][^>:]*>", re.sub(r"`[^`]*`", "", page.prose))
    # It also ends a cell at every `|` without a backslash, even within code.
    for table in re.findall(r"(?:^\|.*\n)+", page.prose, re.MULTILINE):
        assert len({len(re.findall(r"(?<!\\)\|", row)) for row in table.splitlines()}) == 1, table


def test_the_index_and_the_menu_lead_to_every_page() -> None:
    """The examples are packages, and their pages are read beside their code."""
    pages = {path for path in DOCS.rglob("*.md") if path.relative_to(DOCS).parts[0] != "examples"}
    linked = {INDEX, *((DOCS / link.partition("#")[0]).resolve() for link in Page(INDEX).links)}
    assert sorted({*pages, *OUTSIDE.values()} - linked) == []
    menu = (ROOT / "mkdocs.yml").read_text()
    names = [*(path.relative_to(DOCS).as_posix() for path in pages), *OUTSIDE]
    assert sorted(name for name in names if f" {name}\n" not in menu) == []
