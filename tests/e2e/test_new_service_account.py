"""After its ServiceAccount was deleted and created again, a Pod's log gives advice that works."""

import sys
from contextlib import contextmanager
from urllib.parse import urlsplit

import pytest
import trustme

from realcluster.access import ELECTING_RULES, RULES
from realcluster.client import SERVICE_ACCOUNTS
from realcluster.scheduler import FREE_PORTS, SchedulerProcess
from realcluster.workload import placed

IN_A_POD = """
import pathlib, sys
from kruntimes_core.cli.start import start
from kruntimes_core.cluster.client import connection
connection.SERVICE_ACCOUNT = pathlib.Path(sys.argv.pop(1))
sys.exit(start())
"""
ADVICE = "if the ServiceAccount was deleted and created again, delete the {}'s Pods to get a new token"


@pytest.fixture
def account(service_account):
    return service_account([*RULES, *ELECTING_RULES])


@pytest.fixture
def pod(cluster, server, account, namespace, tmp_path, monkeypatch):
    """Starts a process as in a new Pod, or with `new_token=False` as in a restarted container."""
    address = urlsplit(cluster.url)
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", address.hostname)
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", str(address.port))
    (tmp_path / "ca.crt").write_bytes(cluster.ca_file.read_bytes())
    (tmp_path / "namespace").write_text(namespace)

    @contextmanager
    def start(subcommand, *arguments, new_token=True):
        if new_token:
            request = {"metadata": {"name": account.name}, "spec": {}}
            response = server.create(SERVICE_ACCOUNTS, request, namespace, "token")
            (tmp_path / "token").write_text(response.body["status"]["token"])
        program = (sys.executable, "-c", IN_A_POD, str(tmp_path))
        process = SchedulerProcess([f"--namespaces={namespace}", *arguments], program, subcommand)
        try:
            yield process
        finally:
            process.kill()

    return start


def create_again(server, account):
    assert server.delete(SERVICE_ACCOUNTS, account.name, account.namespace).status == 200
    created = server.create(SERVICE_ACCOUNTS, {"metadata": {"name": account.name}}, account.namespace)
    assert created.status == 201


def test_the_scheduler_says_to_delete_its_pods_and_a_new_one_places(pod, server, account, work):
    options = ["--leader-elect", *FREE_PORTS]
    work.pod("py-0", runs=1_000)
    with pod("scheduler", *options) as scheduler:
        scheduler.says("deciding")
        create_again(server, account)
        names = iter(range(1_000))

        def advises():
            # The API server remembers a valid token for some seconds, and open watches go on.
            work.run(f"r{next(names)}")
            work.beat("py-0")
            return ADVICE.format("scheduler") in str(scheduler.lines)

        scheduler.wait_until(advises, 40)
        assert "log in again" not in str(scheduler.lines)
    work.run("last")
    with pod("scheduler", *options) as scheduler:
        scheduler.says("deciding")
        work.beat("py-0")
        work.wait_for("last", placed)


def test_a_restarted_guard_says_to_delete_its_pods(pod, server, account, tmp_path):
    certificate = trustme.CA().issue_cert("127.0.0.1")
    certificate.cert_chain_pems[0].write_to_path(tmp_path / "tls.crt")
    certificate.private_key_pem.write_to_path(tmp_path / "tls.key")
    (tmp_path / "secret").write_text("thefirstsecret0123456789")
    ports = [port.replace("debug", "webhook") for port in FREE_PORTS]
    options = [f"--cert-dir={tmp_path}", f"--path-secret-file={tmp_path}/secret", *ports]
    request = {"metadata": {"name": account.name}, "spec": {}}
    unused = server.create(SERVICE_ACCOUNTS, request, account.namespace, "token").body["status"]["token"]
    (tmp_path / "token").write_text(unused)
    create_again(server, account)
    with pod("guard", *options, new_token=False) as guard:
        assert guard.wait() == 2
        assert ADVICE.format("guard") in str(guard.all_lines())
    with pod("guard", *options) as guard:
        guard.says("following")
