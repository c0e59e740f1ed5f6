"""`scale` and `drain` end no Run, with Kubernetes' own controllers.

The sequences mostly wait, so a fixture runs many at once, and each test reports one. `Site.run` checks
after every command that no Run was ended, and that it fails and names each Pod that it leaves drained.
"""

import asyncio
import json
import os
import signal
from asyncio.subprocess import PIPE, STDOUT
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from changes.seeds import random_sequence
from changes.site import EXAMPLES, Command, Site
from changes.stage import Outcome, Steps, play_all, running_stage, selected
from changes.standin import LONG, MISSING_IMAGE

from embedded.bodies import run_body
from kruntimes_core.explanation.paused_pods import replace_command
from realcluster.assets import ETCD, KUBE_APISERVER, KUBECTL, require
from realcluster.client import RUNS, Resource
from realcluster.fixtures import need
from realcluster.scheduler import COMMAND
from realcluster.servers import Cluster

pytestmark = [pytest.mark.xdist_group("changes"), pytest.mark.timeout(1800)]

ROLE_WITHOUT_DEPLOYMENTS = [
    {"apiGroups": ["kruntimes.io"], "resources": ["runtimes"], "verbs": ["get", "patch"]},
    {"apiGroups": ["kruntimes.io"], "resources": ["runs", "persistentworkspaces"], "verbs": ["list"]},
    {"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "patch"]},
]
_ENOUGH_TO_DRAIN = "--timeout=45s"
"""For a command that must time out in a later step. On a busy machine, seeing Pods empty takes over 10 s."""
SEQUENCES: dict[str, Steps] = {}
"""They start in this order, so the long ones stand early."""


def sequence(steps: Steps) -> Steps:
    SEQUENCES[steps.__name__] = steps
    return steps


@sequence
async def a_revert_after_a_bad_image_reopens_all_pods(site: Site) -> None:
    await site.create_runtime(2)
    command = await site.run("drain", "py", _ENOUGH_TO_DRAIN, *site.kubectl_patch(MISSING_IMAGE))
    assert (command.code, command.left_drained) == (1, site.pods())
    assert "does not start (ErrImagePull)" in command.last_words
    revert = await site.run("drain", "py", *site.kubectl_patch("first"))
    assert (revert.code, site.images(), site.drained()) == (0, {"first"}, [])
    await site.until(lambda: site.platform.running, "a Run on the reopened Pods")


@sequence
async def drain_names_the_pods_of_a_rollout_that_a_quota_blocks(site: Site) -> None:
    await site.create_runtime(3, stream=False)
    await site.set_quota(3)
    command = await site.run("drain", "py", _ENOUGH_TO_DRAIN, *site.kubectl_patch("second"))
    assert (command.code, command.left_drained) == (1, site.pods())
    assert "exceeded quota" in command.last_words
    assert ((await site.run("drain", "py", "--undo")).code, site.drained()) == (0, [])


SEQUENCES |= {f"seed {number}": random_sequence for number in range(4)}


@sequence
async def drain_waits_for_both_changes_of_a_command_beside_a_slow_controller(site: Site) -> None:
    await site.create_runtime(1)
    site.platform.write_seconds = 15  # the first rollout is over long before the second one begins
    twice = site.shell("{} && sleep 4 && {}", site.kubectl_patch("second"), site.kubectl_patch("third"))
    command = await site.run("drain", "py", *twice)
    assert (command.code, site.images()) == (0, {"third"})


@sequence
async def a_stuck_rollout_is_explained_and_pauses_no_other_runtime(site: Site) -> None:
    async def repair_after_a_run_of_js(command: Command) -> None:
        await site.until(lambda: "is stuck because its Pod runtime-py-" in command.output, "the explanation")
        await site.until(lambda: "reopened runtime-js-" in command.output, "the reopening of js")
        await site.api.create(RUNS, run_body("other", spec={"runtime": "js"}))
        await site.until(lambda: "other" in site.platform.succeeded, "the end of a Run of js")
        assert (site.images("js"), site.drained()) == ({"second"}, site.pods())
        await site.change(image="second")

    await asyncio.gather(site.create_runtime(1), site.add_runtime("js", 1))
    both = site.shell(
        "{} && {}", site.kubectl_patch(MISSING_IMAGE), site.kubectl_patch("second", runtime="js")
    )
    command = await site.run("drain", "py", "js", *both, meanwhile=repair_after_a_run_of_js)
    assert (command.code, site.images()) == (0, {"second"})


@sequence
async def drain_fails_if_its_command_also_changes_another_runtime(site: Site) -> None:
    await asyncio.gather(site.create_runtime(1), site.add_runtime("js", 1))
    both = site.shell("{} && {}", site.kubectl_patch("second"), site.kubectl_patch("second", runtime="js"))
    command = await site.run("drain", "py", *both)
    assert (command.code, site.images(), site.drained()) == (1, {"second"}, [])
    assert "Runtime js also changed" in command.lines[-1]


@sequence
async def drain_waits_for_an_eviction_that_follows_its_command(site: Site) -> None:
    await site.create_runtime(2)
    before = site.pods()
    node = await site.node_of(before[0])
    later = site.shell("(sleep 5; {}) >/dev/null 2>&1 &", site.kubectl("drain", node))
    command = await site.run("drain", "--node", node, *later)
    assert (command.code, {*before} & {*site.pods()}) == (0, set())
    assert "waiting for the deletion of" in command.output
    assert "has not deleted" not in command.output


@sequence
async def scale_frees_no_node_for_a_rollout_that_waits_for_one(site: Site) -> None:
    await asyncio.gather(site.create_runtime(2, long_runs=2, stream=False), site.add_runtime("js", 2))
    site.platform.most_started = 4
    await site.change(image="second")
    await site.until(lambda: len(site.pods()) == 3, "the Pod that finds no node")
    command = await site.run("scale", "js", "--replicas=1")
    assert (command.code, len(site.pods("js")), site.drained()) == (1, 2, [])
    assert "cannot be scheduled (no node has room)" in command.last_words
    assert "reverting the change under kruntimes drain py" in command.last_words
    for number in range(2):
        await site.platform.end(f"{LONG}{number}")
    assert (await site.run("drain", "py", *site.kubectl_patch("first"))).code == 0
    assert ((await site.run("scale", "js", "--replicas=1")).code, len(site.pods("js"))) == (0, 1)


@sequence
async def drain_makes_a_new_image_and_size_safe(site: Site) -> None:
    await site.create_runtime(3)
    await site.add_stranger()
    command = await site.run("drain", "py", *site.kubectl_patch("second", 5))
    assert (command.code, site.images(), len(site.pods(ready=True))) == (0, {"second"}, 5)
    await site.until(lambda: site.platform.running, "a Run on the new Pods")


@sequence
async def drain_makes_kubectl_delete_pod_safe(site: Site) -> None:
    await site.create_runtime(2)
    pod = next(iter(site.platform.running.values()))
    # This is the command that `why` and `queue` advise for a paused Pod.
    drain, delete = replace_command(site.api.namespace, pod).split(" -- kubectl ")
    command = await site.run(*drain.split()[1:], *site.kubectl(*delete.split()))
    assert (command.code, pod in site.pods()) == (0, False)
    await site.until(lambda: len(site.pods(ready=True)) == 2, "the new Pod")


@sequence
async def drain_makes_kubectl_drain_safe(site: Site) -> None:
    await site.create_runtime(4)
    before = site.pods()
    node = await site.node_of(next(iter(site.platform.running.values())))
    command = await site.run("drain", "--node", node, *site.kubectl("drain", node))
    assert (command.code, len({*before} - {*site.pods()})) == (0, 2)


@sequence
async def a_name_without_pods_must_be_that_of_a_node(site: Site) -> None:
    await site.create_runtime(1, stream=False)
    (pod,) = site.pods()
    node = await site.node_of(pod)
    longer = f"{node}.zone-b"
    unknown = await site.run("drain", "--node", longer, "--", "true")
    assert (unknown.code, unknown.output.split()[-1]) == (2, node)
    await site.api.send("POST", "/api/v1/nodes", {"metadata": {"name": longer}})
    empty = await site.run("drain", "--node", longer, "--dry-run")
    assert (empty.code, empty.lines[-1]) == (0, "would drain no Pod")
    rules = yaml.safe_load((EXAMPLES / "drain-clusterrole.yaml").read_text())["rules"]
    without_nodes = [rule for rule in rules if rule["resources"] != ["nodes"]]
    unsure = await site.run("drain", "--node", longer, "--dry-run", rules=without_nodes)
    assert unsure.code == 2
    assert "the permission to get nodes" in unsure.output


@sequence
async def drain_reopens_the_pods_when_the_terminal_is_closed(site: Site) -> None:
    async def hang_up(command: Command) -> None:
        site.send(command, signal.SIGHUP)

    await site.create_runtime(2, long_runs=1)
    command = await site.run("drain", "py", *site.kubectl_patch("second"), meanwhile=hang_up)
    assert (command.code, site.drained(), site.images()) == (130, [], {"first"})


@sequence
async def scale_refuses_while_a_quota_blocks_a_rollout(site: Site) -> None:
    await site.create_runtime(3, long_runs=2, stream=False)
    await site.set_quota(3)
    await site.change(image="second")
    await site.until_deployed()
    command = await site.run("scale", "py", "--replicas=2")
    assert (command.code, await site.replicas(), site.platform.lost, site.drained()) == (1, 3, {}, [])
    assert "rollout" in command.last_words


@sequence
async def scale_lowers_replicas_after_a_quota_blocked_their_growth(site: Site) -> None:
    await site.create_runtime(3, long_runs=2)
    await site.set_quota(3)
    assert (await site.run("scale", "py", "--replicas=6")).code == 0
    # The stream can make the third Pod as busy as the others. `scale` might then wait for a long Run.
    with_long_runs = {pod for run, pod in site.platform.running.items() if run.startswith(LONG)}
    third = min({*site.pods()} - with_long_runs)
    command = await site.run("scale", "py", "--replicas=2", f"--pod={third}")
    assert (command.code, await site.replicas(), len(site.pods())) == (0, 2, 2)


@sequence
async def scale_goes_from_8_to_5_with_two_busy_and_six_pending_pods(site: Site) -> None:
    await site.create_runtime(2, long_runs=2, stream=False)
    site.platform.most_started = 2
    await site.change(replicas=8)
    await site.until(lambda: len(site.pods()) == 8, "the Pending Pods")
    command = await site.run("scale", "py", "--replicas=5")
    assert (command.code, await site.replicas(), len(site.pods())) == (0, 5, 5)


@sequence
async def scale_needs_to_list_deployments_and_ignores_other_pods(site: Site) -> None:
    await site.create_runtime(3)
    await site.add_stranger()
    command = await site.run("scale", "py", "--replicas=2", rules=ROLE_WITHOUT_DEPLOYMENTS)
    assert (command.code, await site.replicas(), site.drained()) == (2, 3, [])
    assert "cannot list deployments.apps" in command.output
    assert ((await site.run("scale", "py", "--replicas=2")).code, len(site.pods())) == (0, 2)


@sequence
async def scale_partial_removes_the_idle_pods(site: Site) -> None:
    await site.create_runtime(4, long_runs=2, stream=False)
    command = await site.run("scale", "py", "--replicas=1", "--partial", _ENOUGH_TO_DRAIN)
    assert (command.code, await site.replicas(), len(site.pods())) == (0, 2, 2)


@sequence
async def scale_outlasts_an_outage_and_a_hangup_under_nohup(site: Site) -> None:
    async def disturb(command: Command) -> None:
        site.send(command, signal.SIGHUP)
        site.cut_off(command, 5)

    await site.create_runtime(3)
    command = await site.run("scale", "py", "--replicas=1", meanwhile=disturb, proxied=True, nohup=True)
    assert (command.code, len(site.pods())) == (0, 1)


@sequence
async def the_jobs_of_the_timetable_scale_with_the_role(site: Site) -> None:
    role = yaml.safe_load((EXAMPLES / "scale-role.yaml").read_text())
    account, binding, up, down = yaml.safe_load_all((EXAMPLES / "scale-timetable.yaml").read_text())
    for obj in (role, account, binding, up, down):
        group, _, version = obj["apiVersion"].rpartition("/")
        path = Resource(group, version, f"{obj['kind'].lower()}s").path(site.api.namespace)
        assert await site.api.send("POST", f"{path}?fieldValidation=Strict", obj)
    assert binding["roleRef"]["name"] == role["metadata"]["name"]
    await site.create_runtime(3)
    for job, replicas in ((down, 2), (up, 8)):
        spec = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]
        assert spec["serviceAccountName"] == binding["subjects"][0]["name"] == account["metadata"]["name"]
        command = await site.run(*spec["containers"][0]["command"][1:])
        assert (command.code, await site.replicas()) == (0, replicas)


