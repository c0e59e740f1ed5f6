"""What the input of a plan or simulation has for the watches of plugins: objects, and values of state dumps.

The plugins are loaded after the input is read. So the files are read a second time, if a plugin has a watch.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, NamedTuple

from kruntimes_core.engine import events
from kruntimes_core.engine.dump_format import DumpDocument
from kruntimes_core.engine.watches import FORBIDDEN, NOT_LISTED
from kruntimes_core.framework.profile import Profiles
from kruntimes_core.lab.offline_plan.as_stored import DEFINITION, has_namespaces, store_watched
from kruntimes_core.lab.offline_plan.field_lines import Place, name_place, name_places
from kruntimes_core.lab.offline_plan.manifests import Manifest, as_dump, manifests_in
from kruntimes_core.lab.offline_plan.sources import InputSource
from kruntimes_core.model.fields import Object, members, text
from kruntimes_core.model.kept_values import KeepFailure, frozen_value
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.watch import (
    CORE_WITHOUT_NAMESPACE,
    Watch,
    declaration_of,
    object_key,
    selects,
    source_of,
    wrong_version,
)
from kruntimes_core.model.yaml_files import load_documents


class DeclaredWatch(NamedTuple):
    """One watch of one plugin in one profile."""

    profile: str
    plugin: str
    name: str
    watch: Watch


def declared_watches(profiles: Profiles) -> list[DeclaredWatch]:
    """List the watches of all active plugins."""
    return [
        DeclaredWatch(profile.name, plugin.name, name, watch)
        for profile in profiles.all
        for plugin in profile.plugins
        for name, watch in plugin.watches.items()
    ]


class _Dumped(NamedTuple):
    """An entry of a state dump's `watches`."""

    profile: str
    identity: tuple[object, ...]
    """The plugin, the name of its watch, and the source."""
    missing: str
    values: Mapping[str, Any]
    configuration: Mapping[str, Any]
    """The configuration of the scheduler that wrote the dump."""


