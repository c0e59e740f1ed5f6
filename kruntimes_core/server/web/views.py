"""The four views of the live page: what each reads from the scheduler, and what it gives to its template."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import ClassVar, Generic, NamedTuple, TypeVar

import click

from kruntimes_core.cluster.scheduler.scheduler import Scheduler
from kruntimes_core.engine.cache import Allocation
from kruntimes_core.engine.cache.pods import CachedPod
from kruntimes_core.engine.clock import SECOND, Now
from kruntimes_core.engine.decisions import Decision, Outcome, Tier
from kruntimes_core.engine.pending_runs import PendingGroup
from kruntimes_core.explanation import AnswerDocument, AnswerOptions
from kruntimes_core.explanation.competition import Standings
from kruntimes_core.explanation.paused_pods import ABOUT_REPLACING, replace_command
from kruntimes_core.explanation.queue_document import (
    by_reason,
    group_document,
    last_expected_start,
    needs_text,
    outage_text,
    row_document,
)
from kruntimes_core.explanation.queue_format import (
    HoldDocument,
    LimitDocument,
    MissingPodsDocument,
    ShareDocument,
)
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.pod import RuntimePod, failures_of, is_paused
from kruntimes_core.model.snapshot import Pods
from kruntimes_core.server.object_names import POD, RUN, RUNTIME

T = TypeVar("T")
Values = dict[str, object]
_RunsByPod = dict[tuple[str, str], list[str]]
"""Names of Runs, by the namespace and the name of their Pod."""
ROWS = 50
"""The number of rows on one page of a table."""
_REUSE_SECONDS = 5.0
_REUSE_SECONDS_PER_POD = 0.01
_URGENCY: Mapping[str, float] = {"unavailable": 3, "paused": 2, "drained": 1}
_KINDS = {"runtime": RUNTIME, "pod": POD, "run": RUN}
"""The filters that take the name of an object, with its kind."""
_FIELDS_WITH_POD = {"namespace": "Namespace", "runtime": "Runtime", "pod": "Pod", "search": "Search"}


class Rows(Generic[T]):
    """One page of a table. A number past the end gives the last page, because an open table may shrink."""

    def __init__(self, rows: Sequence[T], page: int) -> None:
        self.total = len(rows)
        self.pages = max(1, -(-self.total // ROWS))
        self.page = min(page, self.pages)
        self.start = (self.page - 1) * ROWS
        self.shown = rows[self.start : self.start + ROWS]


class View(ABC):
    """One view with the filters of its address, for one request or one stream of events."""

    name: ClassVar[str]
    """The name of the view, and of its template."""
    path: ClassVar[str]
    title: ClassVar[str]
    fields: ClassVar[Mapping[str, str]] = {"namespace": "Namespace", "runtime": "Runtime", "search": "Search"}
    """The filters that take a text, with their labels."""
    choices: ClassVar[Mapping[str, Sequence[str]]] = {}
    """The other filters, with their values."""

    def __init__(self, scheduler: Scheduler, query: Mapping[str, str]) -> None:
        """Read the filters and the page number from a query. Raise `InputError` for an unknown choice."""
        self._scheduler = scheduler
        self.filters = {name: query.get(name, "").strip() for name in (*self.fields, *self.choices)}
        self._name_problem: str | None = None
        """Why a filter cannot name an object of its kind, if that is so."""
        self._split_qualified_names()
        for name, values in self.choices.items():
            given = self.filters[name]
            if given and given not in values:
                raise InputError(f"{name}={given!r} is not valid: write one of {', '.join(values)}")
        page = query.get("page", "")[:9]
        self.page = max(int(page), 1) if page.isdecimal() else 1

    def _split_qualified_names(self) -> None:
        """Let each field for a name take `NAMESPACE/NAME`, which is how the page shows Runtimes and Runs."""
        self.filters["namespace"] = self.filters["namespace"].partition("/")[0].strip()
        for field in filter(self.filters.get, _KINDS):
            try:
                self.filters[field] = self._without_kind(field)
            except click.BadParameter as error:
                self._name_problem = error.message
                continue
            namespace, slash, name = self.filters[field].partition("/")
            if slash:
                self.filters["namespace"] = namespace.strip()
                self.filters[field] = name.strip()

    def _without_kind(self, field: str) -> str:
        """Return a filter without its `KIND/`, unless that word is the namespace of a known object."""
        text = self.filters[field]
        kind = _KINDS[field]
        if kind.may_begin_with_namespace(text):
            namespace, _, name = text.partition("/")
            engine = self._scheduler.engine
            has_pods = any(known == namespace for known, _ in engine.cache.runtimes())
            if engine.find(namespace, name) or (kind is not RUN and has_pods):
                return text
        return kind.without_kind(text)

    @abstractmethod
    async def read(self, now: Now) -> Callable[[], Values]:
        """Read the scheduler on its loop, and return a thread-safe function for the template's values."""

    def _matches_filter(self, name: str, value: str | None) -> bool:
        """Return whether the filter `name` is empty or equal to `value`."""
        return self.filters[name] in ("", value)

    def _in_scope(self, namespace: str, runtime: str) -> bool:
        return self._matches_filter("namespace", namespace) and self._matches_filter("runtime", runtime)

    def _search(self, rows: Iterable[T], texts: Callable[[T], Iterable[str | None]]) -> list[T]:
        """Return the rows that have the search term in one of their `texts`, ignoring case and backticks."""
        search = _searchable(self.filters["search"])
        return [row for row in rows if not search or search in _searchable(*texts(row))]


