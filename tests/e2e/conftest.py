"""Fixtures of the tests in which the scheduler is a process on a real API server."""

from realcluster.fixtures import cluster, kubectl, namespace, service_account
from tests.e2e.bench import bench
from tests.e2e.electing import join, lease_log, traffic
from tests.e2e.hosts import proxy, start, work

__all__ = [
    "bench",
    "cluster",
    "join",
    "kubectl",
    "lease_log",
    "namespace",
    "proxy",
    "service_account",
    "start",
    "traffic",
    "work",
]
