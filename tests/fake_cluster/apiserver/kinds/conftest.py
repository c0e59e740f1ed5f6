"""Fixtures: a new API server, and a client for its Pods."""

import pytest

from embedded.api import ResourceClient, new_api
from kruntimes_core.fake_cluster.apiserver.server import ApiServer


@pytest.fixture
def api() -> ApiServer:
    """A new API server without a network."""
    return new_api()


@pytest.fixture
def pods(api: ApiServer) -> ResourceClient:
    """A client for the server's Pods."""
    return ResourceClient(api, "pods")
