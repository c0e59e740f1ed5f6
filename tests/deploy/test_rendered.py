"""The chart renders valid objects, and a scheduler with no more than it needs."""

from typing import Any

import kubernetes_validate
import pytest
from parsing import context_of

from deployment.chart import Object, Rendered, is_test, notes, render
from kruntimes_core.cli.scheduler import scheduler
from kruntimes_core.cluster.leader_election.leader_lookup import debug_port
from kruntimes_core.framework.configuration import build_profiles, load_configuration
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.server.assembly import durations_of
from kruntimes_core.server.options import SchedulerOptions

KUBERNETES = "1.37"
OLDEST = "1.30"
"""Of the chart's `kubeVersion`."""
NOT_KUBERNETES = {"PrometheusRule", "ServiceMonitor"}
CONFIGURATION = "--config=/etc/kruntimes/config.yaml"


SHARED = {"example.com/team": "runs"}


def host(rendered: Rendered) -> Object:
    (container,) = rendered.pod["spec"]["containers"]
    return dict(container)


def options(rendered: Rendered) -> SchedulerOptions:
    """What the command makes of the arguments in the Deployment."""
    return SchedulerOptions(**context_of(scheduler, host(rendered)["args"]).params)


def test_every_object_matches_its_kubernetes_schema(rendered: Rendered) -> None:
    for one in rendered.objects:
        if one["kind"] not in NOT_KUBERNETES:
            kubernetes_validate.validate(one, KUBERNETES, strict=True)


def test_the_debug_port_is_off_unless_given_and_commands_find_it() -> None:
    assert debug_port(render().pod) == 0
    assert debug_port(render({"debug": {"port": 8082}}).pod) == 8082


def test_the_oldest_kubernetes_knows_every_field_of_the_defaults() -> None:
    for one in render().objects:
        kubernetes_validate.validate(one, OLDEST, strict=True)


def test_names_are_unique_and_labels_are_on_everything(rendered: Rendered) -> None:
    known = {(o["kind"], o["metadata"].get("namespace"), o["metadata"]["name"]) for o in rendered.objects}
    assert len(known) == len(rendered.objects)
    selector = rendered.one("Deployment")["spec"]["selector"]["matchLabels"]
    labelled = [*(o["metadata"]["labels"] for o in rendered.installed), rendered.pod["metadata"]["labels"]]
    assert all(selector.items() <= labels.items() for labels in labelled)


def test_common_labels_are_on_everything_and_pod_labels_override_them(values: dict[str, Any]) -> None:
    rendered = render({**values, "commonLabels": SHARED, "extraObjects": [], "podLabels": {}})
    labelled = [*(one["metadata"]["labels"] for one in rendered.objects), rendered.pod["metadata"]["labels"]]
    assert all(SHARED.items() <= labels.items() for labels in labelled)
    selector = rendered.one("Deployment")["spec"]["selector"]["matchLabels"]
    assert not SHARED.keys() & selector.keys()
    nearer = dict.fromkeys(SHARED, "other")
    pod = render({"commonLabels": SHARED, "podLabels": nearer}).pod
    assert nearer.items() <= pod["metadata"]["labels"].items()


def test_more_objects_are_installed_as_objects_and_as_texts_with_templates() -> None:
    def named(name: object) -> Object:
        return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}

    text = "apiVersion: v1\nkind: Secret\nmetadata: {name: {{ .Release.Name }}-text}\n"
    rendered = render({"extraObjects": [named("plain"), named("{{ .Release.Name }}-object"), text]})
    assert [one["metadata"]["name"] for one in rendered.of("Secret")] == [
        "plain",
        "kruntimes-scheduler-object",
        "kruntimes-scheduler-text",
    ]


def test_the_pod_of_helm_test_is_no_replica_and_has_no_rights(rendered: Rendered) -> None:
    (tested,) = filter(is_test, rendered.objects)
    assert tested["kind"] == "Pod"
    assert tested["spec"]["automountServiceAccountToken"] is False
    selectors = [
        rendered.one("Deployment")["spec"]["selector"]["matchLabels"],
        rendered.one("Service")["spec"]["selector"],
    ]
    assert not any(one.items() <= tested["metadata"]["labels"].items() for one in selectors)
    assert render({"replicas": 0}).of("Pod") == []


