"""The guard's objects fit each other, and stay apart from the scheduler's."""

import ssl
from base64 import b64decode
from contextlib import suppress
from pathlib import Path
from typing import Any

import kubernetes_validate
import pytest
import yaml
from parsing import context_of

from deployment.chart import NAMESPACE, Object, Rendered, lint, notes, render, value_sets
from kruntimes_core.cli.guard import guard as guard_command
from tests.docs.pages import blocks_of, page

NAME = "kruntimes-scheduler-host-guard"
HOST = f"{NAME}.{NAMESPACE}.svc"
FIXED = {"enabled": True, "pathSecret": "0123456789abcdef"}
AUTHORITY = "-----BEGIN CERTIFICATE-----\nmine\n-----END CERTIFICATE-----\n"
ALL: dict[str, Any] = {
    **value_sets()["everything"],
    "extraObjects": [],
    "guard": {**FIXED, "certManager": True, "timeLimit": "12h", "port": 9443},
    "networkPolicy": {"enabled": True, "metricsFrom": [{"podSelector": {}}]},
    "serviceMonitor": {"enabled": True},
}


def split(rendered: Rendered) -> tuple[Rendered, Rendered]:
    """Return the objects of the guard, and those of the scheduler."""
    ours = {name: text for name, text in rendered.texts.items() if name.startswith("guard-")}
    return Rendered(ours), Rendered({name: text for name, text in rendered.texts.items() if name not in ours})


def guard(**values: object) -> Rendered:
    return split(render({"guard": values}))[0]


def clients(rendered: Rendered) -> list[Object]:
    return [one["clientConfig"] for one in rendered.one("ValidatingWebhookConfiguration")["webhooks"]]


def certificate_secret(rendered: Rendered) -> str:
    return str(rendered.pod["spec"]["volumes"][0]["secret"]["secretName"])


def test_the_guard_is_on_by_default_and_changes_nothing_of_the_scheduler() -> None:
    assert guard().pod == guard(enabled=True).pod
    assert guard(enabled=False).objects == []
    # `--reuse-values` omits the defaults that the former chart did not have.
    assert split(render({"guard": None}))[0].pod == guard().pod
    assert guard(enabled=True, port=None, timeLimit=None).pod == guard(enabled=True).pod
    assert split(render(ALL))[1].objects == render({**ALL, "guard": {"enabled": False}}).objects


@pytest.mark.parametrize("release", ["1.5", "a" * 53])
def test_the_oldest_kubernetes_knows_every_field_under_any_name(release: str) -> None:
    ours, _ = split(render({**ALL, "namespaces": ["no", "2026"]}, release=release, namespace="007"))
    assert len(ours.one("Service")["metadata"]["name"]) <= 63
    assert [one["metadata"]["namespace"] for one in ours.of("Role")] == ["no", "2026"]
    assert ours.of("ClusterRole") == []
    for one in ours.objects:
        if one["kind"] not in ("Issuer", "Certificate", "ServiceMonitor"):
            kubernetes_validate.validate(one, "1.30", strict=True)


def test_the_reference_has_the_account_and_the_permissions_of_the_guard() -> None:
    section = page("docs/reference/scheduler.md").section("Permissions of the guard")
    (block,) = blocks_of(section)
    name = "kruntimes-scheduler-host-guard"
    assert yaml.safe_load(block.text)["rules"] == render({"guard": {}}).find("ClusterRole", name)["rules"]
    assert f"`{name}`" in section
    assert render({"guard": {"enabled": True}, "rbac": {"create": False}}).find("ServiceAccount", name)


def test_helm_lint_passes_with_the_guard() -> None:
    assert lint(ALL) == []


