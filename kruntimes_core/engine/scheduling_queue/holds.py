"""Holds: capacity on a Pod that is kept for a waiting Run.

A plugin's `postfilter` decides who holds which Pod, and `hold_search.py` decides whom the plugin is asked
about. A Run has at most one hold, and a Pod is held for at most one Run. Like an assumption, a hold is never
written to the API.

A hold lasts until the bind is applied. While the bind is under way, the assumption protects the capacity, so
the hold is *suspended*, and the next Run can get one. If the bind fails, the hold is resumed, and the holds
that began meanwhile end. For example, `large` is placed and `next` gets a hold on the same Pod. Then the bind
of `large` is refused: `large` holds the Pod again, and `next` waits behind it.

After a failover or a reload, and in a plan on a dump, holds are made anew in the order of the queue, so a Run
that is tried before the holder may take capacity that was held.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from types import MappingProxyType
from typing import NamedTuple

from kruntimes_core.engine.runs import RunEntry
from kruntimes_core.framework.runtime import Held
from kruntimes_core.model.hold import Hold, allow_the_same
from kruntimes_core.model.pod import RuntimePod

_Runtime = tuple[str, str]
"""(namespace, name)."""
_NO_HOLDS: Mapping[str, Held] = MappingProxyType({})


class _Holder(NamedTuple):
    held: Held
    began: int
    """The `version` when the hold began on its Pod, or when it was suspended."""


class Holds:
    """The holds of all Runtimes."""

    def __init__(self) -> None:
        self.changed: Callable[[RuntimePod, bool], None] = lambda pod, renewed: None
        """Called when a hold begins or ends, and with `renewed` when it allows other Runs than before."""
        self.version = 0
        """Grows with each such change."""
        self._held: dict[_Runtime, Mapping[str, Held]] = {}
        """By the name of the Pod. Each mapping is replaced and never changed, so any thread may read it."""
        self._entries: dict[tuple[str, str, str], RunEntry] = {}
        """The holders, by the namespace, Runtime and name of the Pod."""
        self._holders: dict[RunEntry, _Holder] = {}
        self._suspended: dict[RunEntry, _Holder] = {}

    # Reading

    def __len__(self) -> int:
        return len(self._holders) + len(self._suspended)

    def all(self) -> list[Hold]:
        """Every hold that is not suspended."""
        return [holder.held.hold for holder in self._holders.values()]

    def of(self, entry: RunEntry) -> Hold | None:
        """The hold of a Run."""
        holder = self._holders.get(entry)
        return holder.held.hold if holder is not None else None

    def of_runtime(self, namespace: str, runtime: str) -> Mapping[str, Held]:
        """The holds of a Runtime, by the name of the Pod."""
        return self._held.get((namespace, runtime), _NO_HOLDS)

    def holder_of(self, namespace: str, runtime: str, pod: str) -> RunEntry | None:
        """The Run for which a Pod is held."""
        return self._entries.get((namespace, runtime, pod))

    def suspended(self, entry: RunEntry) -> Hold | None:
        """The hold that a Run gets back if its bind fails."""
        holder = self._suspended.get(entry)
        return holder.held.hold if holder is not None else None

    # Changing

    def set(self, entry: RunEntry, held: Held) -> None:
        """Begin, renew or move the hold of a Run."""
        former, hold = self._holders.get(entry), held.hold
        if former is None or former.held.hold.pod.name != hold.pod.name:
            self.end(entry)
            self._store(entry, _Holder(held, self.version + 1))
            self._announce(hold.pod, renewed=False)
            return
        self._store(entry, _Holder(held, former.began))
        if held.order != former.held.order or not allow_the_same(hold, former.held.hold):
            self._announce(hold.pod, renewed=True)

    def follow(self, pod: RuntimePod) -> None:
        """Give the hold on a Pod the present value of that Pod."""
        entry = self._entries.get(_place(pod)) if self._entries else None
        if entry is None:
            return
        held, began = self._holders[entry]
        if held.hold.pod.uid == pod.uid:
            self._store(entry, _Holder(held._replace(hold=replace(held.hold, pod=pod)), began))

    def suspend(self, entry: RunEntry, pod: RuntimePod) -> None:
        """A holder is assumed on this Pod, which is the one that it holds if the bind fails."""
        held = self._holders[entry].held
        self.end(entry)
        self._suspended[entry] = _Holder(held._replace(hold=replace(held.hold, pod=pod)), self.version)

    def resume(self, entry: RunEntry, pod: RuntimePod) -> list[RunEntry]:
        """Resume a hold, on its Pod as that is now. Returns the Runs whose holds end for that."""
        held, suspended = self._suspended.pop(entry)
        later = [
            other
            for other, holder in (*self._holders.items(), *self._suspended.items())
            if holder.began > suspended and _runtime(holder.held) == _runtime(held)
        ]
        for other in later:
            self.end(other)
        if _place(pod) not in self._entries:
            self.set(entry, held._replace(hold=replace(held.hold, pod=pod)))
        return later

    def end(self, entry: RunEntry) -> None:
        """End the hold of a Run, if it has one."""
        self._suspended.pop(entry, None)
        holder = self._holders.pop(entry, None)
        if holder is None:
            return
        pod, runtime = holder.held.hold.pod, _runtime(holder.held)
        entry.hold(False)
        del self._entries[_place(pod)]
        if others := {name: held for name, held in self._held.pop(runtime).items() if name != pod.name}:
            self._held[runtime] = others
        self._announce(pod, renewed=False)

    def clear(self) -> None:
        """End all holds."""
        for entry in [*self._holders, *self._suspended]:
            self.end(entry)

    def _store(self, entry: RunEntry, holder: _Holder) -> None:
        pod, runtime = holder.held.hold.pod, _runtime(holder.held)
        entry.hold(True)
        self._holders[entry] = holder
        self._entries[_place(pod)] = entry
        self._held[runtime] = {**self._held.get(runtime, {}), pod.name: holder.held}

    def _announce(self, pod: RuntimePod, renewed: bool) -> None:
        self.version += 1
        self.changed(pod, renewed)


def _runtime(held: Held) -> _Runtime:
    return held.hold.pod.namespace, held.hold.pod.runtime


def _place(pod: RuntimePod) -> tuple[str, str, str]:
    return pod.namespace, pod.runtime, pod.name
