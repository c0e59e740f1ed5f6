"""Finds the unmet requirements of the scheduler, of a plugin, and of the packages that a plugin requires.

A library may import a dependency only when it needs it, so a plugin can load, and then fail in a hook. If
the plugin catches that error, nothing else would show that it does not work.
"""

from __future__ import annotations

import re
import shlex
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from importlib.metadata import Distribution, EntryPoint, distributions
from typing import TYPE_CHECKING, NamedTuple

from packaging.utils import canonicalize_name
from packaging.version import InvalidVersion, Version

from kruntimes_core import __version__
from kruntimes_core.framework.plugin_registry.bundled import bundled_versions
from kruntimes_core.framework.plugin_registry.discovery import Metadata, in_order
from kruntimes_core.framework.plugin_registry.errors import Omission

if TYPE_CHECKING:
    from packaging.requirements import Requirement

_CORE = "kruntimes-core"
_NAME = re.compile(r"[\w.-]*")
_NO_EXTRA = ""


class _Need(NamedTuple):
    """A requirement, the distributions that lead to it, and the installed distribution of that name."""

    requirement: Requirement
    through: tuple[str, ...]
    found: Metadata | None

    @property
    def name(self) -> str:
        return canonicalize_name(self.requirement.name)


class Requirements:
    """Compares requirements with the distributions on an import path."""

    def __init__(self, path: Sequence[str]) -> None:
        self._path = list(path)

    def unmet(self, entry_point: EntryPoint, owner: str) -> Iterator[Omission]:
        """Yield an omission for each package that the plugin of the distribution `owner` lacks.

        The versions of the scheduler's own dependencies are compared too. What those require in turn is not
        read, because the scheduler could not run without it.
        """
        if entry_point.dist is None or not _lines(entry_point.dist):
            return
        core_dependencies = {
            _name(line) for core in self._find(_CORE) for line in _lines(core.distribution) if ";" not in line
        }
        needs = list(
            self._walk(entry_point.dist, owner, entry_point.extras, complete={_CORE, *core_dependencies})
        )
        with_url = {need.name: need.through[-1] for need in needs if need.requirement.url}
        reported = set()
        for need in needs:
            if need.name in reported:
                continue
            omission = self._check_need(need, with_url.get(need.name))
            if omission:
                reported.add(need.name)
                yield omission

    def unmet_by_core(self) -> Iterator[Omission]:
        """Yield an omission for each direct requirement of the scheduler that is not met.

        The indirect ones are not read, because that would take several times as long at every start.
        """
        for core in self._find(_CORE):
            for requirement in _required(core.distribution, _NO_EXTRA):
                found = next(iter(self._find(requirement.name)), None)
                need = _Need(requirement, (f"{_CORE} {core.version}",), found)
                omission = self._check_need(need, of_core=True)
                if omission:
                    yield omission

    def _find(self, name: str) -> list[Metadata]:
        """Return a list of the one distribution of this name that Python imports from, or an empty list."""
        return list(in_order(distributions(name=name, path=self._path)))[:1]

    def _walk(
        self, root: Distribution, owner: str, extras: Iterable[str] = (), complete: Iterable[str] = ()
    ) -> Iterator[_Need]:
        """Yield what `root` requires, the nearest first. Of those in `complete`, read only their extras."""
        seen = {(name, _NO_EXTRA) for name in complete}
        waiting: deque[tuple[Distribution, tuple[str, ...], str]]
        waiting = deque((root, (owner,), extra) for extra in (_NO_EXTRA, *extras))
        while waiting:
            distribution, through, extra = waiting.popleft()
            for requirement in _required(distribution, extra):
                found = next(iter(self._find(requirement.name)), None)
                yield _Need(requirement, through, found)
                for wanted in (_NO_EXTRA, *sorted(requirement.extras)):
                    key = (canonicalize_name(requirement.name), wanted)
                    if found is not None and key not in seen:
                        seen.add(key)
                        waiting.append(
                            (found.distribution, (*through, f"{found.name} {found.version}"), wanted)
                        )

    def _check_need(
        self, need: _Need, url_in: str | None = None, *, of_core: bool = False
    ) -> Omission | None:
        """Return what is wrong and what to do, or None if the requirement is met.

        `url_in` is the distribution that requires this package by a URL, if any does. `of_core` is true if
        the requirement is the scheduler's own, and false if it is a plugin's.
        """
        requirement, through, found = need
        name = need.name
        extras = f"[{','.join(sorted(requirement.extras))}]" if requirement.extras else ""
        # A URL is left out, because it may contain a password.
        wanted = f"{requirement.name}{extras}{requirement.specifier}"
        needs = f"{through[0]} needs {', which needs '.join((*through[1:], wanted))}"
        install = f"install {shlex.quote(wanted)} where the plugin is installed"
        if of_core:
            install = f"install {shlex.quote(wanted)} where the scheduler is installed"
            install += ", and use only plugins that accept it"
        elif url_in is not None:
            install = f"install it from the URL in the dependencies of {url_in}"
            install += ", because somebody else may own its name on an index"
        if found is not None and found.problem is not None:
            return Omission(f"{needs}, which cannot be checked", found.problem)
        version = _included().get(name) if found is None else found.version
        if version is None:
            # Somebody else may own this name on a public index.
            remove = f"remove it from the dependencies of {through[-1]}, because the scheduler is {_CORE}"
            return Omission(f"{needs}, which is not installed", remove if name == "kruntimes" else install)
        if _accepts(requirement, version):
            return None
        other = f"install a version of {through[-1].partition(' ')[0]} that accepts {version}"
        if of_core:
            advice = install
        elif name in _included() or name in self._used_by_core():
            advice = f"{other}, because the scheduler itself uses {requirement.name}"
        else:
            advice = f"{install}, or {other}"
        return Omission(f"{needs}, but {requirement.name} {version} is used", advice)

    def _used_by_core(self) -> set[str]:
        """Return all packages that the scheduler requires. This is slow, so it is only for a conflict."""
        needs = (need for core in self._find(_CORE) for need in self._walk(core.distribution, _CORE))
        return {need.name for need in needs}


