"""Finds entry points that were meant for the scheduler, but are in a group that it does not read.

pluggy's convention is a group with the project's name. Loading such a plugin would change the placements of a
scheduler that has ignored it so far, so it only causes a warning.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from importlib.metadata import EntryPoint

from packaging.utils import canonicalize_name

from kruntimes_core.framework.plugin_registry.discovery import ENTRY_POINT_GROUP, Metadata

# Other groups that begin with `kruntimes` may be a plugin's own, for its extensions.
_SIMILAR_GROUP = re.compile(r"kruntimes([-_.]?(core|scheduler))?([-_.]?(plugins?|hooks?|11))?", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class IgnoredPlugin:
    """An entry point in the wrong group. `name` is in UpperCamelCase, and `owner` has the version too."""

    name: str
    owner: str
    entry_point: EntryPoint

    @property
    def problem(self) -> str:
        """Why the plugin is not loaded."""
        return (
            f"the entry point {self.entry_point.name} of {self.owner} is ignored, because it is in the group"
            f" {self.entry_point.group}"
        )

    @property
    def advice(self) -> str:
        """What the plugin's author has to change."""
        target = f'"{self.entry_point.value}"'
        if not is_reference(self.entry_point.value):
            target = '"MODULE:CLASS"'
        elif not self.entry_point.attr:
            target += " (with :CLASS if the hooks are in a class)"
        return (
            f'move it to [project.entry-points."{ENTRY_POINT_GROUP}"] as {self.name} = {target}, and install'
            " the package again"
        )

    def is_named(self, name: str) -> bool:
        """Return whether a user may mean this plugin by `name`: its own, its entry point's or its class's."""
        if name in (self.name, self.entry_point.name):
            return True
        return is_reference(self.entry_point.value) and name == self.entry_point.attr


def is_reference(text: str) -> bool:
    """Return whether an entry point can have this value. Otherwise its `module` and `attr` raise errors."""
    return "\n" not in text and EntryPoint.pattern.match(text.strip()) is not None


def plugin_name(text: str) -> str:
    """Return the name of a file, class or entry point in UpperCamelCase, as a plugin's name must be."""
    name = "".join(word[0].upper() + word[1:] for word in re.findall("[A-Za-z0-9]+", text))
    return name if name[:1].isalpha() else f"Plugin{name}"


def ignored_plugins(installed: Iterable[Metadata]) -> Iterator[IgnoredPlugin]:
    """Yield the entry points in a wrong group, unless their distribution has them in the right one too."""
    seen = set()
    for metadata in installed:
        owner = canonicalize_name(metadata.name)
        if owner not in seen:
            seen.add(owner)
            yield from _ignored(metadata)


def _ignored(metadata: Metadata) -> list[IgnoredPlugin]:
    """Return the entry points of one distribution that are only in a wrong group."""
    try:
        entry_points = list(metadata.distribution.entry_points)
        in_right_group = [
            entry_point for entry_point in entry_points if entry_point.group == ENTRY_POINT_GROUP
        ]
        return [
            IgnoredPlugin(plugin_name(entry_point.name), f"{metadata.name} {metadata.version}", entry_point)
            for entry_point in entry_points
            if _SIMILAR_GROUP.fullmatch(entry_point.group) and not _is_among(entry_point, in_right_group)
        ]
    except Exception:  # noqa: BLE001 - discovery reports unreadable entry points if they may be a plugin's
        return []


def _is_among(entry_point: EntryPoint, others: Iterable[EntryPoint]) -> bool:
    """Return whether one of the others refers to the same object, or to an object in the same module."""
    if not is_reference(entry_point.value):
        return False
    return any(
        entry_point.module == other.module and entry_point.attr in (None, other.attr) for other in others
    )
