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
        lacks_class = "" if self.entry_point.attr else " (with :CLASS if the hooks are in a class)"
        return (
            f'move it to [project.entry-points."{ENTRY_POINT_GROUP}"] as {self.name} ='
            f' "{self.entry_point.value}"{lacks_class}, and install the package again'
        )


def plugin_name(text: str) -> str:
    """Return the name of a file, class or entry point in UpperCamelCase, as a plugin's name must be."""
    name = "".join(word[0].upper() + word[1:] for word in re.findall("[A-Za-z0-9]+", text))
    return name if name[:1].isalpha() else f"Plugin{name}"


def ignored_plugins(installed: Iterable[Metadata]) -> Iterator[IgnoredPlugin]:
    """Yield the entry points in a wrong group, unless their distribution has them in the right one too."""
    seen = set()
    for metadata in installed:
        if (owner := canonicalize_name(metadata.name)) not in seen:
            seen.add(owner)
            yield from _ignored(metadata)


def _ignored(metadata: Metadata) -> list[IgnoredPlugin]:
    try:
        entry_points = list(metadata.distribution.entry_points)
        right = [one for one in entry_points if one.group == ENTRY_POINT_GROUP]
        return [
            IgnoredPlugin(plugin_name(one.name), f"{metadata.name} {metadata.version}", one)
            for one in entry_points
            if _SIMILAR_GROUP.fullmatch(one.group)
            and not any(one.module == other.module and one.attr in (None, other.attr) for other in right)
        ]
    except Exception:  # noqa: BLE001 - discovery reports unreadable entry points if they may be a plugin's
        return []
