"""Makes a site of pages that are written for a git host; mkdocs.yml refers to this file."""

import os
import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
DOCS = ROOT / "docs"

# Pages of the site whose files are outside `docs`, because people and tools look for them there.
OUTSIDE = {
    "changelog.md": ROOT / "CHANGELOG.md",
    "operate/chart.md": ROOT / "deploy/chart/README.md",
    "operate/security.md": ROOT / "SECURITY.md",
}


def on_files(files, config):
    """Add the pages from outside `docs`."""
    # Not at the top: the first test line reads OUTSIDE, and does not install MkDocs.
    from mkdocs.structure.files import File

    for name, source in OUTSIDE.items():
        files.append(File.generated(config, name, abs_src_path=str(source)))
    return files


def on_page_markdown(markdown, page, **_):
    """Adapt the links and tables of a page, before MkDocs renders it and checks its links."""
    on_site = {source: DOCS / name for name, source in OUTSIDE.items()}

    def moved(link):
        target = (Path(page.file.abs_src_path).parent / link[0]).resolve()
        return Path(
            os.path.relpath(on_site.get(target, target), (DOCS / page.file.src_uri).parent)
        ).as_posix()

    markdown = re.sub(r"(?<=\]\()[\w./-]+(?=[#)])", moved, markdown)
    return re.sub(r"^\|.*", _without_escapes_in_code, markdown, flags=re.MULTILINE)


def _without_escapes_in_code(row):
    # In a table, a git host needs `\|` even within code, where Python-Markdown would show the backslash.
    return re.sub(r"`[^`]*`", lambda code: code[0].replace(r"\|", "|"), row[0])