@cache
def unmet_by_scheduler(path: tuple[str, ...]) -> tuple[Omission, ...]:
    """Return what the scheduler itself lacks. It is read once, because Python keeps what it has imported."""
    return tuple(Requirements(path).unmet_by_core())


def _included() -> dict[str, str]:
    """Return the versions of the scheduler and of its bundled distributions, which are not on the path."""
    return {**bundled_versions(), _CORE: __version__}


def _lines(distribution: Distribution) -> list[str]:
    """Return a distribution's requirements as unparsed lines, or no lines if they cannot be read."""
    try:
        return [str(line) for line in distribution.requires or ()]
    except Exception:  # noqa: BLE001 - broken metadata can raise anything, and `Metadata.problem` reports it
        return []


def _name(line: str) -> str:
    """Return the normalized name of the package that a line of requirements asks for."""
    name = _NAME.match(line.strip())
    return canonicalize_name(name[0] if name else "")


def _required(distribution: Distribution, extra: str) -> Iterator[Requirement]:
    """Yield what a distribution requires on this machine, or what the given extra adds to that."""
    # Imported late, so that a command that builds no plugins starts without it.
    from packaging.requirements import Requirement

    for line in _lines(distribution):
        # Old packages have ranges that are not valid today, such as `pytz>dev`. Their names still count.
        wanted, semicolon, marker = line.partition(";")
        url = " @ invalid:url " if "@" in wanted else ""
        for text in (line, f"{_name(line)}{url}{semicolon}{marker}"):
            with suppress(ValueError, KeyError):  # also for a marker that cannot be evaluated
                requirement = Requirement(text)
                if _applies(requirement, extra) and not (extra and _applies(requirement, _NO_EXTRA)):
                    yield requirement
                break


def _applies(requirement: Requirement, extra: str) -> bool:
    return requirement.marker is None or requirement.marker.evaluate({"extra": extra})


def _accepts(requirement: Requirement, version: str) -> bool:
    """Return whether a version is in the required range, or True if it cannot be compared."""
    try:
        return requirement.specifier.contains(Version(version), prereleases=True)
    except InvalidVersion:
        return True
