"""The four views of the live page: what each reads from the scheduler, and what it gives to its template."""

from __future__ import annotations

import asyncio
import heapq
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
from kruntimes_core.engine.pending_runs import BucketMember, PendingGroup, row_finder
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
from kruntimes_core.model.run import Run
from kruntimes_core.model.snapshot import Pods
from kruntimes_core.server.object_names import POD, RUN, RUNTIME

T = TypeVar("T")
Values = dict[str, object]
_RunsByPod = dict[tuple[str, str], list[str]]
"""Names of Runs, by the namespace and the name of their Pod."""
ROWS = 50
"""The number of rows on one page of a table."""
_NEEDS_IN_ADDRESS = 200
"""How many characters of a row's needs the link to its Runs has, because an address must stay short."""
_REUSE_SECONDS = 5.0
_REUSE_SECONDS_PER_POD = 0.01
_URGENCY: Mapping[str, float] = {"unavailable": 3, "paused": 2, "drained": 1}
_KINDS = {"runtime": RUNTIME, "pod": POD, "run": RUN}
"""The filters that take the name of an object, with its kind."""
_FIELDS_WITH_POD = {"namespace": "Namespace", "runtime": "Runtime", "pod": "Pod", "search": "Search"}


class Rows(Generic[T]):
    """One page of a table. A number past the end gives the last page, because an open table may shrink."""

    def __init__(self, rows: Sequence[T], page: int, total: int | None = None) -> None:
        """Choose the page. With a `total`, the rows after that page may be left out."""
        self.total = len(rows) if total is None else total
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
    """Why Runs wait: the rows of the queue document, by Runtime and reason or one by one.

    A second table lists Runs: those whose names the search finds, or with the parameter `reason` all Runs of
    the rows that are shown.
    """

    name = "waiting"
    path = "/"
    title = "Waiting"
    choices: ClassVar = {"tier": (*Tier, "none"), "sort": ("size", "age"), "rows": ("groups",)}

    def __init__(self, scheduler: Scheduler, query: Mapping[str, str]) -> None:
        """Read the filters from a query. Only the link of a row sets `reason` and `needs`."""
        super().__init__(scheduler, query)
        self.filters.update(reason=query.get("reason", ""), needs=query.get("needs", ""))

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
        lists_runs = self.filters["search"] or self.filters["reason"]
        # This only copies references. The rendering thread visits the Runs.
        members = self._scheduler.engine.pending.members() if lists_runs else []
        return partial(self._values, groups, members, self._named_runs(groups), missing, standings, now.wall)

    def _named_runs(self, groups: list[PendingGroup]) -> list[Run]:
        """Return the Runs that have exactly the name in the search, whether they wait or not."""
        if not self.filters["search"]:
            return []
        engine = self._scheduler.engine
        namespace, _, name = self.filters["search"].rpartition("/")
        known = {group.namespace for group in groups}.union(key[0] for key in engine.cache.runtimes())
        entries = [engine.find(searched, name) for searched in ([namespace] if namespace else sorted(known))]
        runs = [entry.run for entry in entries if entry]
        return [run for run in runs if self._in_scope(run.namespace, run.runtime)]

    def _values(
        self,
        groups: list[PendingGroup],
        members: list[BucketMember],
        named: list[Run],
        missing: list[MissingPodsDocument],
        standings: Standings,
        now: datetime,
    ) -> Values:
        outage = outage_text(groups)
        found = self._found_members(members, named)
        groups = self._found_groups(groups, found, by_name_only=bool(named))
        counts: Counter[str] = Counter()
        for group in groups:
            counts[group.tier or "none"] += group.count
        wanted = [group for group in groups if self._matches_filter("tier", group.tier or "none")]
        groups_by_row = [[group] for group in wanted] if self.filters["rows"] else by_reason(wanted)
        if self.filters["sort"] == "size":
            groups_by_row.sort(key=lambda row: -sum([group.count for group in row]))
        elif self.filters["sort"]:
            groups_by_row.sort(key=lambda row: -row[0].age_seconds(now))
        rows = Rows(groups_by_row, 1 if self.filters["reason"] else self.page)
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
        names = {(run.namespace, run.name) for run in named}
        if names:
            holds = [hold for hold in holds if (hold["namespace"], hold["run"]) in names]
            limits = [limit for limit in limits if (limit["namespace"], limit["oldest"]) in names]
        waiting = {member.entry.run.namespace for member in found} if named else set()
        return {
            **self._run_table(members if self.filters["reason"] else found, wanted, now),
            "not_waiting": [run for run in named if run.namespace not in waiting],
            "row_filters": [self._filters_of_row(row) for row in rows.shown],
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

    def _found_members(self, members: list[BucketMember], named: list[Run]) -> list[BucketMember]:
        """Return the Pending Runs that are among `named`, or without any, whose names contain the search."""
        if not self.filters["search"]:
            return []
        namespace, slash, name = self.filters["search"].lower().rpartition("/")
        found = [member for member in members if name in member.entry.run.name.lower()]
        if named:
            names = {(run.namespace, run.name) for run in named}
            return [one for one in found if (one.entry.run.namespace, one.entry.run.name) in names]
        if slash:
            qualified = f"{namespace}/{name}"
            found = [one for one in found if qualified in f"{one.entry.run.namespace}/{one.entry.run.name}"]
        if self.filters["namespace"] or self.filters["runtime"]:
            found = [one for one in found if self._in_scope(one.entry.run.namespace, one.entry.run.runtime)]
        return found

    def _found_groups(
        self, groups: list[PendingGroup], found: list[BucketMember], *, by_name_only: bool
    ) -> list[PendingGroup]:
        """Return the groups that pass the filters, and have a found Run or a text that the search finds."""
        groups = [
            group
            for group in groups
            if self._matches_filter("runtime", group.runtime)
            and self._matches_filter("reason", group.reason or group.state)
            and (not self.filters["needs"] or self.filters["needs"] == _short_needs(group))
        ]
        if not self.filters["search"]:
            return groups
        row_of = row_finder(groups)
        # Groups are told apart by identity, because a hash would visit all their fields.
        wanted = {id(row_of(member)) for member in found}
        if not by_name_only:
            wanted.update(map(id, self._search(groups, _texts_of_group)))
        return [group for group in groups if id(group) in wanted]

    def _run_table(self, members: list[BucketMember], groups: list[PendingGroup], now: datetime) -> Values:
        """Return one page of these Runs, oldest first, each with its group and its age in seconds."""
        row_of = row_finder(groups if members else ())
        # Rows may be some seconds old, and a search must also find a Run that has no row yet.
        if self.filters["reason"] or self.filters["tier"]:
            members = [member for member in members if row_of(member)]
        page = self.page if self.filters["reason"] else 1
        # Other threads cannot run during a sort, so this sorts only as many Runs as it needs.
        run_rows = Rows(heapq.nsmallest(page * ROWS, members), page, len(members))
        runs = [
            (member.entry.run, row_of(member), max((now - member.since).total_seconds(), 0))
            for member in run_rows.shown
        ]
        return {"run_rows": run_rows, "runs": runs}

    def _filters_of_row(self, row: list[PendingGroup]) -> dict[str, str]:
        """Return the filters that list the Runs of a row."""
        first = row[0]
        narrowed = {"search": self.filters["search"]} if row[1:] else {"needs": _short_needs(first)}
        return {
            "namespace": first.namespace,
            "runtime": first.runtime,
            "tier": first.tier or "none",
            "reason": first.reason or first.state,
            **narrowed,
        }

    def _found_shortages(
        self, missing: list[MissingPodsDocument], found_groups: list[PendingGroup]
    ) -> list[MissingPodsDocument]:
        """Return the counts of missing Pods that the search finds, or in whose Runtime it has found Runs."""
        runtimes = {(group.namespace, group.runtime) for group in found_groups}
        for shortage in self._search(missing, lambda shortage: [shortage["text"]]):
            runtimes.add((shortage["namespace"], shortage["runtime"]))
        return [shortage for shortage in missing if (shortage["namespace"], shortage["runtime"]) in runtimes]


def _short_needs(group: PendingGroup) -> str:
    return needs_text(group.oldest)[:_NEEDS_IN_ADDRESS]


def _texts_of_group(group: PendingGroup) -> list[str | None]:
    names = _qualified(group.namespace, group.runtime)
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