def test_no_selector_of_the_guard_or_the_scheduler_matches_the_other() -> None:
    parts = split(render(ALL))
    for part in parts:
        selectors = [
            part.one("Service")["spec"]["selector"],
            part.one("NetworkPolicy")["spec"]["podSelector"]["matchLabels"],
            part.pod["spec"]["topologySpreadConstraints"][0]["labelSelector"]["matchLabels"],
            *(
                part.one(kind)["spec"]["selector"]["matchLabels"]
                for kind in ("Deployment", "PodDisruptionBudget")
            ),
        ]
        for other in parts:
            labels = other.pod["metadata"]["labels"]
            assert {one.items() <= labels.items() for one in selectors} == {other is part}


@pytest.mark.parametrize("injected", [{}, {"app.kubernetes.io/instance": "application"}])
def test_each_service_monitor_selects_only_its_service_even_if_argo_cd_tracks_by_label(
    injected: dict[str, str],
) -> None:
    """Argo CD then writes the name of its Application into the labels of each object that it applies."""
    releases = [render(ALL, release=name) for name in ("one", "two")]
    services = [one["metadata"] for release in releases for one in release.of("Service")]
    monitors = [one for release in releases for one in release.of("ServiceMonitor")]
    assert len(monitors) == 4
    for monitor in monitors:
        wanted = monitor["spec"]["selector"]["matchLabels"].items()
        selected = [one["name"] for one in services if wanted <= (one["labels"] | injected).items()]
        assert selected == [monitor["metadata"]["name"]]


def test_releases_of_one_name_in_two_namespaces_share_no_object() -> None:
    def objects(namespace: str) -> set[tuple[str, str | None, str]]:
        found = render({"guard": ALL["guard"], "namespaces": [namespace]}, namespace=namespace).objects
        return {(one["kind"], one["metadata"].get("namespace"), one["metadata"]["name"]) for one in found}

    assert objects("team-a") & objects("team-b") == set()


def test_a_call_passes_the_service_and_the_policy_to_the_port_of_the_guard() -> None:
    ours, _ = split(render(ALL))
    service, (container,) = ours.one("Service"), ours.pod["spec"]["containers"]
    for client in clients(ours):
        assert client["service"]["name"] == service["metadata"]["name"]
        (target,) = (
            one["targetPort"] for one in service["spec"]["ports"] if one["port"] == client["service"]["port"]
        )
        assert {"name": target, "containerPort": 9443} in container["ports"]
        assert {"ports": [{"port": target}]} in ours.one("NetworkPolicy")["spec"]["ingress"]
    assert {"--webhook-bind-address=:9443", "--time-limit=12h"} <= set(container["args"])


def test_the_webhooks_trust_the_certificate_and_know_the_secret_that_the_chart_makes(tmp_path: Path) -> None:
    ours = guard(enabled=True)
    files = {name: b64decode(text).decode() for name, text in ours.one("Secret")["data"].items()}
    first, second = clients(ours)
    assert second == {**first, "service": {**first["service"], "path": "/check"}}
    assert first["service"]["path"] == f"/review/{files['path-secret']}"
    assert certificate_secret(ours) == ours.one("Secret")["metadata"]["name"]

    (tmp_path / "pair").write_text(files["tls.crt"] + files["tls.key"])
    serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    serving.load_cert_chain(tmp_path / "pair")
    calling = ssl.create_default_context(cadata=b64decode(first["caBundle"]).decode())
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = calling.wrap_bio(back, there, server_hostname=HOST)
    for end in (client, serving.wrap_bio(there, back, server_side=True)):
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    client.do_handshake()


def test_both_webhooks_get_the_same_requests_and_keep_the_names_by_which_argo_cd_knows_them() -> None:
    webhooks = split(render(ALL))[0].one("ValidatingWebhookConfiguration")["webhooks"]
    assert [(one["name"], one["failurePolicy"]) for one in webhooks] == [
        ("delete.guard.kruntimes.io", "Ignore"),
        ("evict.guard.kruntimes.io", "Fail"),
    ]
    first, second = webhooks
    differing = {key for key in first | second if first[key] != second[key]}
    assert differing == {"name", "failurePolicy", "sideEffects", "clientConfig"}


