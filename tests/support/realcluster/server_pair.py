"""Two more API servers on the etcd of a cluster, and the faults that one of several servers can have.

The schedulers reach the two through balancers. The test itself uses the cluster's own server, which none of
these faults meets, so that it sees every version of each object.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path

from realcluster.balancer import Balancer, balancer_of
from realcluster.servers import Cluster, further_servers


class ServerPair:
    """The two servers, which are named by their indexes, and the balancers in front of them."""

    def __init__(self, servers: Sequence[Cluster], ways_to_etcd: Sequence[Balancer]) -> None:
        self.servers = servers
        self.balancers: list[Balancer] = []
        self._ways_to_etcd = ways_to_etcd

    @contextmanager
    def balancer(self, *urls: str) -> Iterator[Balancer]:
        """Run a balancer that the faults meet. urls: of a proxy for each server, if there are proxies."""
        with balancer_of(*(urls or [server.url for server in self.servers])) as balancer:
            self.balancers.append(balancer)
            try:
                yield balancer
            finally:
                self.balancers.remove(balancer)

    def removed(self, server: int) -> AbstractContextManager[None]:
        """Give a server no new connections within the block."""
        return self._in_each_balancer(lambda balancer: balancer.removed(server))

    def vanished(self, server: int, listed_seconds: float = 0) -> AbstractContextManager[None]:
        """See `Balancer.vanished`."""
        return self._in_each_balancer(lambda balancer: balancer.vanished(server, listed_seconds))

    def stall(self, seconds: float) -> None:
        """See `Balancer.stall`."""
        for balancer in self.balancers:
            balancer.stall(seconds)

    @contextmanager
    def without_etcd(self, server: int) -> Iterator[None]:
        """Cut a server off from etcd within the block. It keeps its connections, and gets no new ones."""
        with self.removed(server):
            with self._ways_to_etcd[server].vanished(0):
                yield
            self.servers[server].wait_until_ready()

    @contextmanager
    def killed(self, server: int) -> Iterator[None]:
        """Kill a server for the block. It gets connections again once it is ready."""
        with self.removed(server):
            with self.servers[server].server.killed():
                yield
            self.servers[server].wait_until_ready()

    def restart_in_turn(self) -> None:
        """Restart one server, and the other as soon as the first is ready."""
        for server in range(len(self.servers)):
            with self.killed(server):
                pass

    @contextmanager
    def _in_each_balancer(self, fault: Callable[[Balancer], AbstractContextManager[None]]) -> Iterator[None]:
        with ExitStack() as faults:
            for balancer in self.balancers:
                faults.enter_context(fault(balancer))
            yield


@contextmanager
def server_pair(cluster: Cluster, folder: Path) -> Iterator[ServerPair]:
    """Run the two servers until the block ends. Their logs stay in `folder`."""
    with (
        balancer_of(cluster.etcd_url) as first,
        balancer_of(cluster.etcd_url) as second,
        further_servers(cluster, [first.url, second.url], folder) as servers,
    ):
        yield ServerPair(servers, [first, second])