def _searchable(*texts: str | None) -> str:
    # The page leaves out the backticks around code, so text that is copied from it has none.
    return "\n".join(filter(None, texts)).lower().replace("`", "")


def _qualified(namespace: str, *names: str | None) -> list[str]:
    """Write names as `NAMESPACE/NAME`, in which a search finds either part or the whole."""
    return [f"{namespace}/{name}" for name in names if name]


class WaitingView(View):
    """Why Runs wait: the rows of the queue document, by Runtime and reason or one by one."""

    name = "waiting"
    path = "/"
    title = "Waiting"
    choices: ClassVar = {"tier": (*Tier, "none"), "sort": ("size", "age"), "rows": ("groups",)}

    async def read(self, now: Now) -> Callable[[], Values]:
        """Read the rows of the queue, the missing Pods, and the holds, shares and limits."""
        namespace = self.filters["namespace"] or None
        groups = await self._scheduler.read_pending_groups(namespace=namespace) or []
        missing = [
            shortage
            for shortage in self._scheduler.missing_pods.latest(groups)
            if self._matches_filter("runtime", shortage["runtime"])
        ]
        standings = await self._scheduler.read_standings(namespace, self.filters["runtime"] or None)
        return partial(self._values, groups, missing, standings, now.wall)

    def _values(
        self,
        groups: list[PendingGroup],
        missing: list[MissingPodsDocument],
        standings: Standings,
        now: datetime,
    ) -> Values:
        outage = outage_text(groups)
        groups = self._search(
            (group for group in groups if self._matches_filter("runtime", group.runtime)), _texts_of_group
        )
        counts: Counter[str] = Counter()
        for group in groups:
            counts[group.tier or "none"] += group.count
        wanted = [group for group in groups if self._matches_filter("tier", group.tier or "none")]
        groups_by_row = [[group] for group in wanted] if self.filters["rows"] else by_reason(wanted)
        if self.filters["sort"] == "size":
            groups_by_row.sort(key=lambda row: -sum([group.count for group in row]))
        elif self.filters["sort"]:
            groups_by_row.sort(key=lambda row: -row[0].age_seconds(now))
        rows = Rows(groups_by_row, self.page)
        shown = [
            row_document(
                group_document(row[0], now), [group.count for group in row], [*map(last_expected_start, row)]
            )
            for row in rows.shown
        ]
        most_missing = sorted(self._found_shortages(missing, groups), key=lambda shortage: -shortage["pods"])[
            :ROWS
        ]
        competing = standings.document(now)
        holds = self._search(competing["holds"], _texts_of_hold)
        shares = self._search(competing["shares"], _texts_of_share)
        limits = self._search(competing["limits"], _texts_of_limit)
        return {
            "counts": counts,
            "outage": outage,
            "paused": competing["pausedPods"],
            "missing": most_missing,
            "rows": rows,
            "groups": shown,
            "holds": Rows(holds, 1),
            "shares": Rows(shares, 1),
            "uses": standings.uses(),
            "limits": Rows(limits, 1),
        }

    def _found_shortages(
        self, missing: list[MissingPodsDocument], found_groups: list[PendingGroup]
    ) -> list[MissingPodsDocument]:
        """Return the counts of missing Pods that the search finds, or in whose Runtime it has found Runs."""
        runtimes = {(group.namespace, group.runtime) for group in found_groups}
        for shortage in self._search(missing, lambda shortage: [shortage["text"]]):
            runtimes.add((shortage["namespace"], shortage["runtime"]))
        return [shortage for shortage in missing if (shortage["namespace"], shortage["runtime"]) in runtimes]


