"""A plugin reads Runs and the metrics API without giving versions, through a real aggregation layer."""

import base64
import json
import ssl
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Event, Thread

import trustme
import yaml

from realcluster.access import RULES
from realcluster.client import Resource
from realcluster.scheduler import COMMAND, STEADY
from realcluster.workload import placed
from tests.cli.plugin_folder import PluginFolder
from tests.e2e.schedulers import mentioning

API_SERVICES = Resource("apiregistration.k8s.io", "v1", "apiservices")
METRICS = Resource("metrics.k8s.io", "v1beta1", "pods")
API_SERVICE = "v1beta1.metrics.k8s.io"
PLUGIN = """
from kruntimes_core import Reject, Watch, hookimpl

class {name}:
    reasons = {"NotMeasured": "a measured Pod"}
    watches = {
        "cpu": Watch("pods.metrics.k8s.io", namespace="NAMESPACE", keep=lambda found: found["kind"]),
        "runs": Watch("runs.kruntimes.io", namespace="NAMESPACE", keep=lambda run: run["apiVersion"]),
    }

    @hookimpl
    def filter(self, pod, watched):
        assert set(watched["runs"].values()) <= {"kruntimes.io/v1alpha1"}
        return None if watched["cpu"].get(f"NAMESPACE/{pod.name}") == "PodMetrics" else Reject("NotMeasured")
"""


@contextmanager
def metrics_server(cluster, namespace, up):
    """As metrics-server: lists have no resourceVersion and no pages. It has measured the Pod py-1."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            path, body = self.path.partition("?")[0], {}
            if path == "/apis/metrics.k8s.io/v1beta1":
                pods = {"name": "pods", "kind": "PodMetrics", "namespaced": True, "verbs": ["get", "list"]}
                body = {"kind": "APIResourceList", "groupVersion": path[6:], "resources": [pods]}
            elif path == METRICS.path(namespace):
                items = [{"metadata": {"name": "py-1", "namespace": namespace}, "containers": []}]
                body = {"kind": "PodMetricsList", "metadata": {}, "items": items}
            encoded = json.dumps({"apiVersion": "metrics.k8s.io/v1beta1", **body}).encode()
            self.send_response(503 if not up.is_set() else 200 if body else 404)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(encoded)))
            self.end_headers()
            self.wfile.write(encoded)

        def log_message(self, *_):
            pass

    client, authority, context = cluster.client(), trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert(f"metrics.{namespace}.svc").configure_cert(context)
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        service = {
            "metadata": {"name": "metrics"},
            "spec": {"type": "ExternalName", "externalName": "localhost"},
        }
        spec = {
            "group": METRICS.group,
            "version": METRICS.version,
            "service": {"namespace": namespace, "name": "metrics", "port": server.server_port},
            "caBundle": base64.b64encode(authority.cert_pem.bytes()).decode(),
            "groupPriorityMinimum": 100,
            "versionPriority": 100,
        }
        try:
            assert client.create(Resource("", "v1", "services"), service, namespace).status == 201
            assert (
                client.create(API_SERVICES, {"metadata": {"name": API_SERVICE}, "spec": spec}).status == 201
            )
            yield
        finally:
            client.delete(API_SERVICES, API_SERVICE)
            server.shutdown()


def test_runs_wait_until_the_metrics_api_is_installed_and_available(
    cluster, work, start, service_account, tmp_path
):
    client, account, up = cluster.client(), service_account(RULES), Event()
    site = PluginFolder(tmp_path / "site")
    site.install("acme", {"Measured": PLUGIN.replace("NAMESPACE", work.namespace)})
    configuration = tmp_path / "measured.yaml"
    configuration.write_text(f"{STEADY}\nplugins: {{enabled: [Measured]}}\n")
    whom = f"--serviceaccount={account.namespace}:{account.name}"
    printed = site.run("config", "rbac", "--config", configuration, "-o", "manifests", whom)
    for one in yaml.safe_load(printed.stdout)["items"]:
        resource = Resource("rbac.authorization.k8s.io", "v1", f"{one['kind'].lower()}s")
        assert client.create(resource, one, work.namespace).status == 201
    for name in ("py-0", "py-1"):
        work.pod(name, runtime="py")
    work.run("r", runtime="py")

    def planned():
        where = ("--kubeconfig", cluster.kubeconfig, "-n", work.namespace)
        return site.run("plan", "--live", *where, "--config", configuration).stdout

    def responds(status):
        cluster.server.wait_until(
            lambda: client.request("GET", METRICS.path(work.namespace)).status == status, 60, f"a {status}"
        )

    program = ("env", f"PYTHONPATH={site.root}", COMMAND)
    scheduler = start(token=account.token, program=program, configuration=configuration.read_text())
    work.wait_for("r", mentioning("it has no API group metrics.k8s.io"))
    with metrics_server(cluster, work.namespace, up):
        responds(503)
        assert "the server of metrics.k8s.io is unavailable" in " ".join(planned().split())
        up.set()
        responds(200)
        work.wait_for("r", lambda status: placed(status) and status["assignedPod"] == "py-1")
        scheduler.says_like("cannot be watched: listing it every 15 s")
        assert scheduler.metric("plugin_watch_following", plugin="Measured") == 1
    responds(404)
