"""Looks up one Pod by its name, to learn whether Runs are stranded on it.

The request is a list, so the permissions that the watch of Pods needs are enough. It has no label selector,
and no resourceVersion, so the API server responds with the most recent state.
"""

import re
from collections import defaultdict
from datetime import datetime

from kruntimes_core.cluster.client.errors import ApiFailure, refused, status_of, unavailable
from kruntimes_core.cluster.client.json_body import read_json
from kruntimes_core.cluster.client.lasting_refusal import RefusalTimer
from kruntimes_core.cluster.client.resources import PODS
from kruntimes_core.cluster.client.transport import Call, Transport, TransportError
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.observability.log import Log, RareWarning
from kruntimes_core.engine.api_calls import OutcomeUnknown
from kruntimes_core.engine.stranded_runs import LookupResponse, PodFound, PodLookup, PodNotFound
from kruntimes_core.model.fields import members, text
from kruntimes_core.model.pod import end_of_grace, has_ended
from kruntimes_core.model.times import END_OF_TIME

# The name comes from a Run's status, and may be any text. A field selector needs these escaped.
_SPECIAL = re.compile(r"[\\,=]")


class PodLookups:
    """Sends lookups. Only a complete list of Pods counts as evidence; a refusal never does, even a 404."""

    def __init__(self, transport: Transport, clock: Clock, log: Log, timeout_seconds: float) -> None:
        self._transport = transport
        self._clock = clock
        self._timeout_seconds = timeout_seconds
        self._warn = RareWarning(log, clock)
        self._refusals: defaultdict[str, RefusalTimer] = defaultdict(lambda: RefusalTimer(clock))
        """A timer for each namespace whose last lookup has failed."""

    async def send(self, lookup: PodLookup) -> LookupResponse:
        """Return the Pod with that name, or that there is none.

        A failure is logged, and is an unknown outcome.
        """
        try:
            began = self._clock.now().wall
            response = pod_named(lookup.name, await self._list(lookup), began)
        except ApiFailure as failure:
            problem = self._refusals[lookup.namespace].note_failure(failure)
            self._warn("cannot tell whether runs are stranded", namespace=lookup.namespace, problem=problem)
            return OutcomeUnknown(failure.retry_after)
        self._refusals.pop(lookup.namespace, None)
        return response

    async def _list(self, lookup: PodLookup) -> object:
        selector = "metadata.name=" + _SPECIAL.sub(r"\\\g<0>", lookup.name)
        call = Call(
            method="GET",
            path=PODS.path(lookup.namespace),
            query=(("fieldSelector", selector),),
            timeout_seconds=self._timeout_seconds,
        )
        try:
            response = await self._transport.request(call)
            if response.status == 200:
                return read_json(response.body)
        except (TransportError, ValueError) as error:
            raise unavailable("list", PODS.title, error) from error
        raise refused(status_of(response, self._clock.now().wall), "list", PODS.title)


def pod_named(name: str, body: object, now: datetime) -> PodFound | PodNotFound:
    """Return what a list shows of the Pod with this name. Raises `ApiFailure` unless it is complete."""
    fields = members(body)
    items = fields.get("items")
    continue_token = members(fields.get("metadata")).get("continue")
    if fields.get("kind") != "PodList" or not isinstance(items, list) or continue_token:
        raise _incomplete()
    for pod in map(members, items):
        metadata = members(pod.get("metadata"))
        uid = text(metadata.get("uid"))
        if not uid:
            raise _incomplete()
        if metadata.get("name") == name:
            return PodFound(uid, has_ended(pod) or (end_of_grace(pod) or END_OF_TIME) <= now)
    return PodNotFound()


def _incomplete() -> ApiFailure:
    return unavailable("list", PODS.title, "the response is not a complete list of Pods")