def _texts_of_group(group: PendingGroup) -> list[str | None]:
    names = _qualified(group.namespace, group.runtime, group.oldest.name)
    return [*names, group.reason, group.plugin, group.message, needs_text(group.oldest)]


def _texts_of_hold(hold: HoldDocument) -> list[str]:
    return _qualified(hold["namespace"], hold["runtime"], hold["run"], hold["pod"])


def _texts_of_share(share: ShareDocument) -> list[str | None]:
    return [*_qualified(share["namespace"], share["runtime"]), share["tenant"]]


def _texts_of_limit(limit: LimitDocument) -> list[str | None]:
    names = _qualified(limit["namespace"], limit["runtime"], limit["oldest"])
    return [*names, limit["tenant"], limit["reason"], limit["plugin"], limit["detail"]]


class PodsView(View):
    """The Runtime Pods as the cache has them, assumed Runs included."""

    name = "pods"
    path = "/ui/pods"
    title = "Pods"
    fields: ClassVar = _FIELDS_WITH_POD
    choices: ClassVar = {
        "state": ("unavailable", "paused", "full", "busy", "idle", "drained"),
        "sort": ("load",),
    }

    async def read(self, now: Now) -> Callable[[], Values]:
        """Read the Pods and their allocations from the cache."""
        cache = self._scheduler.engine.cache
        return partial(self._values, cache.runtimes(), cache.pods.lookup(now), cache.all_allocations())

    def _values(
        self,
        runtimes: Mapping[tuple[str, str], Pods],
        cached: Callable[[str, str], CachedPod],
        allocations: Sequence[Allocation],
    ) -> Values:
        pods = [pod for key in sorted(runtimes) if self._in_scope(*key) for pod in _by_name(runtimes[key])]
        if self.filters["pod"]:
            pods = [pod for pod in pods if pod.name == self.filters["pod"]]
        remaining = _remaining_runs(pods, allocations)
        found = self._search(pods, partial(_texts_of_pod, remaining))
        # These lists have plain values, as an object for each of 5,000 Pods would set off the garbage
        # collector.
        loads = _loads(found)
        states = list(map(_state, found, loads))
        by_state = _indexes_by_state(found, states)
        wanted = by_state.get(self.filters["state"], []) if self.filters["state"] else range(len(found))
        counts = Counter({state: len(indexes) for state, indexes in by_state.items()})
        urgency = loads if self.filters["sort"] else [_URGENCY.get(state, 0) for state in states]
        rows = Rows(sorted(wanted, key=urgency.__getitem__, reverse=True), self.page)
        page = [(found[index], states[index]) for index in rows.shown]
        shown = [_pod_row(pod, state, cached(pod.namespace, pod.name), remaining) for pod, state in page]
        return {"counts": counts, "rows": rows, "pods": shown, "about_replacing": ABOUT_REPLACING}


