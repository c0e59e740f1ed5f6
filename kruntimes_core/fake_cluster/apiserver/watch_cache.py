"""Lists and watches of the stored objects: whole lists, pages of one version, and changes since a version.

A request for a version that has left the history gets a 410. A watch never blocks: it calls its listener when
there may be new events, and its owner then polls it. So it works in virtual time as well as in an event loop.
"""

import base64
import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from kruntimes_core.fake_cluster.apiserver.errors import ApiError, bad_request, expired, too_large_version
from kruntimes_core.fake_cluster.apiserver.kinds.strategy import Resource
from kruntimes_core.fake_cluster.apiserver.objects import key_of, metadata_of, with_metadata
from kruntimes_core.fake_cluster.apiserver.requests import ListOptions
from kruntimes_core.fake_cluster.apiserver.selectors import field_requirements, label_requirements
from kruntimes_core.fake_cluster.apiserver.storage import StorageEvent, Stored, Table
from kruntimes_core.model.fields import ObjectDict

_TOKEN_VERSION = "meta.k8s.io/v1"  # noqa: S105 - the format of continue tokens, no secret
_TOO_OLD_TO_CONTINUE = (
    "the continue token is too old for a consistent list: start a new list without it, or go on with the "
    "token in this response, which may show or miss objects that changed meanwhile"
)
_INCONSISTENT = -1
"""The version in a continue token that resumes from the latest state."""


class Selection:
    """The filter of a list or a watch: a namespace, a label selector and a field selector."""

    def __init__(self, resource: Resource, namespace: str | None, options: ListOptions) -> None:
        """Parse the selectors, or raise `ApiError` (400). A `namespace` of None selects all namespaces."""
        self._namespace = namespace
        self._labels = list(label_requirements(options.label_selector))
        self._fields = list(field_requirements(options.field_selector, resource.fields))

    @property
    def selective(self) -> bool:
        """Whether there is a label selector or a field selector."""
        return bool(self._labels or self._fields)

    def matches(self, obj: ObjectDict) -> bool:
        """Return whether a stored object is in the namespace and matches both selectors."""
        metadata = metadata_of(obj)
        if self._namespace is not None and metadata.get("namespace", "") != self._namespace:
            return False
        labels = metadata.get("labels", {})
        if not all(requirement(labels) for requirement in self._labels):
            return False
        return all(requirement(obj) for requirement in self._fields)


@dataclass(frozen=True, slots=True)
class Page:
    """A list, or a part of one: the stored objects, the list's version, and the token for the next page."""

    items: Sequence[Stored]
    version: int
    continue_token: str = ""
    remaining: int | None = None


def list_page(table: Table, current: int, selection: Selection, options: ListOptions) -> Page:
    """Return the page of selected objects that the options ask for.

    current: the version of the server's last write.
    Raises `ApiError`: 400 or 422 for invalid options, 410 for a version that has left the history, and 504
    for a version that the server has not reached yet.
    """
    options.check_list()
    start = ""
    if options.continue_token:
        version, start = read_token(options.continue_token)
        if version == _INCONSISTENT:
            version = current
        elif version < table.history.forgotten:
            raise expired(_TOO_OLD_TO_CONTINUE, write_token(_INCONSISTENT, start))
    else:
        version = _list_version(table, current, options)
    everything = table.now() if version >= current else table.at(version)
    selected = [
        stored for stored in everything if _key_path(stored) >= start and selection.matches(stored.object)
    ]
    # A real server serves version 0 from its cache, which ignores the limit.
    limit = 0 if options.resource_version == "0" and not options.continue_token else options.limit
    return _first_page(selected, version, limit, selection.selective)


def _list_version(table: Table, current: int, options: ListOptions) -> int:
    """Choose the version of a new list: the requested one if it must be exact, or else the current one."""
    wanted = options.version_number()
    if wanted > current:
        raise too_large_version(wanted, current)
    if options.resource_version_match == "Exact" or (
        wanted and options.limit and not options.resource_version_match
    ):
        if wanted < table.history.forgotten:
            raise expired("The resourceVersion for the provided list is too old.")
        return wanted
    return current