async def follow_advice(site: Site, run: str, program: str) -> None:
    """Ask `why` about the context prod, and give the shell its command that begins with `program`.

    The server refuses the user of the current context, so a command without the context fails.
    """
    config = yaml.safe_load(Path(site.cluster.kubeconfig).read_text())
    prod = config["contexts"][0]["context"]
    config["users"].append({"name": "stranger", "user": {"token": "unknown"}})
    contexts = {"prod": prod, "other": prod | {"user": "stranger"}}
    config["contexts"] = [{"name": name, "context": one} for name, one in contexts.items()]
    (file := site.folder / "two-contexts").write_text(json.dumps(config | {"current-context": "other"}))
    path = os.pathsep.join([str(Path(COMMAND).parent), str(require(KUBECTL).parent), os.environ["PATH"]])
    environment = {**os.environ, "PATH": path, "KUBECONFIG": str(file), "KUBECACHEDIR": str(site.folder)}

    async def shell(line: str) -> tuple[int | None, str]:
        process = await asyncio.create_subprocess_shell(line, env=environment, stdout=PIPE, stderr=STDOUT)
        output = (await process.communicate())[0].decode()
        site.note(f"$ {line}\n{output}")
        return process.returncode, output

    _, explanation = await shell(f"kruntimes why {run} -n {site.api.namespace} --context prod")
    (command,) = (line for line in explanation.splitlines() if line.lstrip().startswith(program))
    assert run not in {*site.platform.running, *site.platform.succeeded}
    assert (await shell(command))[0] == 0
    await site.until(lambda: run in site.platform.succeeded, "the end of the Run")
    assert not site.platform.lost


