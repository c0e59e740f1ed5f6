"""Writes the generated parts into the pages of the manual."""

import sys

from reference import DOCS, regenerated

for path in sorted(DOCS.rglob("*.md")):
    old = path.read_text()
    if (new := regenerated(old)) != old:
        path.write_text(new)
        sys.stdout.write(f"wrote {path.relative_to(DOCS.parent)}\n")
