"""Keeps a scheduler outside a Pod from placing the Runs that a leader already places."""

import asyncio
from collections.abc import Awaitable, Callable

from kruntimes_core.cluster.client.errors import ApiFailure
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.model.messages import InputError, quoted

_RETRY_SECONDS = 0.5

FindRival = Callable[[], Awaitable[tuple[str, str] | None]]
"""`LeaderLookup.rival` with its arguments."""


class RivalCheck:
    """Looks for the other leader until the API server has answered once. No write may be sent before."""

    def __init__(self, *, needed: bool) -> None:
        self.passed = not needed
        self._refusal: InputError | None = None

    async def look(self, find: FindRival) -> ApiFailure | None:
        """Look once, and return the failure if there was no answer. Raise `InputError` for another leader."""
        try:
            rival = await find()
        except ApiFailure as failure:
            return failure
        if rival is not None:
            holder, namespace = rival
            raise InputError(
                f"the scheduler {quoted(holder)} holds a live Lease in {namespace} and may place the same"
                f" Runs: give --dry-run, or stand by with --leader-elect --lease-namespace={namespace}"
            )
        self.passed = True
        return None

    async def keep_looking(self, find: FindRival, stop: Callable[[], None], log: Log) -> None:
        """Outlast an outage. If another leader shows after it, call `stop`; see `raise_refusal`."""
        warned = False
        try:
            while not self.passed:
                await asyncio.sleep(_RETRY_SECONDS)
                failure = await self.look(find)
                if failure and not warned:
                    log.warning(f"looking for another leader: {failure}", meanwhile="placing no Run")
                    warned = True
        except InputError as error:
            self._refusal = error
            stop()

    def raise_refusal(self) -> None:
        """Raise the `InputError` for which `keep_looking` has stopped the scheduler, if it has."""
        if self._refusal is not None:
            raise self._refusal