def _remaining_runs(pods: Iterable[RuntimePod], allocations: Iterable[Allocation]) -> _RunsByPod:
    """Return the names of the Runs that are left on each drained Pod."""
    drained = {(pod.namespace, pod.name): pod for pod in pods if pod.drained}
    remaining: _RunsByPod = {}
    if not drained:
        return remaining
    for allocation in allocations:
        key = (allocation.namespace, allocation.pod_name)
        if key in drained and allocation.is_on(drained[key]):
            remaining.setdefault(key, []).append(allocation.run_name)
    return remaining


def _texts_of_pod(remaining: _RunsByPod, pod: RuntimePod) -> list[str | None]:
    runs = remaining.get((pod.namespace, pod.name), ())
    return [*_qualified(pod.namespace, pod.runtime, pod.name, *runs), pod.node, pod.unavailable]


def _pod_row(pod: RuntimePod, state: str, cached: CachedPod, remaining: _RunsByPod) -> Values:
    return {
        "pod": pod,
        "state": state,
        "drained": pod.drained,
        "failures": failures_of(pod),
        "replace": replace_command(pod.namespace, pod.name) if is_paused(pod) else None,
        "ended": cached.observation.ended,
        "heartbeat": max(cached.heartbeat_age, 0) / SECOND if cached.observation.probed_at else None,
        "runs": pod.targets.total(),
        "remaining": sorted(remaining.get((pod.namespace, pod.name), ())),
        "resources": _resources(pod),
    }


def _loads(pods: Iterable[RuntimePod]) -> list[float]:
    """Compute the load of each Pod, which is the used share of its fullest resource.

    Requests are whole numbers, so a Pod that uses 8 of 8.5 is full.
    """
    loads = []
    capacity = None
    offered = {}
    for pod in pods:
        if pod.capacity is not capacity:  # the Pods of a Runtime mostly share one
            capacity = pod.capacity
            offered = {name: int(amount) for name, amount in pod.capacity.items()}
        load = 0.0
        for resource, used in pod.usage.items():
            share = used / (offered.get(resource) or 1)
            if share > load:
                load = share
        loads.append(load)
    return loads


def _state(pod: RuntimePod, load: float) -> str:
    if pod.unavailable:
        return "unavailable"
    if pod.drained:
        return "drained"
    if is_paused(pod):
        return "paused"
    if load >= 1:
        return "full"
    return "busy" if load else "idle"


def _indexes_by_state(pods: Sequence[RuntimePod], states: Sequence[str]) -> dict[str, list[int]]:
    """Group the Pods by state. A drained or paused Pod also counts as such while it shows another state."""
    by_state = {
        "drained": [index for index, pod in enumerate(pods) if pod.drained],
        "paused": [index for index, pod in enumerate(pods) if is_paused(pod)],
    }
    for index, state in enumerate(states):
        if state not in ("drained", "paused"):
            by_state.setdefault(state, []).append(index)
    return by_state


def _resources(pod: RuntimePod) -> list[str]:
    """List the resources that the Pod offers, starting with `runs`, which every Pod has."""
    return sorted(pod.capacity, key=lambda resource: (resource != "runs", resource))


def _by_name(pods: Pods) -> list[RuntimePod]:
    """Sort the Pods by name, with shorter names first, so that `py-2` comes before `py-10`."""
    return [pods[name] for name in sorted(sorted(pods), key=len)]