@dataclass(frozen=True, eq=False)
class WatchedInput:
    """The objects and dumped values that the input has for the watches of plugins.

    Each method may raise `InputError` with file and line, but only about what some watch needs.
    """

    sources: tuple[InputSource, ...] = ()
    namespace: str = "default"
    """The namespace of the namespaced objects that specify none."""
    listed: tuple[events.WatchEvent, ...] = ()
    """The objects that a cluster returned, which are used instead of files."""
    follows_dump: bool = True
    """Whether what a dump's scheduler lacked is missing here too; else there are no such objects."""
    simulated_pods: Mapping[str, str] = field(default_factory=dict)
    """The UIDs of the Runtime Pods that a simulation took from these files, by key."""
    left_out_runs: Sequence[str] = ()
    """The keys of the Runs that came with those Pods. A simulation begins without them."""
    _selected: dict[object, list[Manifest]] = field(default_factory=dict, init=False, repr=False)

    def events(self, profiles: Profiles) -> list[events.WatchEvent]:
        """Return the events that fill the watches of these profiles. An object replaces a dumped value."""
        lacking: list[events.WatchEvent] = []
        given: list[events.WatchEvent] = []
        changed: dict[object, events.WatchEvent] = {}
        for one in declared_watches(profiles):
            source = source_of(one.watch)
            dumped = self._dumped(one)
            objects = self._objects(one.watch)
            if dumped is None or not dumped.missing or objects or not self.follows_dump:
                values = dumped.values if dumped is not None else {}
                given.append(events.ValuesGiven(one.profile, one.plugin, one.name, values))
            elif dumped.missing != NOT_LISTED:
                lacking.append(events.ObjectsUnavailable(source, forbidden=dumped.missing == FORBIDDEN))
            for manifest in objects:
                key = object_key(manifest.content)
                changed[source, key] = events.ObjectChanged(source, key, _copy(manifest.content))
        return [*lacking, *given, *changed.values(), *self.listed]

    def lacking(self, profiles: Profiles) -> list[DeclaredWatch]:
        """Return the watches for which the files have nothing."""
        return [
            one
            for one in declared_watches(profiles)
            if not self._objects(one.watch)
            and ((dumped := self._dumped(one)) is None or (dumped.missing and not self.follows_dump))
        ]

    def absent(self, profiles: Profiles, supplied: Callable[[Watch], bool] = lambda _: False) -> list[str]:
        """Return a note for each watch for which the files have nothing.

        supplied: tells whether the command itself has objects for a watch, which then needs no note.
        """
        lines = []
        for one in self.lacking(profiles):
            if not supplied(watch := one.watch):
                what = source_of(watch).title + (f" with {watch.selector}" if watch.selector else "")
                lines.append(
                    f"the input has no {what}, which the plugin {one.plugin} watches: if the cluster has"
                    f" some, add {_listing(watch)}"
                )
        return list(dict.fromkeys(lines))

    def guessed_keys(self, profiles: Profiles) -> list[str]:
        """Return a note for each custom resource whose objects get no namespace, but may need one."""
        lines = [
            f"no {found[0].kind} of the input names a namespace, so plugins find each by its name alone:"
            f" add a namespace, or the CustomResourceDefinition {one.watch.resource}"
            for one in declared_watches(profiles)
            if (found := self._objects(one.watch))
            and "namespace" not in found[0].content["metadata"]
            and has_namespaces(found[0].content, self._definitions) is None
        ]
        return list(dict.fromkeys(lines))

    def doubtful(self, profiles: Profiles, configuration: Callable[[], Mapping[str, Any]]) -> list[str]:
        """Return warnings about watches that may get wrong or incomplete values.

        A watch gets one if its version seems wrong, or if it uses values that the dump's plugin kept with
        other arguments.

        configuration: returns the effective configuration of `profiles` as a document.
        """
        lines = []
        for one in declared_watches(profiles):
            if (problem := self._wrong_version(one.watch)) is not None:
                lines.append(f"warning: {problem}: check the version in the watch of the plugin {one.plugin}")
            dumped = self._dumped(one)
            if dumped and dumped.values and dumped.configuration and not self._objects(one.watch):
                theirs = _arguments(dumped.configuration, dumped.profile, one.plugin)
                if theirs != _arguments(configuration(), one.profile, one.plugin):
                    what = source_of(one.watch).title
                    lines.append(
                        f"warning: the dump has what the plugin {one.plugin} kept of {what}"
                        f" with other arguments, which may be too little: add {_listing(one.watch)}"
                    )
        return list(dict.fromkeys(lines))

    def used(self, profiles: Profiles) -> Counter[str]:
        """Count, by kind, the objects that only watches read."""
        found = {
            id(manifest.place): manifest.other  # a file that is given twice has equal locations
            for one in declared_watches(profiles)
            for manifest in self._objects(one.watch)
        }
        return Counter(kind for kind in found.values() if kind is not None)

    @property
    def has_nodes(self) -> bool:
        """Whether a plugin could tell Pods apart by their Nodes."""
        manifests, dumped = self._read
        return any(one.kind == "Node" for one in manifests) or any("nodes" in one.identity for one in dumped)

    def _wrong_version(self, watch: Watch) -> str | None:
        """Describe how a CRD or the input's objects contradict a watch's version, or return None."""
        version = source_of(watch).version
        read = [one.content for one in self._read[0]]
        if not version:
            return None
        if (problem := wrong_version(watch, read)) is not None:
            return problem
        given = {text(one.content["apiVersion"]).rpartition("/")[2] for one in self._objects(watch)}
        if others := ", ".join(sorted(given - {version})):
            return f"the input has {watch.resource} in version {others}, which are not converted to {version}"
        return None

    def _dumped(self, one: DeclaredWatch) -> _Dumped | None:
        """Find the dump's entry for a watch, or return None.

        The entry of the same profile is preferred. Any other will do, because the plan may have other
        profiles than the scheduler.
        """
        identity = (one.plugin, one.name, *declaration_of(one.watch).values())
        same = [kept for kept in self._read[1] if kept.identity == identity]
        return min(same, key=lambda kept: kept.profile != one.profile, default=None)

    def _objects(self, watch: Watch) -> list[Manifest]:
        if (asked := (source_of(watch), watch.kind)) not in self._selected:
            self._selected[asked] = self._select(watch)
        return self._selected[asked]

    def _select(self, watch: Watch) -> list[Manifest]:
        """Return copies of the objects that a watch selects, as an API server would store them."""
        any_of_kind = replace(watch, namespace=None, selector="")
        of_kind = [one for one in self._read[0] if selects(any_of_kind, one.content)]
        # Without its definition, only these signs tell that a custom resource has namespaces.
        named = watch.namespace or any(
            members(one.content.get("metadata")).get("namespace") for one in of_kind
        )
        stored = [replace(one, content=_copy(one.content)) for one in of_kind]
        for one in stored:
            known = has_namespaces(one.content, self._definitions)
            store_watched(one, self.namespace, namespaced=bool(named) if known is None else known)
        found = [one for one in stored if selects(watch, one.content)]
        _check_repeats(found)
        return found

    @cached_property
    def _definitions(self) -> list[Object]:
        return [one.content for one in self._read[0] if one.kind == DEFINITION]

    @cached_property
    def _read(self) -> tuple[list[Manifest], list[_Dumped]]:
        """The objects that a watch may select, and the watches of all dumps."""
        manifests: list[Manifest] = []
        dumped: list[_Dumped] = []
        for source in self.sources:
            for number, (line, content) in enumerate(load_documents(source.content, source.name)):
                place = Place(source, number, line)
                if dump := as_dump(content):
                    dumped += _dumped_watches(dump, place.at("watches"))
                if content is None:
                    continue
                for one in manifests_in(content, place):
                    secret = (one.content["apiVersion"], one.kind) == ("v1", "Secret")
                    # The Runs, Pods and workspaces of a dump have only the fields that the scheduler reads.
                    if not secret and not (dump and one.other is None):
                        manifests.append(one)
        return manifests, dumped