def test_the_pod_of_helm_test_can_leave_a_mesh_in_which_the_replicas_stay() -> None:
    labels, annotations = {"sidecar.istio.io/inject": "false"}, {"linkerd.io/inject": "disabled"}
    replicas = {"podAnnotations": {"linkerd.io/inject": "enabled"}}
    before = render(replicas)
    after = render({**replicas, "helmTest": {"podLabels": labels, "podAnnotations": annotations}})
    plain, tested = before.one("Pod")["metadata"], after.one("Pod")["metadata"]
    assert tested["labels"] == plain["labels"] | labels
    assert tested["annotations"] == plain["annotations"] | annotations
    assert after.installed == before.installed
    # `--reuse-values` omits the defaults that the former chart did not have.
    assert render({"helmTest": None}).objects == render().objects


def test_helm_test_asks_the_service_and_may_reach_it() -> None:
    rendered = render({"networkPolicy": {"enabled": True, "metricsFrom": [{"podSelector": {}}]}})
    (tested,) = rendered.of("Pod")
    service = rendered.one("Service")
    _, *asked = tested["spec"]["containers"][0]["args"]
    assert asked[:3] == [
        f"{service['metadata']['name']}.{service['metadata']['namespace']}.svc",
        str(service["spec"]["ports"][0]["port"]),
        str(rendered.one("Deployment")["spec"]["replicas"]),
    ]
    *_, allowed = rendered.one("NetworkPolicy")["spec"]["ingress"][0]["from"]
    assert allowed["podSelector"]["matchLabels"].items() <= tested["metadata"]["labels"].items()


def test_the_command_understands_the_arguments(rendered: Rendered, values: dict[str, Any]) -> None:
    asked = options(rendered)
    durations_of(asked)
    dry = values.get("dryRun", False)
    assert asked.dry_run is dry
    assert asked.leader_elect is (values.get("leaderElection", {}).get("enabled", True) and not dry)
    assert asked.namespaces == tuple(values.get("namespaces", ()))
    assert asked.config == CONFIGURATION.partition("=")[2]
    ports = {port["name"]: port["containerPort"] for port in host(rendered)["ports"]}
    assert asked.metrics_bind_address == f":{ports['metrics']}"
    assert asked.health_probe_bind_address == f":{ports['health']}"


def test_the_scheduler_reads_the_configuration(rendered: Rendered, values: dict[str, Any]) -> None:
    text = rendered.files["config.yaml"]
    configuration = load_configuration(text, "config.yaml")
    build_profiles(configuration, PluginRegistry())
    expected = values.get("config", {}).get("heartbeatStalenessSeconds", 15)
    assert configuration.heartbeat_staleness_seconds == expected


def test_the_pod_checksum_changes_only_with_the_files_and_the_grants() -> None:
    def mark(values: dict[str, Any]) -> str:
        return str(render(values).pod["metadata"]["annotations"]["checksum/files"])

    assert mark({"config": {"sweepIntervalSeconds": 31}}) != mark({})
    assert mark({"plugins": {"requirements": "a==1"}}) != mark({})
    assert mark({"service": {"annotations": {"a": "b"}}}) == mark({})

    nodes, maps = {"resource": "nodes"}, {"resource": "configmaps", "namespace": "ops"}
    grants = ([], [nodes], [nodes, maps], [nodes, maps | {"namespace": "other"}])
    marks = [mark({"rbac": {"pluginWatches": watches}}) for watches in grants]
    assert len({*marks, mark({"rbac": {"create": False}})}) == 5
    assert mark({"rbac": {"pluginWatches": [maps, nodes | {"apiGroup": ""}, maps]}}) == marks[2]
    assert mark({"rbac": {"aggregateClusterRoles": True}}) == mark({})


def test_without_leader_election_there_is_one_replica_and_the_recreate_strategy() -> None:
    assert render().one("Deployment")["spec"]["replicas"] == 2
    assert render().one("Deployment")["spec"]["strategy"]["type"] == "RollingUpdate"
    for values in ({"replicas": 1, "leaderElection": {"enabled": False}}, {"dryRun": True}):
        alone = render(values).one("Deployment")["spec"]
        assert (alone["replicas"], alone["strategy"]) == (1, {"type": "Recreate"})
    assert render({"replicas": 0, "dryRun": True}).one("Deployment")["spec"]["replicas"] == 0


