"""What the input of a plan or simulation has for the watches of plugins: objects, and values of state dumps.

The plugins are loaded after the input is read. So the files are read a second time, if a plugin has a watch.
"""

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
from kruntimes_core.planner.as_stored import DEFINITION, has_namespaces, store_watched
from kruntimes_core.planner.field_lines import Location, name_location, name_locations
from kruntimes_core.planner.manifests import Manifest, as_dump, manifests_in
from kruntimes_core.planner.sources import InputSource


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


class _DumpedWatch(NamedTuple):
    """An entry of a state dump's `watches`."""

    profile: str
    identity: tuple[object, ...]
    """The plugin, the name of its watch, and the source."""
    missing: str
    values: Mapping[str, Any]
    seen: tuple[str, ...] | None
    configuration: Mapping[str, Any]
    """The configuration of the scheduler that wrote the dump."""


class _Contents(NamedTuple):
    manifests: list[Manifest]
    dumped: list[_DumpedWatch]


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
        for declared in declared_watches(profiles):
            source = source_of(declared.watch)
            dumped = self._find_dumped(declared)
            objects = self._objects(declared.watch)
            if dumped is None or not dumped.missing or objects or not self.follows_dump:
                values = dumped.values if dumped is not None else {}
                seen = _seen_nodes(dumped, has_objects=bool(objects))
                given.append(
                    events.ValuesGiven(declared.profile, declared.plugin, declared.name, values, seen)
                )
            elif dumped.missing != NOT_LISTED:
                lacking.append(events.ObjectsUnavailable(source, forbidden=dumped.missing == FORBIDDEN))
            for manifest in objects:
                key = object_key(manifest.content)
                changed[source, key] = events.ObjectChanged(source, key, _copy(manifest.content))
        return [*lacking, *given, *changed.values(), *self.listed]

    def lacking(self, profiles: Profiles) -> list[DeclaredWatch]:
        """Return the watches for which the files have nothing."""
        lacking = []
        for declared in declared_watches(profiles):
            if self._objects(declared.watch):
                continue
            dumped = self._find_dumped(declared)
            if dumped is None or (dumped.missing and not self.follows_dump):
                lacking.append(declared)
        return lacking

    def absent(self, profiles: Profiles, supplied: Callable[[Watch], bool] = lambda _: False) -> list[str]:
        """Return a note for each watch for which the files have nothing.

        supplied: tells whether the command itself has objects for a watch, which then needs no note.
        """
        lines = []
        for declared in self.lacking(profiles):
            watch = declared.watch
            if not supplied(watch):
                what = source_of(watch).title + (f" with {watch.selector}" if watch.selector else "")
                lines.append(
                    f"the input has no {what}, which the plugin {declared.plugin} watches: if the cluster has"
                    f" some, add {_listing(watch)}"
                )
        return list(dict.fromkeys(lines))

    def guessed_keys(self, profiles: Profiles) -> list[str]:
        """Return a note for each custom resource whose objects get no namespace, but may need one."""
        lines = []
        for declared in declared_watches(profiles):
            found = self._objects(declared.watch)
            if not found or "namespace" in found[0].content["metadata"]:
                continue
            if has_namespaces(found[0].content, self._definitions) is None:
                lines.append(
                    f"no {found[0].kind} of the input names a namespace, so plugins find each by its name"
                    f" alone: add a namespace, or the CustomResourceDefinition {declared.watch.resource}"
                )
        return list(dict.fromkeys(lines))

    def doubtful(self, profiles: Profiles, configuration: Callable[[], Mapping[str, Any]]) -> list[str]:
        """Return warnings about watches that may get wrong or incomplete values.

        A watch gets one if its version seems wrong, or if it uses values that the dump's plugin kept with
        other arguments.

        configuration: returns the effective configuration of `profiles` as a document.
        """
        lines = []
        for declared in declared_watches(profiles):
            problem = self._wrong_version(declared.watch)
            if problem is not None:
                lines.append(
                    f"warning: {problem}: check the version in the watch of the plugin {declared.plugin}"
                )
            dumped = self._find_dumped(declared)
            if dumped and dumped.values and dumped.configuration and not self._objects(declared.watch):
                dumped_arguments = _arguments(dumped.configuration, dumped.profile, declared.plugin)
                if dumped_arguments != _arguments(configuration(), declared.profile, declared.plugin):
                    what = source_of(declared.watch).title
                    lines.append(
                        f"warning: the dump has what the plugin {declared.plugin} kept of {what}"
                        f" with other arguments, which may be too little: add {_listing(declared.watch)}"
                    )
        return list(dict.fromkeys(lines))

    def used(self, profiles: Profiles) -> Counter[str]:
        """Count, by kind, the objects that only watches read."""
        found = {
            id(manifest.location): manifest.other  # a file that is given twice has equal locations
            for declared in declared_watches(profiles)
            for manifest in self._objects(declared.watch)
        }
        return Counter(kind for kind in found.values() if kind is not None)

    @property
    def has_nodes(self) -> bool:
        """Whether a plugin could tell Pods apart by their Nodes."""
        manifests, dumped = self._contents
        if any(manifest.kind == "Node" for manifest in manifests):
            return True
        return any("nodes" in entry.identity for entry in dumped)

    def _wrong_version(self, watch: Watch) -> str | None:
        """Describe how a CRD or the input's objects contradict a watch's version, or return None."""
        version = source_of(watch).version
        objects = [manifest.content for manifest in self._contents.manifests]
        if not version:
            return None
        problem = wrong_version(watch, objects)
        if problem is not None:
            return problem
        given = {text(manifest.content["apiVersion"]).rpartition("/")[2] for manifest in self._objects(watch)}
        if others := ", ".join(sorted(given - {version})):
            return f"the input has {watch.resource} in version {others}, which are not converted to {version}"
        return None

    def _find_dumped(self, declared: DeclaredWatch) -> _DumpedWatch | None:
        """Find the dump's entry for a watch, or return None.

        The entry of the same profile is preferred. Any other will do, because the plan may have other
        profiles than the scheduler.
        """
        identity = (declared.plugin, declared.name, *declaration_of(declared.watch).values())
        same = [entry for entry in self._contents.dumped if entry.identity == identity]
        return min(same, key=lambda entry: entry.profile != declared.profile, default=None)

    def _objects(self, watch: Watch) -> list[Manifest]:
        key = (source_of(watch), watch.kind)
        if key not in self._selected:
            self._selected[key] = self._select(watch)
        return self._selected[key]

    def _select(self, watch: Watch) -> list[Manifest]:
        """Return copies of the objects that a watch selects, as an API server would store them."""
        any_of_kind = replace(watch, namespace=None, selector="")
        of_kind = [
            manifest for manifest in self._contents.manifests if selects(any_of_kind, manifest.content)
        ]
        # Without its definition, only these signs tell that a custom resource has namespaces.
        seems_namespaced = watch.namespace or any(
            members(manifest.content.get("metadata")).get("namespace") for manifest in of_kind
        )
        stored = [replace(manifest, content=_copy(manifest.content)) for manifest in of_kind]
        for manifest in stored:
            known = has_namespaces(manifest.content, self._definitions)
            namespaced = bool(seems_namespaced) if known is None else known
            store_watched(manifest, self.namespace, namespaced=namespaced)
        found = [manifest for manifest in stored if selects(watch, manifest.content)]
        _check_repeats(found)
        return found

    @cached_property
    def _definitions(self) -> list[Object]:
        return [manifest.content for manifest in self._contents.manifests if manifest.kind == DEFINITION]

    @cached_property
    def _contents(self) -> _Contents:
        """The objects that a watch may select, and the watches of all dumps."""
        manifests: list[Manifest] = []
        dumped: list[_DumpedWatch] = []
        for source in self.sources:
            for number, (line, content) in enumerate(load_documents(source.content, source.name)):
                location = Location(source, number, line)
                dump = as_dump(content)
                if dump:
                    dumped += _dumped_watches(dump, location.at("watches"))
                if content is None:
                    continue
                for manifest in manifests_in(content, location):
                    secret = (manifest.content["apiVersion"], manifest.kind) == ("v1", "Secret")
                    # The Runs, Pods and workspaces of a dump have only the fields that the scheduler reads.
                    if not secret and not (dump and manifest.other is None):
                        manifests.append(manifest)
        return _Contents(manifests, dumped)


