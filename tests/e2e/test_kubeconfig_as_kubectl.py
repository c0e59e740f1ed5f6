"""With each kubeconfig, the real kubectl and kruntimes are the same user, or both fail."""

# ruff: noqa: S105, S106

import asyncio
import json
import os
import subprocess
import time
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from whoami import (
    INTERMEDIATE,
    ROOT,
    STRANGER,
    V1,
    ask,
    config,
    credential,
    encoded,
    jwt,
    login,
    pair,
    script,
    serving,
    transport_of,
    without_key_identifiers,
)

from kruntimes_core.cluster.client.connection import connect_by_kubeconfig
from kruntimes_core.cluster.client.transport import TransportError
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.model.messages import InputError

CERTIFICATE, KEY = pair("ann")
FILES = {"client-certificate": "ann.crt", "client-key": "ann.key"}
DATA = {"client-certificate-data": encoded(CERTIFICATE), "client-key-data": encoded(KEY)}
TOKEN, ANN, BETA = {"token": "t"}, {"certificate": ["ann"]}, f"{V1}beta1"
CA = "certificate-authority-data"
SUBJECT, DAY = x509.Name.from_rfc4514_string("CN=kubernetes"), timedelta(days=1)
VALID = jwt(time.time() + 86_400)


def bearer(token):
    return {"authorization": [f"Bearer {token}"]}


def oidc(**settings):
    known = {"idp-issuer-url": "https://127.0.0.1:1", "client-id": "id", **settings}
    return {"auth-provider": {"name": "oidc", "config": known}}


def prints(command, **changed):
    return login(args=[command], **changed)


