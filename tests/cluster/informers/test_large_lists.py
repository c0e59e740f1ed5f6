"""Lists of large objects use small pages, and only the needed fields stay in memory."""

import gc
import json
import tracemalloc
from typing import Any

import pytest
from virtual.calls import line
from virtual.time import VirtualClock, run_virtual

from kruntimes_core.cluster.client.transport import Call, Response, ResponseTooLongError
from kruntimes_core.cluster.informers.event_handler import resource_event_handlers
from kruntimes_core.cluster.informers.lister_watcher import ListerWatcher, ResourceList
from kruntimes_core.model.decode import Decoder
from kruntimes_core.testing.objects import run_object

SOURCE = 200_000


class Pages:
    """A server with many large Runs."""

    def __init__(self, count: int, size: int) -> None:
        self.count = count
        self.size = size
        self.limits: list[int] = []

    async def request(self, call: Call) -> Response:
        query = dict(call.query)
        start, limit = int(query.get("continue", 0)), int(query["limit"])
        self.limits.append(limit)
        end = min(start + limit, self.count)
        if call.most_bytes is not None and (end - start) * self.size > call.most_bytes:
            raise ResponseTooLongError("too long")
        metadata: dict[str, Any] = {"resourceVersion": "77"}
        if end < self.count:
            metadata["continue"] = str(end)
        items = [self._run(number) for number in range(start, end)]
        return Response(200, json.dumps({"metadata": metadata, "items": items}).encode())

    def _run(self, number: int) -> dict[str, Any]:
        fields = [{"manager": "kubectl", "fieldsV1": {"f:spec": {"x" * 1_000: {}}}}]
        return run_object(
            f"r{number}", spec={"source": {"inline": "x" * self.size}}, metadata={"managedFields": fields}
        )


def listed(pages: Pages) -> ResourceList:
    handlers = resource_event_handlers(Decoder(), None, lambda event: None)
    (runs,) = (handler for handler in handlers if handler.resource.plural == "runs")
    transport: Any = pages

    async def main() -> ResourceList:
        return await ListerWatcher(transport, runs, VirtualClock()).list()

    return run_virtual(main())


@pytest.mark.heavy
def test_pages_of_large_objects_are_short_and_those_of_small_ones_long() -> None:
    large, small = Pages(200, SOURCE), Pages(1_500, 10)
    assert len(listed(large).observations) == 200
    assert large.limits == [100, 39, 39, 39]
    assert len(listed(small).observations) == 1_500
    assert small.limits == [100, 1_000, 1_000]


@pytest.mark.heavy
def test_a_page_that_is_far_too_long_is_requested_again_in_parts() -> None:
    pages = Pages(30, 1_400_000)
    assert len(listed(pages).observations) == 30
    assert pages.limits == [100, 20, 20]


@pytest.mark.slow
def test_run_sources_and_managed_fields_do_not_stay_in_memory() -> None:
    pages = Pages(150, SOURCE)
    tracemalloc.start()
    try:
        found = listed(pages)
        gc.collect()
        kept, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert len(found.observations) == 150
    assert kept < 1_500_000
    # A page as bytes, as objects, and what this test makes of it.
    assert peak < 150_000_000


def test_a_watch_that_lags_is_read_in_parts() -> None:
    class Backlog:
        async def stream(self, call):
            yield b"".join(line("ADDED", {"number": number, "text": "x" * 10_000}) for number in range(200))

    async def main():
        handler = resource_event_handlers(Decoder(), None, lambda event: None)[0]
        return [batch async for batch in ListerWatcher(Backlog(), handler, VirtualClock()).watch("1")]

    batches = run_virtual(main())
    assert [event.object["number"] for batch in batches for event in batch] == list(range(200))
    assert max(map(len, batches)) < 30


def test_the_smallest_page_is_read_however_long_it_is() -> None:
    class Huge(Pages):
        async def request(self, call: Call) -> Response:
            if call.most_bytes is not None:
                raise ResponseTooLongError("too long")
            return await super().request(call)

    assert len(listed(Huge(3, 10)).observations) == 3


def test_an_empty_page_does_not_shorten_the_next_one() -> None:
    class EmptyFirst(Pages):
        async def request(self, call: Call) -> Response:
            if "continue" in dict(call.query):
                return await super().request(call)
            return Response(200, b'{"metadata": {"resourceVersion": "77", "continue": "0"}, "items": []}')

    assert len(listed(pages := EmptyFirst(50, 10)).observations) == 50
    assert pages.limits == [100]