def _seen_nodes(dumped: _DumpedWatch | None, has_objects: bool) -> tuple[str, ...] | None:
    """Return the Nodes that a watch has seen before it gets the input's objects, or None if that is unknown.

    An input without any Node says nothing about the Nodes of its Pods, and `absent` reports that.
    """
    if dumped is not None and not dumped.missing:
        return dumped.seen
    return () if has_objects else None


def _listing(watch: Watch) -> str:
    everywhere = "" if watch.resource in CORE_WITHOUT_NAMESPACE else " -A"
    where = f" -n {watch.namespace}" if watch.namespace else everywhere
    return f"what kubectl get {watch.resource}{where} -o yaml prints"


def _arguments(configuration: Mapping[str, Any], profile: str, plugin: str) -> object:
    section = _entry_named(configuration.get("profiles"), profile) or configuration
    own, top_level = (members(one.get("plugins")).get("enabled") for one in (section, configuration))
    # A rule that a profile inherits may have an entry only at the top level.
    return (_entry_named(own, plugin) or _entry_named(top_level, plugin)).get("arguments")


def _entry_named(entries: object, name: str) -> Mapping[str, Any]:
    if not isinstance(entries, list):
        return {}
    return next((entry for entry in map(members, entries) if entry.get("name") == name), {})


def _check_repeats(manifests: list[Manifest]) -> None:
    """Raise `InputError` if an object is given twice with different content."""
    first: dict[str, Manifest] = {}
    for new in manifests:
        key = object_key(new.content)
        known = first.setdefault(key, new)
        if known.content != new.content:
            names = name_locations([known.location, new.location])
            problem = f"{new.kind} {key} is given twice, and differs: leave one of them out"
            raise InputError(f"{names[new.location]}: {problem} (the other: {names[known.location]})")


def _dumped_watches(dump: DumpDocument, location: Location) -> Iterator[_DumpedWatch]:
    configuration = members(dump["configuration"]) if "configuration" in dump else {}
    try:
        for entry in dump.get("watches") or ():
            values = {key: frozen_value(value) for key, value in entry["values"].items()}
            for key, failure in entry["failures"].items():
                row = failure["row"] if isinstance(failure.get("row"), str) else None
                values[key] = KeepFailure(text(failure["problem"]), text(failure["place"]), row=row)
            source = (entry["resource"], entry["version"], entry["namespace"], entry["selector"])
            identity = (entry["plugin"], entry["name"], *source)
            names = entry.get("seen")
            if not isinstance(names, list | None):
                raise TypeError
            seen = None if names is None else tuple(map(str.__str__, names))
            yield _DumpedWatch(
                entry["profile"], identity, text(entry["missing"]), values, seen, configuration
            )
    except (TypeError, KeyError, AttributeError, ValueError) as error:
        problem = "watches is not as a scheduler writes it: take another dump"
        raise InputError(f"{name_location(location)}: {problem}") from error


def _copy(obj: Object) -> Any:
    """Copy an object through JSON, which turns all keys into strings.

    A copy is needed because a `keep` may change its argument, and YAML aliases share values.
    """
    return json.loads(json.dumps(obj, default=str))