class DecisionsView(View):
    """The journal of the latest decisions, newest first."""

    name = "decisions"
    path = "/ui/decisions"
    title = "Decisions"
    fields: ClassVar = _FIELDS_WITH_POD
    choices: ClassVar = {"outcome": tuple(Outcome)}

    async def read(self, now: Now) -> Callable[[], Values]:
        """Read the decisions of the journal, with their times."""
        return partial(self._values, self._scheduler.engine.journal.with_times())

    def _values(self, journal: Sequence[tuple[Decision, datetime]]) -> Values:
        found = self._search(
            (
                (decision, at)
                for decision, at in reversed(journal)
                if self._in_scope(decision.run.namespace, decision.run.runtime)
                and self._matches_filter("pod", decision.pod.name if decision.pod else None)
            ),
            lambda row: _texts_of_decision(row[0]),
        )
        wanted = [
            (decision, at) for decision, at in found if self._matches_filter("outcome", decision.outcome)
        ]
        counts = Counter([decision.outcome for decision, _ in found])
        return {"counts": counts, "rows": Rows(wanted, self.page)}


def _texts_of_decision(decision: Decision) -> list[str]:
    run = decision.run
    names = _qualified(run.namespace, run.runtime, run.name, decision.pod.name if decision.pod else None)
    return [*names, decision.outcome, decision.reason, decision.message, str(decision.error or "")]


class _CachedExplanation(NamedTuple):
    """The template's values for a Run, which are reused until they expire or the Run changes."""

    run_state: object
    expires_at: float
    values: Values


class RunView(View):
    """The explanation of one Run, as `kruntimes why` gives it."""

    name = "run"
    path = "/ui/run"
    title = "Run"
    fields: ClassVar = {"namespace": "Namespace", "run": "Run", "pod": "Details of Pod"}

    def __init__(self, scheduler: Scheduler, query: Mapping[str, str]) -> None:
        """Read the filters from a query."""
        super().__init__(scheduler, query)
        self._cached: _CachedExplanation | None = None

    async def read(self, now: Now) -> Callable[[], Values]:
        """Find the Run and explain it.

        An explanation calls plugins, so a stream of events reuses it for a while, unless the Run changes.
        """
        if not self._scheduler.deciding:
            return lambda: {"answer": None, "problem": "Only the scheduler that decides can explain a Run."}
        if self._name_problem:
            return lambda: {"answer": None, "problem": self._name_problem}
        name = self.filters["run"]
        engine = self._scheduler.engine
        searched = [self.filters["namespace"]] if self.filters["namespace"] else await self._namespaces()
        entries = {}
        for namespace in searched:
            entry = engine.find(namespace, name)
            if entry:
                entries[namespace] = entry
        state = [(entry.observation.version, entry.history) for entry in entries.values()]
        loop = asyncio.get_running_loop()
        if self._cached is None or self._cached.run_state != state or loop.time() >= self._cached.expires_at:
            answer, problem = await self._answer(list(entries), name)
            values: Values = {"namespaces": list(entries), "answer": answer, "problem": problem}
            pods = answer["pods"] if answer else 0
            # The time counts from the end of the explanation, so that a slow one is not due again at once.
            expires_at = loop.time() + _REUSE_SECONDS + pods * _REUSE_SECONDS_PER_POD
            self._cached = _CachedExplanation(state, expires_at, values)
        return self._cached.values.copy

    async def _namespaces(self) -> list[str]:
        """List the namespaces that have Runtime Pods, Pending Runs or recent decisions."""
        engine = self._scheduler.engine
        found = {namespace for namespace, _ in engine.cache.runtimes()}
        found.update(group.namespace for group in await self._scheduler.read_pending_groups() or ())
        return sorted(found.union(decision.run.namespace for decision in engine.journal.latest))

    async def _answer(self, namespaces: list[str], name: str) -> tuple[AnswerDocument | None, str | None]:
        """Explain the Run if exactly one namespace has it, and set the filter to that namespace.

        Return the explanation or None, and an error message, which is None unless the input is bad.
        """
        if len(namespaces) != 1:
            return None, None
        self.filters["namespace"] = namespaces[0]
        try:
            options = AnswerOptions(pod=self.filters["pod"] or None)
            return await self._scheduler.answers.answer(namespaces[0], name, options), None
        except InputError as error:
            return None, str(error)


VIEWS: tuple[type[View], ...] = (WaitingView, PodsView, DecisionsView, RunView)
