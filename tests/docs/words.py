"""`python -m tests.docs.words` prints the number of written words on each page of the manual.

The manual is the pages in `docs/`, without the examples. The written part of a page is what remains without
its generated parts. A word is whatever stands between white space, as for `wc -w`, so tables and blocks
count too.
"""

import re
import sys

from tests.docs.pages import Page, all_pages

_GENERATED = re.compile(r"<!-- generated: .*?<!-- end generated -->", re.DOTALL)


def manual() -> list[Page]:
    """The pages whose words count."""
    return [page for page in all_pages() if re.match(r"docs/(?!examples/)", page.name)]


def written_words(text: str) -> int:
    """Count the words of a page outside of its generated parts."""
    return len(_GENERATED.sub("", text).split())


if __name__ == "__main__":
    counts = {page.name: written_words(page.text) for page in manual()}
    for name, count in {**counts, "total": sum(counts.values())}.items():
        sys.stdout.write(f"{count:6}  {name}\n")