def test_a_spread_constraint_without_a_selector_selects_the_replicas() -> None:
    constraints = render().pod["spec"]["topologySpreadConstraints"]
    assert [one["topologyKey"] for one in constraints] == [
        "kubernetes.io/hostname",
        "topology.kubernetes.io/zone",
    ]
    asked = {"topologyKey": "rack", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    (own,) = render({"topologySpreadConstraints": [asked]}).pod["spec"]["topologySpreadConstraints"]
    assert own == {**asked, "labelSelector": constraints[0]["labelSelector"]}


def test_pod_settings_in_the_values_reach_the_pod_spec() -> None:
    chosen: dict[str, Any] = {
        "nodeSelector": {"a": "b"},
        "tolerations": [{"operator": "Exists"}],
        "affinity": {"nodeAffinity": {}},
        "priorityClassName": "high",
        "imagePullSecrets": [{"name": "s"}],
        "terminationGracePeriodSeconds": 7,
    }
    spec = render(chosen).pod["spec"]
    assert {name: spec[name] for name in chosen} == chosen


def test_deployment_settings_in_the_values_reach_the_deployment() -> None:
    chosen = render({"deploymentAnnotations": {"a": "b"}, "revisionHistoryLimit": 0}).one("Deployment")
    assert chosen["metadata"]["annotations"] == {"a": "b"}
    assert chosen["spec"]["revisionHistoryLimit"] == 0
    assert render().one("Deployment")["spec"]["revisionHistoryLimit"] == 10
    assert "revisionHistoryLimit" not in render({"revisionHistoryLimit": None}).one("Deployment")["spec"]


def test_more_volumes_stand_beside_those_of_the_chart() -> None:
    volume = {"name": "prices", "secret": {"secretName": "prices"}}
    mount = {"name": "prices", "mountPath": "/etc/prices", "readOnly": True}
    rendered = render(
        {
            "extraVolumes": [volume],
            "extraVolumeMounts": [mount],
            "plugins": {"requirements": "a==1"},
        }
    )
    names = [one["name"] for one in rendered.pod["spec"]["volumes"]]
    assert names == ["configuration", "plugins", "temporary", "prices"]
    assert rendered.pod["spec"]["volumes"][-1] == volume
    assert host(rendered)["volumeMounts"][-1] == mount
    assert mount not in rendered.pod["spec"]["initContainers"][0]["volumeMounts"]


def test_security_contexts_are_changed_key_by_key() -> None:
    before = render().pod["spec"]
    asked = {
        "podSecurityContext": {"fsGroup": 7, "seccompProfile": None},
        "containerSecurityContext": {"runAsUser": 1000, "capabilities": {"add": ["NET_ADMIN"]}},
        "plugins": {"requirements": "a==1"},
    }
    spec = render(asked).pod["spec"]
    assert spec["securityContext"] == {"fsGroup": 7, "runAsNonRoot": True}
    (container,) = before["containers"]
    for one in (*spec["initContainers"], *spec["containers"]):
        assert one["securityContext"] == {
            **container["securityContext"],
            "runAsUser": 1000,
            "capabilities": {"add": ["NET_ADMIN"], "drop": ["ALL"]},
        }
    bare = render({"podSecurityContext": None, "containerSecurityContext": None})
    assert not [one for one in (bare.pod["spec"], host(bare)) if "securityContext" in one]


def test_overriding_one_field_of_a_probe_keeps_the_others() -> None:
    def probes(values: dict[str, Any]) -> tuple[Object, Object]:
        container = host(render(values))
        return container["livenessProbe"], container["readinessProbe"]

    live, ready = probes({})
    tuned = {"livenessProbe": {"initialDelaySeconds": 60}, "readinessProbe": {"failureThreshold": 9}}
    assert probes(tuned) == ({**live, "initialDelaySeconds": 60}, {**ready, "failureThreshold": 9})


def test_a_slow_start_has_five_minutes_before_the_liveness_probe_begins() -> None:
    probe = host(render())["startupProbe"]
    assert probe["httpGet"] == {"path": "/livez", "port": "health"}
    assert probe["periodSeconds"] * probe["failureThreshold"] == 300
    # As after `--reuse-values`: a probe with the defaults of Kubernetes would allow 30 seconds.
    assert "startupProbe" not in host(render({"startupProbe": None}))


def test_an_image_digest_is_appended_to_the_image_reference() -> None:
    digest = "sha256:" + "a" * 64
    image = {"repository": "r.example.com/x", "tag": "v1", "digest": digest}
    assert host(render({"image": image}))["image"] == f"r.example.com/x:v1@{digest}"


def test_the_probes_ask_the_endpoints_of_the_scheduler(rendered: Rendered) -> None:
    container = host(rendered)
    assert container["livenessProbe"]["httpGet"] == {"path": "/livez", "port": "health"}
    assert container["readinessProbe"]["httpGet"] == {"path": "/readyz", "port": "health"}


def test_prometheus_scrapes_the_port_of_the_service() -> None:
    rendered = render(
        {
            "serviceMonitor": {
                "enabled": True,
                "interval": "5s",
                "scrapeTimeout": "5s",
                "labels": {"team": "a"},
            }
        }
    )
    monitor, service = rendered.one("ServiceMonitor"), rendered.one("Service")
    assert monitor["spec"]["endpoints"] == [
        {"port": service["spec"]["ports"][0]["name"], "interval": "5s", "scrapeTimeout": "5s"}
    ]
    assert monitor["spec"]["selector"]["matchLabels"].items() <= service["metadata"]["labels"].items()
    assert monitor["metadata"]["labels"]["team"] == "a"


def test_relabelings_reach_the_service_monitor() -> None:
    node = {"sourceLabels": ["__meta_kubernetes_pod_node_name"], "targetLabel": "node"}
    dropped = {"sourceLabels": ["__name__"], "regex": ".*_bucket", "action": "drop"}
    asked = {"enabled": True, "relabelings": [node], "metricRelabelings": [dropped]}
    (endpoint,) = render({"serviceMonitor": asked}).one("ServiceMonitor")["spec"]["endpoints"]
    assert endpoint["relabelings"] == [node]
    assert endpoint["metricRelabelings"] == [dropped]
    (plain,) = render({"serviceMonitor": {"enabled": True}}).one("ServiceMonitor")["spec"]["endpoints"]
    assert plain.keys() == {"port", "interval"}


def test_the_network_policy_allows_only_scrapes_the_api_server_and_dns() -> None:
    policy = render({"networkPolicy": {"enabled": True}}).one("NetworkPolicy")["spec"]
    assert policy["policyTypes"] == ["Ingress", "Egress"]
    assert policy["ingress"] == [{"ports": [{"port": "metrics"}]}]
    ports = [[port["port"] for port in rule["ports"]] for rule in policy["egress"]]
    assert ports == [[443, 6443], [53, 53], [5353, 5353]]


def test_both_network_policies_allow_port_5353_only_to_the_dns_pods_of_openshift() -> None:
    rule = {
        "ports": [{"port": 5353, "protocol": "UDP"}, {"port": 5353, "protocol": "TCP"}],
        "to": [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "openshift-dns"}}}],
    }
    policies = render({"networkPolicy": {"enabled": True}, "guard": {"enabled": True}}).of("NetworkPolicy")
    assert [rule in policy["spec"]["egress"] for policy in policies] == [True, True]


