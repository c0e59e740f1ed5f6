"""Single requests whose failures are reported as `ApiFailure`."""

from collections.abc import Callable
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime

from kruntimes_core.cluster.client.errors import Status, refused, status_of, unavailable
from kruntimes_core.cluster.client.json_body import read_json
from kruntimes_core.cluster.client.transport import Call, Query, Response, Transport, TransportError
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.model.fields import ObjectDict

CALL_SECONDS = 10.0


async def send(transport: Transport, call: Call, verb: str, title: str) -> Response:
    """Return the response, whatever its status. Raises `ApiFailure`, with verb and title, if none arrives."""
    try:
        return await transport.request(call)
    except TransportError as error:
        raise unavailable(verb, title, error) from error


async def get_object(
    transport: Transport,
    clock: Clock,
    path: str,
    title: str,
    *,
    verb: str = "get",
    query: Query = (),
    timeout_seconds: float = CALL_SECONDS,
    is_missing: Callable[[Status], bool] = lambda status: status.code == 404,
) -> ObjectDict | None:
    """Return the JSON object at a path, or None if the refusal `is_missing`. Raises `ApiFailure`.

    verb, title: what the failure says could not be done, as in `get` and `pods in team-a`.
    """
    call = Call(method="GET", path=path, query=query, timeout_seconds=timeout_seconds)
    response = await send(transport, call, verb, title)
    if response.status != 200:
        status = status_of(response, clock.now().wall)
        if is_missing(status):
            return None
        raise refused(status, verb, title)
    try:
        body = read_json(response.body)
    except ValueError as error:
        raise unavailable(verb, title, "the response is not JSON") from error
    if not isinstance(body, dict):
        raise unavailable(verb, title, "the response is not an object")
    return body


async def server_time(transport: Transport, clock: Clock) -> datetime:
    """Return the API server's time in whole seconds, or this machine's if the response has none.

    Times in objects come from the cluster, and a laptop's clock may be far from them. Raises `ApiFailure` if
    no response arrives.
    """
    call = Call(method="GET", path="/version", timeout_seconds=CALL_SECONDS)
    response = await send(transport, call, "get", "the API server's time")
    try:
        return parsedate_to_datetime(response.headers.get("date", "")).astimezone(UTC)
    except ValueError:
        return clock.now().wall
