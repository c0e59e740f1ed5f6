"""The version is written in one place, and `python -m deploy_files` copies it to all others."""

import re

from deploy_files import version


def test_every_copy_of_the_version_is_current():
    assert list(version.changes(version.current())) == [], "write the generated files of deploy/ again"


def test_a_new_version_leaves_no_copy_of_the_former_one():
    former, changes = version.current(), version.changes("99.0.0")
    # The chart's README and the manifests are rendered from Chart.yaml. A page may name a past release.
    rendered = (version.ROOT / "deploy/chart/README.md", *version.ROOT.glob("deploy/manifests/*"))
    patterns = ("pyproject.toml", "README.md", "docs/**/*.md", "deploy/Dockerfile", "deploy/*/**/*.*")
    paths = {path for pattern in patterns for path in version.ROOT.glob(pattern)} - set(rendered)
    left = re.compile(rf"(?<![Bb]efore )(?<![Ss]ince )(?<![\d.]){re.escape(former)}")
    texts = {path: changes.get(path) or path.read_text() for path in paths if path.suffix != ".pyc"}
    assert [path.name for path, text in texts.items() if left.search(text)] == [], (
        f"write 'before {former}' or 'since {former}', or add this copy to deployment/version.py"
    )