def test_the_notes_give_the_commands_to_inspect_the_release(rendered: Rendered, values: Object) -> None:
    text = notes(values)
    name = rendered.one("Deployment")["metadata"]["name"]
    assert "helm test kruntimes-scheduler --namespace kruntimes-system" in text
    for verb in ("rollout status", "exec", "port-forward", "logs"):
        assert f"kubectl --namespace kruntimes-system {verb} deployment/{name}" in text
    assert ("get lease" in text) is options(rendered).leader_elect
    assert ("/dry-run" in text) is options(rendered).dry_run
    assert f":{host(rendered)['ports'][1]['containerPort']}/readyz" in text


def test_large_numbers_arrive_as_numbers() -> None:
    rendered = render(
        {
            "terminationGracePeriodSeconds": 1_000_000,
            "config": {"plugins": {"enabled": [{"name": "A", "arguments": {"limit": 10_000_000}}]}},
        }
    )
    assert rendered.pod["spec"]["terminationGracePeriodSeconds"] == 1_000_000
    configuration = load_configuration(rendered.files["config.yaml"], "config.yaml")
    assert configuration.plugins.enabled[0].arguments == {"limit": 10_000_000}


@pytest.mark.parametrize("mounts", [[], [{"name": "mine", "mountPath": "/tmp"}]])  # noqa: S108
def test_the_scheduler_has_one_writable_folder_for_dumps(mounts: list[Object]) -> None:
    found = host(render({"extraVolumeMounts": mounts}))["volumeMounts"]
    assert [one["mountPath"] for one in found if not one.get("readOnly")] == ["/tmp"]  # noqa: S108