T, FETCHED = bearer("t"), credential(token="fetched")
AS_YAML = f"""apiVersion: {V1}
kind: ExecCredential
status:
  token: fetched
  expirationTimestamp: 2999-01-01T00:00:00Z
"""
# The user, and who that is; a text means that both fail, and is part of our error.
USERS = {
    "token": (TOKEN, T),
    "token with a line break": ({"token": "t\n"}, "line break"),
    "token that is a number": ({"token": 123}, "token of the user u is of the wrong type"),
    "empty and unknown fields": ({**TOKEN, "tokenFile": "", "exec": None, "as": "", "colour": 1}, T),
    "tokenFile with a line break": ({"tokenFile": "token"}, bearer("filed")),
    "tokenFile before token": ({**TOKEN, "tokenFile": "token"}, bearer("filed")),
    "token for a missing tokenFile": ({**TOKEN, "tokenFile": "none"}, T),
    "missing tokenFile": ({"tokenFile": "none"}, "tokenFile"),
    "password": ({"username": "a", "password": "ä"}, {"authorization": [f"Basic {encoded('a:ä')}"]}),
    "username alone": ({"username": "a"}, {"authorization": [f"Basic {encoded('a:')}"]}),
    "token and password": ({**TOKEN, "username": "a", "password": "b"}, "both token and username"),
    "certificate files": (FILES, ANN),
    "certificate data and token": (DATA | TOKEN, ANN | T),
    "certificate file and key data": (
        {"client-certificate": "ann.crt", "client-key-data": encoded(KEY)},
        ANN,
    ),
    "certificate twice": (FILES | DATA, "both client-certificate and client-certificate-data"),
    "certificate without key": ({"client-certificate": "ann.crt"}, "no client-key"),
    "key without certificate": ({**TOKEN, "client-key": "none"}, T),
    "key of another": (DATA | {"client-key-data": encoded(pair("bob")[1])}, "client certificate"),
    "impersonation": (
        {
            **TOKEN,
            "as": "zoë",
            "as-uid": "7",
            "as-groups": ["a", "b"],
            "as-user-extra": {"x.io/y": ["1", "2"]},
        },
        {
            **T,
            "impersonate-user": ["zoë".encode().decode("latin-1")],
            "impersonate-uid": ["7"],
            "impersonate-group": ["a", "b"],
            "impersonate-extra-x.io/y": ["1", "2"],
        },
    ),
    "groups without a user": ({**TOKEN, "as-groups": ["a"]}, "as-groups without as"),
    "impersonation with a line break": ({**TOKEN, "as": "a\nb: c"}, "control character in as"),
    "relative exec": (prints(FETCHED), bearer("fetched")),
    "exec with a certificate and a token": (
        prints(credential(token="t", clientCertificateData=CERTIFICATE, clientKeyData=KEY)),
        ANN | T,
    ),
    "exec prints YAML": (prints(f"printf %s '{AS_YAML}'"), bearer("fetched")),
    "exec prints broken YAML": (prints("echo 'status: [secret'"), "is neither JSON nor YAML"),
    "exec with env": (prints('eval "$DO"', env=[{"name": "DO", "value": FETCHED}]), bearer("fetched")),
    "token before exec": (TOKEN | prints(FETCHED), T),
    "certificate before exec": (FILES | prints(FETCHED), ANN),
    "exec v1beta1": (prints(credential(BETA, token="t"), apiVersion=BETA, interactiveMode=None), T),
    "exec v1 without a mode": (prints(FETCHED, interactiveMode=None), "interactiveMode"),
    "exec that needs a terminal": (prints(FETCHED, interactiveMode="Always"), "not a terminal"),
    "exec v1alpha1": (prints(FETCHED, apiVersion=f"{V1}alpha1"), "apiVersion"),
    "exec answers in another version": (prints(credential(BETA, token="t")), "ExecCredential"),
    "exec fails": (prints(f"{FETCHED}; echo no luck >&2; exit 3"), "returned 3: no luck"),
    "exec is missing": (login(command="no-such-login", installHint="ask\nAnn"), "not installed: ask Ann"),
    "oidc": (oidc(**{"id-token": VALID}), bearer(VALID)),
    "token before oidc": (TOKEN | oidc(**{"id-token": VALID}), T),
    "oidc that has expired": (oidc(**{"id-token": jwt(1)}), "id-token has expired"),
    "oidc and exec": (oidc() | prints(FETCHED), "both exec and auth-provider"),
    "gcp": ({"auth-provider": {"name": "gcp", "config": {"access-token": "t"}}}, "auth-provider 'gcp'"),
}
CLUSTERS = {
    "relative CA": ({CA: None, "certificate-authority": "ca.crt"}, T),
    "CA twice": ({"certificate-authority": "ca.crt"}, "both certificate-authority and"),
    "intermediate CA": ({CA: encoded(INTERMEDIATE.cert_pem.bytes())}, T),
    "CA without key identifiers": ({CA: encoded(without_key_identifiers(ROOT))}, T),
    "bundle with a comment": (
        {CA: encoded(STRANGER.cert_pem.bytes() + "# é\n".encode() + ROOT.cert_pem.bytes())},
        T,
    ),
    "another CA": ({CA: encoded(STRANGER.cert_pem.bytes())}, "not trusted"),
    "CA that is not PEM": ({CA: encoded("text")}, "not PEM"),
    "no CA": ({CA: None}, "not trusted"),
    "insecure": ({CA: None, "insecure-skip-tls-verify": True}, T),
    "insecure with a CA": ({"insecure-skip-tls-verify": True}, "both insecure-skip-tls-verify"),
    "insecure as text": ({CA: None, "insecure-skip-tls-verify": "false"}, "write true or false"),
    "server name": ({"tls-server-name": "kubernetes", "disable-compression": True}, T),
    "server name that is only the common name": ({"tls-server-name": "common"}, "not trusted"),
    "proxy of no known kind": ({"proxy-url": "ftp://127.0.0.1:1"}, "proxy-url"),
}


@pytest.fixture(scope="module")
def server():
    with serving() as started:
        yield started


