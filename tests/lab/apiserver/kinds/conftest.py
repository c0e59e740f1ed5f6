"""A server that begins, and its Pods."""

from __future__ import annotations

import pytest

from embedded.api import ResourceClient, new_api
from kruntimes_core.lab.apiserver.server import ApiServer


@pytest.fixture
def api() -> ApiServer:
    """A server without a network, as it is when it begins."""
    return new_api()


@pytest.fixture
def pods(api: ApiServer) -> ResourceClient:
    """Its Pods."""
    return ResourceClient(api, "pods")