def _first_page(selected: Sequence[Stored], version: int, limit: int, selective: bool) -> Page:
    """Return the first `limit` objects as a page, with a continue token if more remain."""
    if not limit or len(selected) <= limit:
        return Page(selected, version)
    token = write_token(version, _key_path(selected[limit - 1]) + "\0")
    return Page(selected[:limit], version, token, None if selective else len(selected) - limit)


def _key_path(stored: Stored) -> str:
    return "/".join(key_of(stored.object))


def write_token(version: int, start: str) -> str:
    """Encode a continue token that resumes the list of `version` at the key `start`."""
    text = json.dumps({"v": _TOKEN_VERSION, "rv": version, "start": start}, separators=(",", ":"))
    return base64.urlsafe_b64encode(text.encode()).decode().rstrip("=")


def read_token(token: str) -> tuple[int, str]:
    """Decode a continue token into its version and start key. Raises `ApiError` (400) if it is invalid."""
    try:
        text = base64.b64decode(token + "=" * (-len(token) % 4), altchars=b"-_", validate=True)
        fields = json.loads(text)
        if fields["v"] != _TOKEN_VERSION:
            raise ValueError(f"the encoding {fields['v']!r} is not known")
        return int(fields["rv"]), str(fields["start"])
    except (ValueError, KeyError, TypeError) as error:
        raise bad_request(f"the continue token is not valid: {error}") from error


@dataclass(frozen=True, slots=True)
class Event:
    """`ADDED`, `MODIFIED` or `DELETED`, with the object in the version of that change."""

    type: str
    stored: Stored


class CacheWatcher:
    """One watch. Close it when it is not read any more."""

    def __init__(
        self,
        table: Table,
        selection: Selection,
        since: int | None,
        current: Callable[[], int],
        wake: Callable[[], None],
    ) -> None:
        """Start to watch a table. Raises `ApiError` (410) if `since` has left the history.

        since: the version after which changes are sent. With None, all current objects come first, as ADDED.
        current: returns the version of the server's last write.
        wake: is called when there may be new events.
        """
        self._current_version = current
        self._table = table
        self._selection = selection
        self._wake = wake
        self.version = current() if since is None else since
        """Everything up to this version has been sent."""
        self.advanced = False
        """Whether an object of the kind has changed since the watch began, selected or not."""
        existing = table.now() if since is None else []
        self._initial = [Event("ADDED", stored) for stored in existing if selection.matches(stored.object)]
        if self.version < table.history.forgotten:
            raise self._expired_error()
        table.history.listeners.add(wake)

    def close(self) -> None:
        """Stop listening."""
        self._table.history.listeners.discard(self._wake)

    def pending(self) -> list[Event]:
        """Return the events since the last call. Raises `ApiError` (410) if some have left the history."""
        if self._table.history.missed(self.version):
            raise self._expired_error()
        events = self._initial
        self._initial = []
        for change in self._table.history.after(self.version):
            self.version = change.version
            self.advanced = True
            event = self._event_for(change)
            if event is not None:
                events.append(event)
        # Writes to other kinds produce no events here, so the watch is up to date with them too.
        self.version = max(self.version, self._current_version())
        return events

    def _expired_error(self) -> ApiError:
        return expired(f"too old resource version: {self.version} ({self._table.history.forgotten})")

    def _event_for(self, change: StorageEvent) -> Event | None:
        """Convert a change to an event, or return None if it does not concern this watch.

        An object that enters the selection is ADDED. One that leaves it is DELETED, as it was before.
        """
        was_selected = change.before is not None and self._selection.matches(change.before.object)
        if change.after is not None and self._selection.matches(change.after.object):
            return Event("MODIFIED" if was_selected else "ADDED", change.after)
        if not was_selected or change.before is None:
            return None
        if change.after is None:
            return Event("DELETED", change.reported)
        last_state = with_metadata(change.before.object, resourceVersion=str(change.version))
        return Event("DELETED", Stored(last_state, change.version))
