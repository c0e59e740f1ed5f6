"""`kruntimes guard` as a process: its files, its ports and its end."""

import json
import ssl
from contextlib import closing
from http.client import HTTPSConnection

import pytest
import trustme

from embedded.place import ADMINISTRATOR, embedded_place
from kruntimes_core.cli.main import main
from realcluster.scheduler import FREE_PORTS, SchedulerProcess

SECRET, RENEWED = "thefirstsecret0123456789", "thesecondsecret0123456789"
REVIEW = json.dumps({"request": {"uid": "1", "oldObject": {"metadata": {"name": "stranger"}}}})


def issue(folder, secret=SECRET):
    """Write new files, and return the context of a client that trusts only the new certificate."""
    authority, trusting = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    certificate = authority.issue_cert("127.0.0.1")
    certificate.cert_chain_pems[0].write_to_path(folder / "tls.crt")
    certificate.private_key_pem.write_to_path(folder / "tls.key")
    (folder / "secret").write_text(secret, encoding="utf-8")
    authority.configure_trust(trusting)
    return trusting


def files(folder):
    return [f"--cert-dir={folder}", f"--path-secret-file={folder}/secret"]


@pytest.mark.slow
@pytest.mark.parametrize("at_start", ["", "import truststore; truststore.inject_into_ssl()"])
def test_it_answers_only_on_its_path_and_takes_up_renewed_files(tmp_path, monkeypatch, at_start):
    # pip-system-certs makes that call when Python starts.
    (tmp_path / "sitecustomize.py").write_text(at_start)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))

    def post(trusting, secret, body=REVIEW):
        with closing(HTTPSConnection(guard.address("webhook"), context=trusting, timeout=30)) as connection:
            connection.request("POST", f"/review/{secret}?timeout=15s", body)
            response = connection.getresponse()
            return json.load(response)["response"] if response.status == 200 else response.status

    first, allowed = issue(tmp_path), {"uid": "1", "allowed": True}
    with embedded_place() as place:
        kubeconfig = f"--kubeconfig={place.kubeconfig_of(ADMINISTRATOR, tmp_path)}"
        ports = [port.replace("debug", "webhook") for port in FREE_PORTS]
        guard = SchedulerProcess([kubeconfig, *files(tmp_path), *ports], subcommand="guard")
        try:
            guard.says("following")
            guard.wait_until(lambda: guard.get("probes", "/readyz")[0] == 200)
            assert [post(first, SECRET), post(first, RENEWED), post(first, "%ff")] == [allowed, 404, 404]
            assert [post(first, SECRET, body) for body in ("{", "[]", "{}")] == [400] * 3
            second = issue(tmp_path, f"\ufeff{RENEWED}\r\n")
            assert [post(second, RENEWED), post(second, SECRET)] == [allowed, 404]
            (tmp_path / "tls.key").write_text("half")
            (tmp_path / "secret").unlink()
            assert post(second, RENEWED) == allowed
            assert (
                'kruntimes_guard_requests_total{result="allowed"} 3.0' in guard.get("metrics", "/metrics")[1]
            )
            assert guard.stop() == 0
        finally:
            guard.kill()
    assert "secret0123" not in str(guard.all_lines())


@pytest.mark.parametrize(
    ("name", "content", "option", "cause"),
    [
        ("secret", None, "-v0", "cannot read"),
        ("secret", "short", "-v0", "has no usable secret"),
        ("tls.crt", None, "-v0", "cannot read tls.crt and tls.key"),
        ("tls.key", "no key", "-v0", "are not a certificate and its unencrypted key"),
        ("other", "", "--time-limit=-1m", "--time-limit is negative"),
        ("other", "", "--time-limit=60", "is not a valid duration"),
        ("other", "", "--webhook-bind-address=0", "cannot be switched off"),
    ],
)
def test_bad_input_gets_one_line(tmp_path, capsys, name, content, option, cause):
    issue(tmp_path)
    (tmp_path / name).unlink() if content is None else (tmp_path / name).write_text(content)
    assert main(["guard", *files(tmp_path), f"--kubeconfig={tmp_path}/none", option]) == 2
    (line,) = capsys.readouterr().err.splitlines()
    assert cause in line