class Both:
    """kubectl and kruntimes with the same files, which are not in the working directory."""

    def __init__(self, folder: Path, kubectl: str) -> None:
        self.folder, self.kubectl = folder, kubectl
        self.environment = {"HOME": str(folder), "PATH": f"{Path(kubectl).parent}:{os.defpath}"}
        ca = ROOT.cert_pem.bytes().decode()
        for name, text in {"token": "filed\n", "ann.crt": CERTIFICATE, "ann.key": KEY, "ca.crt": ca}.items():
            (folder / name).write_text(text)
        script(folder / "login", 'eval "$1"')

    def write(self, files: dict[str, object]) -> None:
        for name, content in files.items():
            (self.folder / name).parent.mkdir(exist_ok=True)
            (self.folder / name).write_text(content if isinstance(content, str) else json.dumps(content))
        self.environment["KUBECONFIG"] = ":".join(str(self.folder / name) for name in ["missing", *files])

    def theirs(self):
        command = [self.kubectl, "get", "--raw=/whoami"]
        done = subprocess.run(
            command, env=self.environment, input="", capture_output=True, text=True, check=False
        )
        return done.stderr if done.returncode else json.loads(done.stdout)

    def ours(self):
        async def main():
            connection = await connect_by_kubeconfig(None, None, self.environment, SystemClock())
            async with transport_of(connection) as transport:
                return await ask(transport)

        try:
            return asyncio.run(main())
        except (InputError, TransportError) as error:
            return str(error)

    def agree(self, wanted, files: dict[str, object]) -> None:
        self.write(files)
        ours, theirs = self.ours(), self.theirs()
        if isinstance(wanted, str):
            assert isinstance(theirs, str)
            assert wanted in ours
        else:
            assert ours == theirs == wanted


@pytest.fixture
def both(tmp_path, kubectl):
    return Both(tmp_path, kubectl)


@pytest.mark.parametrize(("user", "wanted"), USERS.values(), ids=USERS)
def test_a_user_entry_works_as_in_kubectl(both, server, user, wanted):
    both.agree(wanted, {"config": config(server.url, user)})


@pytest.mark.parametrize(("cluster", "wanted"), CLUSTERS.values(), ids=CLUSTERS)
def test_a_cluster_entry_works_as_in_kubectl(both, server, cluster, wanted):
    both.agree(wanted, {"config": config(server.url, TOKEN, cluster)})


def authority_named_kubernetes(*, key_identifier: bool) -> tuple[bytes, ec.EllipticCurvePrivateKey]:
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    builder = x509.CertificateBuilder(SUBJECT, SUBJECT, key.public_key(), 1, now - DAY, now + DAY)
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    if key_identifier:
        identifier = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
        builder = builder.add_extension(identifier, critical=False)
    return builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM), key


def serve_signed_by(server, signer, folder: Path, *, key_identifier: bool) -> None:
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    builder = x509.CertificateBuilder(SUBJECT, x509.Name([]), key.public_key(), 2, now - DAY, now + DAY)
    names = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    builder = builder.add_extension(names, critical=True)
    if key_identifier:
        identifier = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key())
        builder = builder.add_extension(identifier, critical=False)
    (folder / "server.pem").write_bytes(
        builder.sign(signer, hashes.SHA256()).public_bytes(Encoding.PEM)
        + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    )
    server.tls.load_cert_chain(folder / "server.pem")


@pytest.mark.parametrize("key_identifier", [True, False], ids=["signer has one", "the other has one"])
def test_a_bundle_of_two_authorities_of_one_subject_works_in_both_orders(both, key_identifier):
    right, signer = authority_named_kubernetes(key_identifier=key_identifier)
    wrong, _ = authority_named_kubernetes(key_identifier=not key_identifier)
    also_wrong, _ = authority_named_kubernetes(key_identifier=False)
    with serving() as server:
        serve_signed_by(server, signer, both.folder, key_identifier=key_identifier)
        for bundle, wanted in (
            (right + wrong, ANN),
            (wrong + right, ANN),
            (wrong + also_wrong, "not trusted"),
        ):
            both.agree(wanted, {"config": config(server.url, DATA, {CA: encoded(bundle)})})


