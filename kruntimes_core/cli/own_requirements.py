"""Explains a failure by a library that the installation of a plugin has replaced or removed.

The plugin registry warns of the same libraries, but it cannot be imported without several of them. This
module therefore works with the standard library alone. It is imported only after a failure, so that it adds
nothing to a healthy start.
"""

from __future__ import annotations

import shlex
from collections import deque
from importlib.metadata import requires, version

from kruntimes_core import __version__

_CORE = "kruntimes-core"
_PACKAGING = "packaging"


def with_unmet_requirements(error_line: str) -> str | None:
    """Put the missing or replaced libraries before an error, or return None if there are none.

    The error stays in the line, because these libraries may be harmless.
    """
    unmet = unmet_requirements()
    if unmet is None:
        return None
    return f"{unmet}; that may be the cause of this error: {error_line}"


def unmet_requirements() -> str | None:
    """Return one line with the libraries that are missing or have a wrong version, and what to install.

    Returns None if there are no such libraries.
    """
    unmet = _find_unmet()
    if not unmet:
        return None
    needs = ", and it needs ".join(_problem(name, wanted) for name, wanted in unmet.items())
    libraries = shlex.join(unmet.values())
    them = "it" if len(unmet) == 1 else "them"
    advice = f"install {libraries} where the scheduler is installed, and use only plugins that accept {them}"
    return f"{_CORE} {__version__} needs {needs}: {advice}"


def _declared_requirements(distribution: str) -> list[str]:
    """Return the requirements in a distribution's metadata, or an empty list if it cannot be read."""
    try:
        return requires(distribution) or []
    except (ImportError, OSError, ValueError):  # the command runs from a checkout, or the metadata is broken
        return []


def _find_unmet() -> dict[str, str]:
    """Return the requirements that apply to this machine and are not met, by the library's name.

    Those of our libraries count too: pydantic, for example, fails beside an old typing-extensions.
    """
    lines = deque(_declared_requirements(_CORE))
    try:
        from packaging.requirements import Requirement
        from packaging.utils import canonicalize_name
        from packaging.version import Version
    except ImportError:
        # No version can be compared without this library, so it has to be repaired first.
        wanted = next((line for line in lines if line.startswith(_PACKAGING)), None)
        return {} if wanted is None else {_PACKAGING: wanted}
    unmet: dict[str, Requirement] = {}
    visited = set()
    while lines:
        try:
            requirement = Requirement(lines.popleft())
            if requirement.marker is not None and not requirement.marker.evaluate({"extra": ""}):
                continue
            used = _installed_version(requirement.name)
            is_met = used is not None and requirement.specifier.contains(Version(used), prereleases=True)
        except ValueError:  # a version or a range that cannot be read is not blamed
            continue
        name = canonicalize_name(requirement.name)
        if not is_met:
            # Several libraries may need this one. The first range is ours, if we have one.
            unmet.setdefault(name, requirement)
        elif name not in visited:
            visited.add(name)
            lines.extend(_declared_requirements(name))
    return {needed.name: f"{needed.name}{needed.specifier}" for needed in unmet.values()}


def _problem(name: str, wanted: str) -> str:
    used = _installed_version(name)
    return f"{wanted}, which is not installed" if used is None else f"{wanted}, but {name} {used} is used"


def _installed_version(name: str) -> str | None:
    """Return the installed version of a library, or None if it has no metadata that can be read."""
    try:
        return version(name)
    except (ImportError, KeyError, OSError, ValueError):
        return None
