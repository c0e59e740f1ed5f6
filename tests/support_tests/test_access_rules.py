"""Tokens and rules, in the words of RBAC."""

from __future__ import annotations

from contextlib import closing

from embedded.access_rules import AccessRules, PolicyRule
from embedded.bodies import NAMESPACE, run_body
from embedded.place import serving
from kruntimes_core.lab.apiserver.http.embedded import EmbeddedServer
from realcluster.client import LEASES, PODS, RUNS, Client


def rule(verbs: str, groups: str, resources: str, **more: frozenset[str]) -> PolicyRule:
    return PolicyRule(
        frozenset(verbs.split()),
        frozenset("" if group == "core" else group for group in groups.split()),
        frozenset(resources.split()),
        **more,
    )


def access() -> AccessRules:
    return AccessRules(
        tokens={"t-admin": "admin", "t-host": "host", "t-nobody": "nobody"},
        rules={
            "admin": [rule("*", "*", "*")],
            "host": [
                rule("get list watch", "kruntimes.io", "runs"),
                rule("patch", "kruntimes.io", "runs/status", namespaces=frozenset({"team-a"})),
                rule("list", "core", "pods"),
                rule("get", "coordination.k8s.io", "leases", names=frozenset({"mine"})),
            ],
        },
    )


def client_of(server: EmbeddedServer, user: str) -> Client:
    return Client(server.url, token=f"t-{user}")


def test_an_unknown_token_is_unauthorized() -> None:
    with serving(authorizer=access()) as server:
        basic = Client(server.url)
        basic.headers = {"Authorization": "Basic x"}
        for client in (Client(server.url), client_of(server, "wrong"), basic):
            reply = client.list(RUNS, NAMESPACE)
            assert (reply.status, reply.reason) == (401, "Unauthorized")


def test_a_known_token_may_do_what_its_rules_allow() -> None:
    with serving(authorizer=access()) as server:
        scheduler, admin, nobody = (client_of(server, user) for user in ("host", "admin", "nobody"))
        assert admin.create(RUNS, run_body(), NAMESPACE).status == 201
        assert scheduler.list(RUNS, NAMESPACE).status == 200
        assert scheduler.get(RUNS, "r1", NAMESPACE).status == 200
        assert scheduler.list(RUNS).status == 200
        assert nobody.request("GET", "/apis").status == 200
        assert scheduler.patch(RUNS, "r1", {}, NAMESPACE, "status").status == 200
        refused = scheduler.patch(RUNS, "r1", {}, NAMESPACE)
        assert (refused.status, refused.reason) == (403, "Forbidden")
        assert refused.message == (
            'runs.kruntimes.io "r1" is forbidden: User "host" cannot patch resource "runs" '
            'in API group "kruntimes.io" in the namespace "team-a"'
        )
        other = scheduler.patch(RUNS, "r1", {}, "default", "status")
        assert 'resource "runs/status"' in other.message
        assert scheduler.get(LEASES, "mine", NAMESPACE).status == 404
        assert scheduler.get(LEASES, "yours", NAMESPACE).status == 403


def test_a_list_may_be_allowed_and_its_watch_not() -> None:
    allowed = access()
    with serving(authorizer=allowed) as server:
        scheduler = client_of(server, "host")
        assert scheduler.list(PODS, NAMESPACE).status == 200
        refused = scheduler.list(PODS, watch="true")
        assert refused.message == (
            'pods is forbidden: User "host" cannot watch resource "pods" in API group "" at the cluster scope'
        )
        allowed.rules = {**allowed.rules, "host": [rule("list watch", "core", "pods")]}
        with closing(scheduler.watch(PODS)) as watch:
            assert watch.status == 200