@sequence
async def the_advice_to_raise_the_capacity_starts_the_run(site: Site) -> None:
    await site.create_runtime(2)
    await site.api.create(RUNS, run_body("large", spec={"resources": {"requests": {"memory": "2Gi"}}}))
    await follow_advice(site, "large", "kruntimes drain")
    assert site.drained() == []


async def wait_for_a_drained_pod(site: Site) -> None:
    await site.create_runtime(1, long_runs=1, stream=False)
    await site.drain_by_hand(site.pods()[0])
    await asyncio.sleep(1)  # for the scheduler's watch of Pods
    await site.api.create(RUNS, run_body("waiting"))


@sequence
async def the_advice_to_scale_starts_the_run(site: Site) -> None:
    await wait_for_a_drained_pod(site)
    await follow_advice(site, "waiting", "kruntimes scale")


@sequence
async def the_advice_to_reopen_a_pod_starts_the_run(site: Site) -> None:
    await wait_for_a_drained_pod(site)
    await follow_advice(site, "waiting", "kubectl annotate")


@pytest.fixture(scope="module")
def stage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    need(ETCD, KUBE_APISERVER, KUBECTL)
    with running_stage(tmp_path_factory.mktemp("changes")) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def outcomes(
    stage: Cluster, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> dict[str, Outcome]:
    return play_all(stage, tmp_path_factory.mktemp("sites"), selected(request, SEQUENCES))


@pytest.mark.parametrize("name", SEQUENCES)
def test_scale_and_drain_end_no_run(outcomes: dict[str, Outcome], name: str) -> None:
    if outcomes[name].failure:
        pytest.fail(str(outcomes[name]), pytrace=False)


def test_a_rollout_without_a_drain_ends_runs(stage: Cluster, tmp_path: Path) -> None:
    """The sequences would prove nothing if the stand-in missed this.

    It does not run beside them, because `drain --node` fails if a Run of any namespace ends with its Pod.
    """

    async def rollout(site: Site) -> None:
        await site.create_runtime(2, long_runs=2, stream=False)
        await site.change(image="second")
        await site.until(lambda: len(site.platform.lost) == 2, "the end of both Runs")

    (outcome,) = play_all(stage, tmp_path, {"rollout": rollout}).values()
    assert not outcome.failure, str(outcome)


def test_both_commands_outlast_a_restart_of_the_api_server(stage: Cluster, tmp_path: Path) -> None:
    draining, restarted = asyncio.Barrier(2), asyncio.Event()

    async def restart(_: Command) -> None:
        if await draining.wait() == 0:
            stage.server.stop()
            stage.server.start()
            restarted.set()

    async def scale(site: Site) -> None:
        await site.create_runtime(3)
        command = await site.run("scale", "py", "--replicas=1", meanwhile=restart)
        assert (command.code, len(site.pods())) == (0, 1)

    async def drain(site: Site) -> None:
        await site.create_runtime(2)
        command = await site.run("drain", "py", *site.kubectl_patch("second"), meanwhile=restart)
        assert (command.code, site.images()) == (0, {"second"})

    found = play_all(stage, tmp_path, {"scale": scale, "drain": drain})
    assert not any(outcome.failure for outcome in found.values()), "\n".join(map(str, found.values()))
    assert restarted.is_set()