@pytest.mark.parametrize(
    ("first", "wanted"),
    [
        ("\n# nothing\n", bearer("filed")),
        ({"current-context": "", "users": None}, bearer("filed")),
        ({"users": [{"name": "u", "user": TOKEN}]}, T),
        ({"users": [{"name": "u", "user": {"tokenFile": "../token"}}]}, bearer("filed")),
        ({"users": [{"name": "u", "user": {"tokenFile": "token"}}]}, "first/token"),
        ({"users": [{"name": "other", "user": TOKEN}] * 2}, "two users named 'other'"),
        ({"kind": "Pod"}, "its kind is not Config"),
        ("a: [b", "first/config:1"),
    ],
    ids=str,
)
def test_several_files_are_merged_as_in_kubectl(both, server, first, wanted):
    both.agree(wanted, {"first/config": first, "config": config(server.url, {"tokenFile": "token"})})


def test_plain_http_through_a_proxy_has_impersonation_and_no_credentials(both):
    with serving(secure=False) as proxy:
        # The proxy responds itself: the name is never resolved.
        cluster = {"proxy-url": proxy.url.replace("//", "//me:pw@")}
        wanted = {"impersonate-user": ["a"], "proxy-authorization": [f"Basic {encoded('me:pw')}"]}
        both.agree(wanted, {"config": config("http://api.invalid", {**TOKEN, "as": "a"}, cluster)})


def test_an_exec_plugin_gets_the_same_exec_info_as_from_kubectl(both, server):
    told = both.folder / "told"
    user = prints(f'printf "%s\\n" "$KUBERNETES_EXEC_INFO" >> {told}; {FETCHED}', provideClusterInfo=True)
    extensions = [{"name": "client.authentication.k8s.io/exec", "extension": {"audience": "a"}}]
    cluster = {CA: None, "certificate-authority": "ca.crt", "tls-server-name": "kubernetes"}
    both.agree(bearer("fetched"), {"config": config(server.url, user, {**cluster, "extensions": extensions})})
    ours, theirs = map(json.loads, filter(None, told.read_text().splitlines()))
    assert ours == theirs


def test_a_refreshed_oidc_token_leaves_kubectl_logged_in(both, server):
    settings = {"idp-issuer-url": server.url, "idp-certificate-authority": str(both.folder / "ca.crt")}
    user = oidc(**settings, **{"id-token": jwt(1), "refresh-token": "first"})
    both.write({"config": config(server.url, user)})
    path, both.environment["PATH"] = both.environment["PATH"], str(both.folder)
    assert "kubectl must refresh it: it is not on the PATH" in both.ours()
    assert server.refresh_token == "first"
    both.environment["PATH"] = path
    assert both.ours() == bearer(server.id_token)
    stored = both.folder / "config"
    stored.write_text(stored.read_text().replace(server.id_token, jwt(1)))
    assert both.theirs() == bearer(server.id_token)
    assert server.refresh_token == "first+1+1"


def test_a_url_with_a_user_or_a_query_and_a_duplicate_key_are_refused_unlike_in_kubectl(both, server):
    port = server.server_port
    for cluster, named in [
        ({"server": f"https://me:pw@127.0.0.1:{port}"}, "has a user"),
        ({"server": f"{server.url}/?a=b"}, "has a query"),
    ]:
        both.write({"config": config(server.url, TOKEN, cluster)})
        assert "authorization" in dict(both.theirs())
        assert named in both.ours()
    both.write({"config": json.dumps(config(server.url, TOKEN)).replace('"t"', '"old", "token": "t"')})
    assert both.theirs() == T
    assert "config:1: " in both.ours()
