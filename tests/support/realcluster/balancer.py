"""A TCP balancer on loopback, which can lose packets as a network does.

A proxy that merely stops forwarding still acknowledges what it receives. Here a socket filter drops the
packets before TCP sees them, so the client's kernel gets neither an acknowledgement nor a reset. That needs
Linux, and with some kernels also root.
"""

import asyncio
import fcntl
import socket
import struct
import termios
from array import array
from collections.abc import AsyncIterator, Coroutine, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

from kruntimes_core.testing.api_server import in_thread

_HOST = "127.0.0.1"
_SO_ATTACH_FILTER = 26

# A filter is a program of classic BPF that reads the TCP header. Each instruction has an operation, the
# number of instructions to skip if a test holds, the same if it fails, and an operand.
_Filter = Sequence[tuple[int, int, int, int]]
_LOAD_BYTE, _LOAD_WORD, _HAS_BITS, _RETURN = 0x30, 0x20, 0x45, 0x06
_PASS: _Filter = [(_RETURN, 0, 0, 0xFFFFFFFF)]
_DROP: _Filter = [(_RETURN, 0, 0, 0)]
_DROP_HALF_OF_THE_SYNS: _Filter = [
    (_LOAD_BYTE, 0, 0, 13),  # the flags
    (_HAS_BITS, 0, 3, 0x02),  # SYN
    (_LOAD_WORD, 0, 0, 4),  # the sequence number, which is random, and the same in each repetition
    (_HAS_BITS, 0, 1, 0x100),
    *_DROP,
    *_PASS,
]


@dataclass(eq=False)
class _Link:
    """A client's connection, and the server to which it leads."""

    server: int
    client: asyncio.StreamWriter
    delay_seconds: float
    flowing: asyncio.Event = field(default_factory=asyncio.Event)

    def filter(self, program: _Filter) -> None:
        with suppress(OSError):  # it is closed already
            _attach(self.client.get_extra_info("socket"), program)

    def awaits_acknowledgement(self) -> bool:
        descriptor = self.client.get_extra_info("socket").fileno()
        return descriptor >= 0 and any(fcntl.ioctl(descriptor, termios.TIOCOUTQ, bytes(4)))

    async def forward(self, source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            while data := await source.read(2**16):
                await self.flowing.wait()
                if self.delay_seconds:
                    asyncio.get_running_loop().call_later(self.delay_seconds, _write_if_open, target, data)
                    continue
                target.write(data)
                await target.drain()
        await self.flowing.wait()
        await asyncio.sleep(self.delay_seconds)
        target.close()


def _write_if_open(target: asyncio.StreamWriter, data: bytes) -> None:
    if not target.is_closing():
        target.write(data)


class Balancer:
    """Gives new connections to its servers in turn. A server is named by its index. For any thread."""

    def __init__(self, urls: Sequence[str], listener: socket.socket) -> None:
        self.url = f"{urlsplit(urls[0]).scheme}://{_HOST}:{listener.getsockname()[1]}"
        self.accepted = 0
        """How many connections there were so far."""
        self.round_trip_seconds = 0.0
        """The delay of the data on new connections, in both directions together."""
        self._ports = [urlsplit(url).port for url in urls]
        self._listener = listener
        self._loop = asyncio.get_running_loop()
        self._removed: set[int] = set()
        self._links: set[_Link] = set()
        self._tasks: set[asyncio.Task[None]] = set()

    @contextmanager
    def removed(self, server: int) -> Iterator[None]:
        """Give a server no new connections within the block. Its open ones stay."""
        self._removed.add(server)
        try:
            yield
        finally:
            self._removed.discard(server)

    @contextmanager
    def vanished(self, server: int, listed_seconds: float = 0) -> Iterator[None]:
        """Let a server's machine be gone within the block. Its connections are closed only at the end.

        listed_seconds: for so long half of all new connections still go to it, and get no answer.
        """

        async def vanish() -> tuple[list[_Link], asyncio.TimerHandle]:
            links = await _silenced([link for link in self._links if link.server == server])
            _attach(self._listener, _DROP_HALF_OF_THE_SYNS)
            return links, self._loop.call_later(listed_seconds, _attach, self._listener, _PASS)

        async def come_back() -> None:
            unlisting.cancel()
            _attach(self._listener, _PASS)
            for link in links:
                link.filter(_PASS)
                link.client.transport.abort()
                link.flowing.set()

        with self.removed(server):
            links, unlisting = self._call(vanish())
            try:
                yield
            finally:
                self._call(come_back())

    def stall(self, seconds: float) -> None:
        """Lose all packets of the clients for so long, and hold the servers' back. Returns at once."""

        def resume(links: list[_Link]) -> None:
            _attach(self._listener, _PASS)
            for link in links:
                link.filter(_PASS)
                link.flowing.set()

        async def stall() -> None:
            links = await _silenced(list(self._links))
            _attach(self._listener, _DROP)
            self._loop.call_later(seconds, resume, links)

        self._call(stall())

    def _call(self, work: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result()

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(self._serve(reader, writer))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: writer.close())

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.accepted += 1
        servers = [one for one in range(len(self._ports)) if one not in self._removed]
        if not servers:
            return
        link = _Link(servers[self.accepted % len(servers)], writer, self.round_trip_seconds / 2)
        link.flowing.set()
        self._links.add(link)
        try:
            with suppress(OSError):  # the server is away
                responses, requests = await asyncio.open_connection(_HOST, self._ports[link.server])
                try:
                    await asyncio.gather(link.forward(reader, requests), link.forward(responses, writer))
                finally:
                    requests.transport.abort()
        finally:
            self._links.discard(link)


async def _silenced(links: list[_Link]) -> list[_Link]:
    """Let nothing pass on these links, and return them."""
    for link in links:
        link.flowing.clear()
    # A filter drops only what arrives. Unacknowledged bytes would be sent again, which is a sign of life.
    with suppress(TimeoutError):
        async with asyncio.timeout(0.5):
            while any(link.awaits_acknowledgement() for link in links):
                await asyncio.sleep(0.005)
    for link in links:
        link.filter(_DROP)
    return links


def _attach(target: socket.socket, program: _Filter) -> None:
    code = array("B", b"".join(struct.pack("HBBI", *instruction) for instruction in program))
    address, _ = code.buffer_info()
    target.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(program), address))


def can_lose_packets() -> bool:
    """Return whether this user may attach a filter to a TCP socket."""
    with socket.socket() as probe, suppress(OSError):
        _attach(probe, _PASS)
        return True
    return False


@contextmanager
def balancer_of(*urls: str) -> Iterator[Balancer]:
    """Run a balancer in front of servers on loopback until the block ends."""
    with in_thread(_serving(urls)) as balancer:
        yield balancer


@asynccontextmanager
async def _serving(urls: Sequence[str]) -> AsyncIterator[Balancer]:
    listener = socket.socket(proto=socket.IPPROTO_TCP)  # asyncio sets TCP_NODELAY only with this protocol
    listener.bind((_HOST, 0))
    balancer = Balancer(urls, listener)
    server = await asyncio.start_server(balancer._accept, sock=listener, backlog=1_024)
    try:
        yield balancer
    finally:
        server.close()
        for task in balancer._tasks:
            task.cancel()
        await asyncio.gather(*balancer._tasks, return_exceptions=True)
        await asyncio.sleep(0.01)  # lets the sockets close