def test_with_your_own_secret_nothing_is_random() -> None:
    ours = guard(**FIXED, tlsSecret="mine", caBundle=AUTHORITY)
    assert {name: b64decode(text) for name, text in ours.one("Secret")["data"].items()} == {
        "path-secret": b"0123456789abcdef"
    }
    assert certificate_secret(ours) == "mine"
    assert {b64decode(one["caBundle"]).decode() for one in clients(ours)} == {AUTHORITY}


def test_cert_manager_provides_the_certificate_and_the_bundle() -> None:
    ours = guard(**FIXED, certManager=True)
    issuers = {one["metadata"]["name"]: one["spec"] for one in ours.of("Issuer")}
    by_secret = {one["spec"]["secretName"]: one for one in ours.of("Certificate")}
    served = by_secret[certificate_secret(ours)]
    authority = by_secret[issuers[served["spec"]["issuerRef"]["name"]]["ca"]["secretName"]]["spec"]
    assert served["spec"]["dnsNames"] == [HOST]
    assert (authority["isCA"], issuers[authority["issuerRef"]["name"]]) == (True, {"selfSigned": {}})
    assert ours.one("ValidatingWebhookConfiguration")["metadata"]["annotations"] == {
        "admissions.enforcer/disabled": "true",
        "cert-manager.io/inject-ca-from": f"{NAMESPACE}/{served['metadata']['name']}",
    }
    assert not any("caBundle" in one for one in clients(ours))
    assert list(ours.one("Secret")["data"]) == ["path-secret"]


def test_the_notes_have_the_commands_that_the_manual_gives_before_an_uninstall() -> None:
    (before,) = blocks_of(page("docs/operate/guard.md").section("Turn off the guard"))
    text = notes({"guard": ALL["guard"]})
    assert [line for line in before.text.splitlines() if line not in text] == []
    assert "guard" not in notes({})


def test_the_quota_of_the_manual_has_room_for_both_rolling_updates() -> None:
    specs = [one["spec"] for one in render({"guard": FIXED, "replicas": 3}).of("Deployment")]
    assert sum(one["replicas"] + one["strategy"]["rollingUpdate"]["maxSurge"] for one in specs) == 3 + 4
    assert "four Pods more than `replicas`" in page("docs/operate/guard.md").prose


def test_the_command_understands_the_arguments_and_finds_its_files() -> None:
    spec = split(render({**ALL, "namespaces": ["team-a"]}))[0].pod["spec"]
    (container,) = spec["containers"]
    assert container["command"] == ["kruntimes", guard_command.name]
    asked = context_of(guard_command, container["args"]).params
    folders = {one["name"]: one["mountPath"] for one in container["volumeMounts"]}
    files = {
        f"{folders[one['name']]}/{item['path']}" for one in spec["volumes"] for item in one["secret"]["items"]
    }
    assert files == {
        f"{asked['cert_dir']}/tls.crt",
        f"{asked['cert_dir']}/tls.key",
        str(asked["path_secret_file"]),
    }


def test_every_alert_can_be_disabled() -> None:
    def alerts(disabled: list[str]) -> list[str]:
        rule = render({"guard": FIXED, "prometheusRule": {"enabled": True, "disabled": disabled}})
        return sorted({one["alert"] for one in rule.one("PrometheusRule")["spec"]["groups"][0]["rules"]})

    first, *others = alerts([])
    assert (alerts(others), alerts([first])) == ([first], others)


def test_extra_egress_reaches_the_guard_and_the_scheduler() -> None:
    proxy = {"ports": [{"port": 3128}]}
    rendered = render({"guard": FIXED, "networkPolicy": {"enabled": True, "extraEgress": [proxy]}})
    assert [one["spec"]["egress"].count(proxy) for one in rendered.of("NetworkPolicy")] == [1, 1]
