"""`Cluster.delete_run`, and the field `source` of a Run."""

import pytest

import needs
from kruntimes_core import Watch
from kruntimes_core.testing import Cluster
from tests.testing.watching_plugins import cluster_with, requiring

REPO = {"repoURL": "https://example.com/a.git", "commitSHA": "abc"}


@pytest.fixture
def cluster():
    cluster = Cluster()
    cluster.pods("py-0", runs=1)
    return cluster


@pytest.mark.parametrize("started", [False, True])
def test_a_deleted_run_frees_its_capacity(cluster, started):
    cluster.submit("a", "b")
    assert cluster.waiting == ["b"]
    cluster.advance(1 if started else 0)
    cluster.delete_run("a")
    assert cluster.run("b").pod == "py-0"
    cluster.advance(60)
    assert cluster.placed == ["a", "b"]


def test_a_deleted_run_leaves_the_queue_and_cannot_be_deleted_again(cluster):
    cluster.submit("a", "b", "c")
    assert cluster.waiting == ["b", "c"]
    cluster.delete_run("b")
    assert cluster.waiting == ["c"]
    with pytest.raises(LookupError, match="has no Run 'b'"):
        cluster.delete_run("b")


def test_a_new_run_with_the_name_of_a_deleted_one_inherits_no_decision(cluster):
    cluster.place("a")
    cluster.delete_run("a")
    cluster.running("a", on="py-0")
    assert (cluster.run("a").phase, cluster.run("a").reason) == ("Running", None)


def test_a_run_that_is_deleted_before_its_retry_is_not_retried(cluster):
    cluster.place("a", max_attempts=2)
    cluster.end("a", phase="Failed")
    cluster.delete_run("a")
    cluster.advance(120)
    assert cluster.place("a").pod == "py-0"


def test_watches_see_the_source_until_the_run_is_deleted():
    watch = Watch("runs.kruntimes.io", keep=lambda run: run["spec"]["source"] == REPO)
    cluster = cluster_with(requiring(watch, "team-a/old"))
    cluster.running("old", on="py-0", source=REPO)
    assert cluster.place("a").pod == "py-0"
    cluster.delete_run("old")
    assert cluster.place("b").reason == "Absent"


@pytest.mark.parametrize("kind", ["Run", "Pod"])
def test_delete_points_to_the_method_for_runs_and_pods(cluster, kind):
    with pytest.raises(LookupError, match=rf"call delete_{kind.lower()}\('a'\)"):
        cluster.delete(kind, "team-a/a")


@pytest.mark.parametrize(
    ("source", "function", "cause"),
    [
        pytest.param(
            {"inline": "1", "repoURL": "x"}, False, "inline and repoURL exclude each other", marks=needs.CEL
        ),
        pytest.param({"commitSHA": "abc"}, False, "commitSHA needs a repoURL", marks=needs.CEL),
        ({"repoURL": 1}, False, "repoURL.*string"),
        ({"repoURL": "x" * 2049}, False, "2048"),
        pytest.param({"inline": "1", "inlinePath": "a.py"}, False, "only for a function", marks=needs.CEL),
        pytest.param({"inline": "1"}, True, "needs an inlinePath", marks=needs.CEL),
        pytest.param({"inline": "1", "inlinePath": "../a.py"}, True, "relative path", marks=needs.CEL),
    ],
)
def test_a_source_that_the_api_refuses_adds_no_run(cluster, source, function, cause):
    with pytest.raises(ValueError, match=f"^the API refuses this source: spec.*{cause}"):
        cluster.place("a", source=source, function=function)
    assert cluster.place("a", source=REPO, function=function).pod == "py-0"


def test_a_bare_url_is_refused_as_a_source(cluster):
    with pytest.raises(TypeError, match="source"):
        cluster.place("a", source=REPO["repoURL"])
