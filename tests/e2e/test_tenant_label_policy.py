"""The manual's admission policy for the labels `tenant` and `priority`, as the API server enforces it."""

from pathlib import Path

import pytest
import yaml

from realcluster.access import RULES, make_namespace, make_service_account
from realcluster.client import NAMESPACES, RUNS, SERVICE_ACCOUNTS, Resource

POLICY = Path(__file__).parents[2] / "docs/examples/tenant-label-policy.yaml"
PAGE = Path(__file__).parents[2] / "docs/operate/competing-runs.md"
PLURALS = ("validatingadmissionpolicies", "validatingadmissionpolicybindings")
WRITE = {"apiGroups": ["kruntimes.io"], "resources": ["runs"], "verbs": ["create", "patch"]}
ANY_TENANT = {"apiGroups": ["kruntimes.io"], "resources": ["tenants"], "verbs": ["use"]}


def create(client, namespace, labels):
    run = {
        "apiVersion": "kruntimes.io/v1alpha1",
        "kind": "Run",
        "metadata": {"generateName": "run-", "labels": labels},
        "spec": {"runtime": "py", "mode": {"task": {"entrypoint": "main.py"}}},
    }
    return client.create(RUNS, run, namespace)


def refused_label(answer):
    if answer.status in (200, 201):
        return None
    assert answer.status == 403, answer.body
    return answer.message.partition("denied request: the label ")[2].split()[0]


def on_the_page(name):
    (block,) = (part for part in PAGE.read_text().split("```") if f"  name: {name}\n" in part)
    return list(yaml.safe_load_all(block.removeprefix("yaml")))


def account(cluster, namespace, rules):
    return cluster.client(make_service_account(cluster, namespace, rules).token)


@pytest.fixture(scope="module")
def guarded(cluster):
    """A namespace under the policy, and a client with the page's Role: the tenant ci, priority 1."""
    admin = cluster.client()
    namespace = make_namespace(admin)
    admin.patch(NAMESPACES, namespace, {"metadata": {"labels": {"tenant-labels": "enforced"}}})
    resources = [Resource("admissionregistration.k8s.io", "v1", plural) for plural in PLURALS]
    objects = list(zip(resources, yaml.safe_load_all(POLICY.read_text()), strict=True))
    for resource, obj in objects:
        made = admin.create(resource, obj)
        assert made.status == 201, made.message
    (role,) = on_the_page("tenant-ci")
    user = account(cluster, namespace, [WRITE, *role["rules"]])
    cluster.server.wait_until(lambda: create(user, namespace, {}).status == 403, 20, "the policy in force")
    yield namespace, user
    for resource, obj in reversed(objects):
        admin.delete(resource, obj["metadata"]["name"])


@pytest.mark.parametrize(
    ("labels", "refused"),
    [
        ({"tenant": "ci"}, None),
        ({"tenant": "ci", "priority": "1"}, None),
        ({"tenant": "ci", "priority": "3"}, "priority"),
        ({"tenant": "research"}, "tenant"),
        ({"tenant": ""}, "tenant"),
        ({"job": "nightly"}, "tenant"),
        (None, "tenant"),
    ],
)
def test_a_user_creates_runs_only_with_labels_that_it_may_use(guarded, labels, refused):
    namespace, user = guarded
    assert refused_label(create(user, namespace, labels)) == refused


@pytest.mark.parametrize(
    ("before", "change", "refused"),
    [
        ({"tenant": "ci"}, {"priority": "1"}, None),
        ({"tenant": "ci", "priority": "3"}, {"priority": None}, None),
        ({"tenant": "research", "priority": "3"}, {"job": "nightly"}, None),
        ({"tenant": "ci"}, {"priority": "3"}, "priority"),
        ({"tenant": "ci"}, {"tenant": "research"}, "tenant"),
        ({"tenant": "ci"}, None, "tenant"),
        ({"tenant": "research"}, {"tenant": "ci"}, "tenant"),
        ({"tenant": "research", "priority": "3"}, {"priority": None}, "tenant"),
    ],
)
def test_an_update_is_judged_by_the_labels_that_it_changes(guarded, server, before, change, refused):
    namespace, user = guarded
    name = create(server, namespace, before).body["metadata"]["name"]
    assert refused_label(user.patch(RUNS, name, {"metadata": {"labels": change}}, namespace)) == refused


def test_an_account_without_a_tenant_can_still_write_the_status_and_cancel(guarded, cluster, server):
    namespace, _ = guarded
    name = create(server, namespace, {"tenant": "ci"}).body["metadata"]["name"]
    scheduler = account(cluster, namespace, RULES)
    for phase in ("Scheduled", "Running"):
        patch = {
            "metadata": {"labels": {"tenant": "other"}},
            "status": {"phase": phase, "assignedPod": "py-0"},
        }
        written = scheduler.patch(RUNS, name, patch, namespace, "status").body
        assert (written["status"]["phase"], written["metadata"]["labels"]) == (phase, {"tenant": "ci"})
    controller = account(cluster, namespace, [WRITE])
    assert controller.patch(RUNS, name, {"spec": {"cancelRequested": True}}, namespace).status == 200


def test_an_account_that_may_use_every_tenant_may_omit_the_label(guarded, cluster):
    namespace, _ = guarded
    assert create(account(cluster, namespace, [WRITE, ANY_TENANT]), namespace, None).status == 201


def rbac(kind):
    return Resource("rbac.authorization.k8s.io", "v1", f"{kind.lower()}s")


def platform_controller(cluster, namespace):
    """Return a client of the ServiceAccount in the platform's chart, which may write Runs in `namespace`."""
    admin, name, home = cluster.client(), "kruntimes-controller", "kruntimes-system"
    admin.create(NAMESPACES, {"metadata": {"name": home}})
    admin.create(SERVICE_ACCOUNTS, {"metadata": {"name": name}}, home)
    admin.create(rbac("Role"), {"metadata": {"name": name}, "rules": [WRITE]}, namespace)
    binding = {
        "metadata": {"name": name},
        "roleRef": {"kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": home}],
    }
    admin.create(rbac("RoleBinding"), binding, namespace)
    token = admin.create(SERVICE_ACCOUNTS, {"metadata": {"name": name}, "spec": {}}, home, "token")
    return cluster.client(token.body["status"]["token"])


def test_the_pages_role_binding_lets_the_platforms_runs_through_and_allows_no_other_tenant(guarded, cluster):
    namespace, user = guarded
    controller, admin = platform_controller(cluster, namespace), cluster.client()
    step = {"kruntimes.io/workflow-job": "build"}
    cluster.server.wait_until(
        lambda: "the label tenant" in create(controller, namespace, step).message, 20, "refused by the policy"
    )
    for obj in on_the_page("no-tenant"):
        made = admin.create(rbac(obj["kind"]), obj, namespace)
        assert made.status == 201, made.message
    cluster.server.wait_until(lambda: create(controller, namespace, step).status == 201, 20, "a step created")
    assert refused_label(create(controller, namespace, None)) is None  # as `krt run` creates it
    assert refused_label(create(controller, namespace, {"tenant": "ci"})) == "tenant"
    assert refused_label(create(user, namespace, None)) == "tenant"


@pytest.mark.usefixtures("guarded")
def test_other_namespaces_are_left_alone(cluster, namespace):
    assert create(account(cluster, namespace, [WRITE]), namespace, {"tenant": "research"}).status == 201
