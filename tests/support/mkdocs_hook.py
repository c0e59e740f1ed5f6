"""The MkDocs hook that fills in the generated parts of the manual; mkdocs.yml refers to this file."""

from reference import expanded


def on_page_markdown(markdown: str, **_: object) -> str:
    """Called by MkDocs for each page, before it renders the page and checks its links."""
    return expanded(markdown)
