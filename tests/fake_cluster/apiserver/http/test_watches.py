"""Watches over HTTP: bookmarks, expired versions and disconnects."""

from contextlib import closing

import pytest

from embedded.bodies import NAMESPACE, run_body
from embedded.place import serving
from kruntimes_core.fake_cluster.apiserver.http.embedded import EmbeddedServer
from realcluster.client import RUNS, Client, Watch


@pytest.mark.heavy
def test_bookmarks_are_sent_periodically_but_not_at_the_end_of_a_quiet_watch() -> None:
    def watched(server: EmbeddedServer) -> Watch:
        client = Client(server.url)
        return client.watch(RUNS, NAMESPACE, seconds=1, resourceVersion=version, allowWatchBookmarks="true")

    with serving(bookmark_seconds=0.01) as server:
        version = server.api.store.version
        with closing(watched(server)) as watch:
            assert watch.next() == {
                "type": "BOOKMARK",
                "object": {
                    "kind": "Run",
                    "apiVersion": "kruntimes.io/v1alpha1",
                    "metadata": {"resourceVersion": str(version)},
                },
            }
    with serving() as server, closing(watched(server)) as watch:
        assert list(watch) == []


def test_an_expired_version_gives_an_error_event_in_a_200_response() -> None:
    with serving() as server:
        start = server.api.store.version
        Client(server.url).create(RUNS, run_body(), NAMESPACE)
        server.api.store.forget()
        with closing(Client(server.url).watch(RUNS, NAMESPACE, resourceVersion=start)) as watch:
            (event,) = watch
        assert (watch.status, event["type"]) == (200, "ERROR")
        assert (event["object"]["code"], event["object"]["reason"]) == (410, "Expired")


def test_a_disconnect_removes_the_listener_of_a_watch() -> None:
    with serving() as server:
        listeners = server.api.store.table("runs.kruntimes.io").history.listeners
        with closing(Client(server.url).watch(RUNS, NAMESPACE)):
            assert len(listeners) == 1
        # The next request is served after the server has noticed that the first connection is gone.
        while listeners:
            Client(server.url).request("GET", "/healthz")


def test_a_form_that_no_event_can_have_gives_an_error_event() -> None:
    accept = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"
    with serving() as server:
        client = Client(server.url)
        client.create(RUNS, run_body(), NAMESPACE)
        with closing(client.watch(RUNS, NAMESPACE, accept=accept)) as watch:
            (event,) = watch
    assert (event["type"], event["object"]["code"]) == ("ERROR", 500)