def _listing(watch: Watch) -> str:
    everywhere = "" if watch.resource in CORE_WITHOUT_NAMESPACE else " -A"
    where = f" -n {watch.namespace}" if watch.namespace else everywhere
    return f"what kubectl get {watch.resource}{where} -o yaml prints"


def _arguments(configuration: Mapping[str, Any], profile: str, plugin: str) -> object:
    section = _named(configuration.get("profiles"), profile) or configuration
    return _named(members(section.get("plugins")).get("enabled"), plugin).get("arguments")


def _named(entries: object, name: str) -> Mapping[str, Any]:
    found = map(members, entries if isinstance(entries, list) else ())
    return next((one for one in found if one.get("name") == name), {})


def _check_repeats(manifests: list[Manifest]) -> None:
    """Raise `InputError` if an object is given twice with different content."""
    first: dict[str, Manifest] = {}
    for new in manifests:
        known = first.setdefault(key := object_key(new.content), new)
        if known.content != new.content:
            names = name_places([known.place, new.place])
            problem = f"{new.kind} {key} is given twice, and differs: leave one of them out"
            raise InputError(f"{names[new.place]}: {problem} (the other: {names[known.place]})")


def _dumped_watches(dump: DumpDocument, place: Place) -> Iterator[_Dumped]:
    configuration = members(dump["configuration"]) if "configuration" in dump else {}
    try:
        for entry in dump.get("watches") or ():
            values = {key: frozen_value(value) for key, value in entry["values"].items()}
            for key, failure in entry["failures"].items():
                row = failure["row"] if isinstance(failure.get("row"), str) else None
                values[key] = KeepFailure(text(failure["problem"]), text(failure["place"]), row=row)
            source = (entry["resource"], entry["version"], entry["namespace"], entry["selector"])
            identity = (entry["plugin"], entry["name"], *source)
            yield _Dumped(entry["profile"], identity, text(entry["missing"]), values, configuration)
    except (TypeError, KeyError, AttributeError, ValueError) as error:
        problem = "watches is not as a scheduler writes it: take another dump"
        raise InputError(f"{name_place(place)}: {problem}") from error


def _copy(obj: Object) -> Any:
    """Copy an object through JSON, which turns all keys into strings.

    A copy is needed because a `keep` may change its argument, and YAML aliases share values.
    """
    return json.loads(json.dumps(obj, default=str))
