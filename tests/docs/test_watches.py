"""The page on reading the cluster: its examples are correct, and its limit is that of the code."""

import json
import runpy
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread
from unittest.mock import Mock
from urllib.error import HTTPError

import pytest
import yaml

from kruntimes_core.cli.main import main
from kruntimes_core.model.bounded import KIB
from kruntimes_core.model.kept_values import LARGEST_VALUE
from kruntimes_core.testing import Cluster
from kruntimes_core.testing.api_server import serve_api
from tests.docs.pages import ROOT, page

PAGE = page("docs/plugins/reading-the-cluster.md")


def test_the_documented_size_limit_of_a_watched_value_matches_the_code() -> None:
    assert f"at most {LARGEST_VALUE // KIB} KiB" in PAGE.text


@pytest.mark.heavy
@pytest.mark.parametrize("name", ["same_repo", "measured_cpu", "over_budget", "recycle", "licence_seats"])
def test_an_example_passes_the_strict_checks(name: str) -> None:
    assert main(["plugins", "check", "--strict", str(ROOT / f"docs/examples/watches/{name}.py")]) == 0


def example(name: str) -> dict:
    return runpy.run_path(str(ROOT / f"docs/examples/watches/{name}.py"))


@pytest.mark.parametrize(("weight", "pod"), [(1, "py-0"), (None, "py-1")])
def test_same_repo_wins_against_least_loaded_without_a_weight(weight: int | None, pod: str) -> None:
    plugin = example("same_repo")["SameRepo"]
    cluster = Cluster()
    cluster.enable(plugin, weight=weight)
    cluster.pods("py-0", "py-1")
    cluster.running("first", on="py-1", labels={"repo": "web"})
    assert cluster.place("second", labels={"repo": "web"}).pod == pod


@pytest.mark.parametrize(("phase", "pod"), [("Succeeded", "py-2"), ("Failed", "py-1")])
def test_same_repo_takes_no_failed_run_for_a_warm_cache(phase: str, pod: str) -> None:
    cluster = Cluster()
    cluster.enable(example("same_repo")["SameRepo"])
    cluster.pods("py-0", "py-1", "py-2")
    cluster.running("first", on="py-1", labels={"repo": "web"})
    cluster.end("first")
    cluster.advance(10)
    cluster.running("second", on="py-2", labels={"repo": "web"})
    cluster.end("second", phase=phase)
    assert cluster.place("third", labels={"repo": "web"}).pod == pod


def test_a_tenant_waits_while_the_config_map_says_that_it_is_over_budget() -> None:
    cluster = Cluster()
    cluster.enable(example("over_budget")["OverBudget"])
    cluster.pods("py-0", runs=4)
    assert cluster.place("early", labels={"tenant": "red"}).pod == "py-0"
    cluster.config_map("budgets", {"overBudget": "blue red"}, namespace="ops")
    assert cluster.place("red", labels={"tenant": "red"}).reason == "OverBudget"
    assert cluster.place("green", labels={"tenant": "green"}).pod == "py-0"
    assert cluster.place("nobody").pod == "py-0"
    cluster.config_map("budgets", {"overBudget": ""}, namespace="ops")
    assert cluster.run("red").pod == "py-0"


@pytest.fixture
def billing():
    """A billing service on loopback that reports its `tenants`, or fails if they are None."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(503 if server.tenants is None else 200)
            self.end_headers()
            self.wfile.write(json.dumps({"overBudget": server.tenants}).encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.mark.slow
def test_the_program_writes_only_what_changed_and_keeps_the_data_in_an_outage(billing, tmp_path) -> None:
    from kubernetes import client, config

    program, url = example("copy_budgets"), f"http://127.0.0.1:{billing.server_port}/"
    with serve_api(tmp_path) as server, config.new_client_from_config(str(server.kubeconfig)) as connection:
        api = client.CoreV1Api(connection)
        api.create_namespace({"metadata": {"name": "ops"}})
        api.create_namespaced_config_map("ops", {"metadata": {"name": "budgets"}})
        api = Mock(wraps=api)

        def copied(tenants):
            billing.tenants = tenants
            program["copy_budgets"](url, api)
            return stored()

        def stored():
            config_map = api.read_namespaced_config_map("budgets", "ops")
            return example("over_budget")["tenants_in"](connection.sanitize_for_serialization(config_map))

        assert copied(["red", "blue"]) == copied(["blue", "red"]) == ["blue", "red"]
        assert api.replace_namespaced_config_map.call_count == 1
        with pytest.raises(HTTPError) as failure:
            copied(None)
        failure.value.close()
        assert stored() == ["blue", "red"]
        assert copied([]) is None


def test_the_first_example_of_label_filter_needs_no_label_that_a_runtime_would_have_to_set() -> None:
    readme = (ROOT / "plugins/kruntimes-label-filter/README.md").read_text()
    (entry,) = yaml.safe_load(readme.partition("```yaml")[2].partition("```")[0])["plugins"]["enabled"]
    cluster = Cluster()
    cluster.enable(entry["name"], arguments=entry["arguments"])
    nodes = {
        "gpu": {"nvidia.com/gpu.product": "NVIDIA-A100-SXM4-40GB"},
        "cheap": {"karpenter.sh/capacity-type": "spot"},
        "plain": {},
    }
    for name, labels in nodes.items():
        cluster.node(name, labels)
        cluster.pods(name, node=name)
    assert cluster.place("a", labels={"gpu": ""}).pod == "gpu"
    assert cluster.place("b", labels={"tier": "gold"}).pod == "plain"
    cluster.label_pod("cheap", {"maintenance": "true"})
    assert cluster.place("c").rejections == {"gpu": "PodReserved", "cheap": "PodLabelsMismatch"}
