"""Commands reach the leader or read live objects: on the embedded API server, with a script as kubectl."""

import json
import os
import signal
import subprocess
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from parsing import context_of

from embedded.api import ResourceClient
from embedded.bodies import run_body
from kruntimes_core.cli import port_forward
from kruntimes_core.cli.cluster_access import ClusterAccess, PageError, SchedulerUnreachableError
from kruntimes_core.cli.main import main
from kruntimes_core.cli.options import ClusterOptions
from kruntimes_core.cli.scheduler import scheduler as scheduler_command
from kruntimes_core.cluster.client import retries
from kruntimes_core.cluster.client.http import HttpTransport
from kruntimes_core.cluster.client.resources import LEASE
from kruntimes_core.cluster.client.transport import Call, ConnectionLostError, Response
from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.leader_election.leader_lookup import debug_port
from kruntimes_core.dev.kubeconfig import kubeconfig
from kruntimes_core.engine.clock import Now
from realcluster.scheduler import COMMAND
from tests.cli.workstation import STAY, SYSTEM, Workstation, here

__all__ = ["here"]


def leader(about: str | None = None, **options: str) -> str:
    """The leader that responds, or why none does."""
    with ClusterAccess(ClusterOptions(**options)) as access:
        access.ask_about(about)
        try:
            assert access.get("/plugins", {"a": "b&c"}) == {"a": "b&c"}
        except SchedulerUnreachableError as error:
            return str(error)
        return str(access.leader or access.address())


def test_one_port_forward_serves_all_pages_and_ends_with_the_command(here: Workstation) -> None:
    here.scheduler("other", "host-1_1f")
    with ClusterAccess(ClusterOptions(context="c")) as access:
        assert (access.get("/plugins"), access.namespace) == ({}, "team-a")
        with pytest.raises(PageError, match="no such Run") as refused:
            access.get("/plugins", {"missing": ""})
    assert refused.value.status == 404
    [[process, *arguments]] = here.calls()
    assert (
        " ".join(arguments)
        == "port-forward --context=c --address=127.0.0.1 --namespace=other pod/host-1 :8082"
    )
    with pytest.raises(ProcessLookupError):
        os.kill(int(process), 0)


@pytest.mark.parametrize("namespace", [SYSTEM, "team-a"])
def test_rights_in_the_schedulers_namespace_are_enough(here: Workstation, namespace: str) -> None:
    here.scheduler(namespace)
    here.allow("get", "leases pods", namespace)
    assert leader() == f"{namespace}/host-0"


def test_the_lease_of_a_removed_installation_is_ignored_and_two_leaders_need_a_choice(
    here: Workstation,
) -> None:
    here.scheduler("team-a", "gone_1f")
    here.scheduler()
    assert leader() == f"{SYSTEM}/host-0"
    here.scheduler("other")
    assert leader().startswith(f"several schedulers lead ({SYSTEM}/host-0, other/host-0)")
    assert leader(lease_namespace="other") == "other/host-0"


@pytest.mark.parametrize(
    ("scheduler", "reason"),
    [
        (None, "found no Lease"),
        ({"holder": ""}, "no scheduler holds the Lease"),
        ({"holder": "laptop_1f"}, "held by laptop_1f, which is not a Pod"),
        ({"holder": "../pods/host-0"}, "which is not a Pod"),
        ({"debug": "0"}, "has no debug port: set debug.port"),
    ],
)
def test_the_error_says_why_the_leader_cannot_be_found(
    here: Workstation, scheduler: dict[str, str] | None, reason: str
) -> None:
    if scheduler is not None:
        here.scheduler(**scheduler)
    assert reason in leader()


def test_the_error_says_why_the_leader_cannot_be_reached(
    here: Workstation, monkeypatch: pytest.MonkeyPatch
) -> None:
    here.scheduler()
    here.kubectl("echo 'error: cannot create pods/portforward' >&2; exit 1")
    assert leader() == f"kubectl cannot forward to the leader {SYSTEM}/host-0: cannot create pods/portforward"
    here.kubectl(f"echo 'Forwarding from 127.0.0.1:1 -> 8082'; {STAY}")
    assert leader() == f"cannot read /plugins of the leader {SYSTEM}/host-0: connection refused"
    here.kubectl(STAY)
    monkeypatch.setattr(port_forward, "START_SECONDS", 0.01)
    assert leader().endswith("it does not respond")
    (here.folder / "kubectl").unlink()
    assert leader().startswith("kubectl is not on the PATH")
    here.allow("list", "runs pods", "team-a")
    assert leader().startswith(f"cannot get leases.coordination.k8s.io in {SYSTEM}: forbidden")


def test_a_debug_address_from_the_option_or_the_dev_kubeconfig_needs_no_api_server(here: Workstation) -> None:
    (here.folder / "config").unlink()
    assert leader(debug_address=here.address) == here.address
    with kubeconfig(here.folder / "config", "http://127.0.0.1:1", here.address):
        assert leader() == here.address


def test_the_error_for_a_debug_address_that_redirects_names_the_target() -> None:
    class Redirect(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(302)
            self.send_header("Location", "/login?code=s3cret")
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Redirect) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        problem = leader(debug_address=f"127.0.0.1:{server.server_port}")
    assert problem.endswith("the response (302) is a redirect to /login: name the debug port")


def test_a_debug_page_that_an_older_scheduler_lacks_gives_advice_to_upgrade(here: Workstation) -> None:
    with (
        ClusterAccess(ClusterOptions(debug_address=here.address)) as access,
        pytest.raises(SchedulerUnreachableError, match="upgrade"),
    ):
        access.get("/answer")


@pytest.mark.parametrize(
    ("arguments", "port"),
    [
        ("", 0),
        ("-debug-bind-address [::1]:9 --v=1", 9),
        ("--debug-bind-address=:1 --debug-bind-address=0 --a=:2", 0),
    ],
)
def test_the_last_debug_bind_address_argument_sets_the_port(arguments: str, port: int) -> None:
    assert debug_port({"spec": {"containers": [{}, {"args": arguments.split()}]}}) == port


# Shards


@pytest.fixture
def shards(here: Workstation) -> Workstation:
    here.scheduler(args=["--namespaces=team-b,team-ab"])
    here.scheduler("other", args=["--namespaces=team-a"])
    return here


@pytest.mark.parametrize(
    "arguments",
    [
        ["--namespaces=a,b"],
        ["--namespaces", "a,b", "--v=1"],
        ["-namespaces=a", "-namespaces", "b"],
        ["--namespaces", " a , b"],
        ["--namespaces=namespace/a,ns/b"],
    ],
    ids=" ".join,
)
def test_namespaces_are_read_as_the_scheduler_reads_them(here: Workstation, arguments: list[str]) -> None:
    assert context_of(scheduler_command, arguments).params["namespaces"] == ("a", "b")
    here.scheduler(args=arguments)
    here.scheduler("other", args=["--namespaces=c"])
    assert [leader(name) for name in "abc"] == [f"{SYSTEM}/host-0", f"{SYSTEM}/host-0", "other/host-0"]


@pytest.mark.parametrize(
    ("command", "asked"),
    [
        ("why r", "other"),
        ("why r -n team-b", SYSTEM),
        ("why team-b/r --live", SYSTEM),
        ("queue", "other"),
        ("queue -n team-b", SYSTEM),
        ("ui --no-browser -n team-a", "other"),
        ("ui --no-browser team-b/r", SYSTEM),
    ],
)
def test_a_command_asks_the_shard_of_its_namespace(
    shards: Workstation, monkeypatch: pytest.MonkeyPatch, command: str, asked: str
) -> None:
    monkeypatch.setattr("kruntimes_core.cli.ui.sleep", lambda _: signal.default_int_handler(0, None))
    main(command.split())
    assert {call[-3] for call in shards.calls()} == {f"--namespace={asked}"}


def test_a_second_namespace_is_asked_of_its_own_shard(shards: Workstation) -> None:
    with ClusterAccess(ClusterOptions()) as access:
        for namespace in ("team-b", "team-a"):
            access.ask_about(namespace)
            access.get("/plugins")  # a failure would end the port-forward anyway
    assert [call[-3] for call in shards.calls()] == [f"--namespace={SYSTEM}", "--namespace=other"]


@pytest.mark.parametrize("command", ["why r", "why r --live"])
def test_why_says_first_that_no_shard_serves_the_namespace(here, capsys, command):
    here.scheduler(args=["--namespaces=team-b"])
    here.runtime_pod()
    here.create("runs", "team-a", run_body("r"))
    assert main(command.split()) == 1
    assert capsys.readouterr().out.startswith(
        "team-a/r is Pending: no scheduler serves the namespace team-a."
    )


@pytest.mark.usefixtures("shards")
def test_no_shard_is_chosen_for_all_namespaces_or_for_one_that_none_serves(
    capsys: pytest.CaptureFixture[str],
) -> None:
    for command in ("ui", "queue -A"):
        main(command.split())
        assert "several schedulers lead" in " ".join("".join(capsys.readouterr()).split())
    assert leader("of-the-sidecar").startswith("found no leader that has of-the-sidecar in its --namespaces")
    assert leader("team-b", lease_namespace="other") == "other/host-0"


@pytest.mark.parametrize("arguments", [[], ["--namespaces=b,$(MORE)"]], ids=["no list", "a variable"])
def test_a_leader_whose_namespaces_are_unknown_is_assumed_to_serve_all(
    here: Workstation, arguments: list[str]
) -> None:
    here.scheduler(args=arguments)
    here.scheduler("other", args=["--namespaces=team-a"])
    assert leader("team-b") == f"{SYSTEM}/host-0"
    assert leader("team-a").startswith("several schedulers lead")


def test_the_pods_of_other_shards_need_not_be_readable(
    shards: Workstation, capsys: pytest.CaptureFixture[str]
) -> None:
    shards.allow("list", "leases runs pods")
    lists = shards.access.rules["user"]
    shards.allow("get", "pods", "other")
    shards.access.rules = {"user": [*lists, *shards.access.rules["user"]]}
    assert leader("team-a") == "other/host-0"
    assert leader("team-b").startswith(f"cannot get pods in {SYSTEM}: forbidden")

    shards.access.rules = {"user": lists}
    shards.runtime_pod()
    shards.create("runs", "team-a", run_body("r"))
    assert main(["why", "r"]) == 0
    assert "the scheduler was not asked: cannot get pods" in " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize("command", ["why r", "why r --live", "queue"])
def test_a_user_without_permissions_is_told_once_which_to_ask_for(here, capsys, command):
    here.runtime_pod()
    here.create("runs", "team-a", run_body("r"))
    here.access.rules = {"user": []}
    assert main(command.split()) == 2
    said, _, origin = capsys.readouterr().err.partition(" (")
    assert said == (
        "error: cannot list runs.kruntimes.io in team-a: forbidden:"
        " ask for the permission to list Runs, Pods and PersistentWorkspaces"
    )
    assert (str(here.folder / "config") in origin, "cannot" in origin) == (True, False)
    here.allow("list", "runs pods persistentworkspaces", "team-a")
    assert main(command.split()) == 0


@pytest.mark.parametrize("command", ["why r", "queue"])
def test_a_missing_lease_is_reported_together_with_a_missing_permission(here, capsys, command):
    here.allow("get list", "leases")
    assert main(command.split()) == 2
    said = capsys.readouterr().err
    assert ("cannot list runs" in said, "found no Lease" in said) == (True, True)


def test_a_shard_in_the_users_namespace_is_found_without_a_list_of_leases(here: Workstation) -> None:
    here.scheduler(args=["--namespaces=team-b"])
    here.scheduler("team-a", args=["--namespaces=team-a"])
    here.allow("get", "leases pods")
    assert (leader("team-a"), leader("team-b")) == ("team-a/host-0", f"{SYSTEM}/host-0")


# kruntimes ui


def test_ui_opens_the_run_and_ends_if_nothing_is_forwarded(
    here: Workstation, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    opened: list[str] = []
    monkeypatch.setenv("BROWSER", "any")
    monkeypatch.setattr("webbrowser.open", opened.append)
    assert main(["ui", "a", "-n", "b", "--debug-address", f"http://{here.address}/"]) == 0
    assert opened == capsys.readouterr().out.split() == [f"http://{here.address}/ui/run?namespace=b&run=a"]
    assert (main(["ui"]), main(["ui", "--debug-address", "8082"]), len(opened)) == (2, 2, 1)


def test_ui_forwards_the_same_port_to_the_next_leader(
    here: Workstation, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    holders = ["host-0_1f", "", "", "host-1_2e"]

    def meanwhile(_: float) -> None:
        if not holders:
            raise KeyboardInterrupt
        ResourceClient(here.api, "leases").merge(LEASE, {"spec": {"holderIdentity": holders.pop(0)}})

    here.scheduler("team-a")
    monkeypatch.setattr("kruntimes_core.cli.ui.sleep", meanwhile)
    assert main(["ui", "--no-browser"]) == 0
    port = here.address.partition(":")[2]
    assert [call[-2:] for call in here.calls()] == [["pod/host-0", ":8082"], ["pod/host-1", f"{port}:8082"]]
    assert capsys.readouterr().err.splitlines() == [
        "forwarding to the leader team-a/host-0, until Ctrl-C",
        "no scheduler holds the Lease in team-a: check that a scheduler runs; trying again",
        "forwarding to the leader team-a/host-1, until Ctrl-C",
    ]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_a_signal_leaves_no_port_forward_behind(here: Workstation, number: signal.Signals) -> None:
    here.scheduler()
    # kubectl holds this pipe open for as long as it lives.
    os.mkfifo(alive := here.folder / "alive")
    here.kubectl(f"exec 3>{alive}; echo 'Forwarding from {here.address} -> 8082'; {STAY}0")
    with (
        subprocess.Popen(
            [COMMAND, "ui", "--no-browser"],
            stderr=subprocess.PIPE,
            # A shell starts its background jobs with SIGINT ignored.
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        ) as ui,
        alive.open() as pipe,
    ):
        assert ui.stderr is not None
        ui.stderr.readline()
        ui.send_signal(number)
        assert pipe.read() == ""
    assert ui.returncode == (0 if number is signal.SIGINT else -number)


# Live objects


def planned(capsys: pytest.CaptureFixture[str], *arguments: str) -> dict[str, str]:
    main(["plan", "--live", "-o", "json", *arguments])
    return {
        made["run"]: made["pod"] or made["reason"]
        for made in json.loads(capsys.readouterr().out)["decisions"]
    }


def test_plan_live_chooses_namespaces_as_kubectl_does(
    here: Workstation, capsys: pytest.CaptureFixture[str]
) -> None:
    here.runtime_pod()
    here.create("runs", "team-a", run_body("ours"))
    here.create("runs", "other", run_body("theirs"))
    assert planned(capsys, "-A") == {"ours": "py-0", "theirs": "NoRuntimePods"}
    assert planned(capsys, "-n", "other") == {"theirs": "NoRuntimePods"}
    here.allow("list", "runs pods", "team-a")
    assert planned(capsys) == {"ours": "py-0"}
    here.create("runs", "team-a", run_body("pinned", spec={"workspace": {"name": "w"}}))
    assert main(["plan", "--live"]) == 2
    assert "cannot list persistentworkspaces.kruntimes.io in team-a: forbidden" in capsys.readouterr().err


def test_live_plans_list_what_plugins_watch_or_name_the_users_permission(
    here: Workstation, capsys: pytest.CaptureFixture[str]
) -> None:
    (plugin := here.folder / "switch.py").write_text(
        "from kruntimes_core import Reject, Watch, hookimpl\n"
        "name, api, reasons = 'Switch', '>=1.1,<2', {'Off': 'the switch'}\n"
        "watches = {'on': Watch('configmaps', namespace='team-a', selector='a=b', keep=lambda found: True)}\n"
        "@hookimpl\n"
        "def filter(watched): return None if 'team-a/on' in watched['on'] else Reject('Off')\n"
    )
    here.runtime_pod()
    here.create("runs", "team-a", run_body("ours"))
    here.create("configmaps", "team-a", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "on"}})
    assert planned(capsys, f"--plugin={plugin}") == {"ours": "Off"}
    ResourceClient(here.api, "configmaps").merge("on", {"metadata": {"labels": {"a": "b"}}})
    assert planned(capsys, f"--plugin={plugin}") == {"ours": "py-0"}
    here.allow("list", "runs pods", "team-a")
    for command in (["plan", "--live"], ["why", "ours"], ["queue", "-o", "json"]):
        main([*command, f"--plugin={plugin}"])
        assert "your permission to list configmaps in team-a" in " ".join(capsys.readouterr().out.split())


def reserving_plugin(folder: Path, reserve: str, unreserve: str) -> str:
    """The option for a plugin that writes its calls to the file `hooks`. reserve, unreserve: parameters."""
    (folder / "hooks").write_text("")
    (plugin := folder / "taker.py").write_text(
        "from kruntimes_core import hookimpl\n"
        "name = 'Taker'\n"
        "def note(*words):\n"
        f"    with open({str(folder / 'hooks')!r}, 'a') as file: print(*words, file=file)\n"
        f"@hookimpl\ndef reserve({reserve}): note('reserve', {reserve})\n"
        f"@hookimpl\ndef unreserve({unreserve}): note('unreserve', {unreserve})\n"
    )
    return f"--plugin={plugin}"


@pytest.mark.parametrize("command", ["plan --live", "why ours --live", "queue --live"])
@pytest.mark.parametrize(
    ("reserve", "unreserve", "calls"),
    [
        ("dry_run", "dry_run, bound", "reserve True\nunreserve True False\n"),
        ("", "dry_run", ""),
        ("dry_run", "", ""),
    ],
)
def test_a_live_plan_reserves_only_with_a_plugin_that_takes_dry_run(
    here: Workstation,
    capsys: pytest.CaptureFixture[str],
    command: str,
    reserve: str,
    unreserve: str,
    calls: str,
) -> None:
    here.runtime_pod()
    here.create("runs", "team-a", run_body("ours"))
    assert main([*command.split(), reserving_plugin(here.folder, reserve, unreserve)]) in (0, 1)
    assert (here.folder / "hooks").read_text() == calls
    said = " ".join("".join(capsys.readouterr()).split())
    assert said.count("Taker: reserve and unreserve are skipped") == (0 if calls else 1)


@pytest.mark.parametrize(("age", "placed"), [(0, True), (3_600, False)])
def test_plan_live_judges_heartbeats_by_the_servers_clock(
    here: Workstation,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    age: int,
    placed: bool,
) -> None:
    monkeypatch.setattr(SystemClock, "now", lambda _: Now(datetime.now(UTC) + timedelta(days=1), 0))
    here.runtime_pod(age)
    here.create("runs", "team-a", run_body())
    assert (planned(capsys) == {"r1": "py-0"}) == placed


def test_a_live_command_outlasts_a_busy_api_server(
    here: Workstation, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    busy = [Response(429, headers={"retry-after": "0"})]
    request = HttpTransport.request

    async def busy_at_first(transport: HttpTransport, call: Call) -> Response:
        return busy.pop() if busy and call.path != "/version" else await request(transport, call)

    monkeypatch.setattr(HttpTransport, "request", busy_at_first)
    here.runtime_pod()
    here.create("runs", "team-a", run_body())
    assert planned(capsys) == {"r1": "py-0"}
    assert not busy


@pytest.mark.usefixtures("here")
@pytest.mark.parametrize(("may_write", "tries"), [(False, 11), (True, 1)])
def test_a_lost_connection_is_hidden_only_from_a_command_that_does_not_write(
    monkeypatch: pytest.MonkeyPatch, may_write: bool, tries: int
) -> None:
    sent = []

    async def lose(_: HttpTransport, call: Call) -> Response:
        sent.append(call)
        raise ConnectionLostError("reset")

    monkeypatch.setattr(HttpTransport, "request", lose)
    monkeypatch.setattr(retries, "_SECONDS_AFTER_LOSS", 0)
    read = Call(method="GET", path="/api", timeout_seconds=1)
    with ClusterAccess(ClusterOptions()) as access, pytest.raises(ConnectionLostError):
        access.call(lambda transport: transport.request(read), may_write=may_write)
    assert len(sent) == tries


@pytest.mark.parametrize("arguments", ["--live -f x", "-f x --context c"])
def test_files_and_a_cluster_exclude_each_other(arguments: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["plan", *arguments.split()]) == 2
    assert "--live" in capsys.readouterr().err


def test_a_live_plan_reports_a_run_that_does_not_start_and_exits_with_0(
    here: Workstation, capsys: pytest.CaptureFixture[str]
) -> None:
    here.runtime_pod()
    here.create("runs", "team-a", run_body("r"))
    bound = {"type": "Scheduled", "status": "True", "reason": "Assigned", "message": "assigned"}
    conditions = [bound | {"lastTransitionTime": "2020-01-01T00:00:00Z"}]
    status = {"phase": "Scheduled", "assignedPod": "py-0", "conditions": conditions}
    ResourceClient(here.api, "runs").merge("r", {"status": status}, "status")
    here.allow("list", "runs pods", "team-a")
    assert main(["why", "r", "--live"]) == 0
    assert " ago, but has not started." in capsys.readouterr().out


def test_why_needs_no_kubectl_and_rights_in_one_namespace(
    here: Workstation, capsys: pytest.CaptureFixture[str]
) -> None:
    here.scheduler()
    here.runtime_pod(heartbeat_age=60)
    here.create("runs", "team-a", run_body("r"))
    here.allow("list", "runs pods", "team-a")
    (here.folder / "kubectl").unlink()
    assert main(["why", "r"]) == 1
    assert "Find out why py-0 is without a fresh heartbeat:" in capsys.readouterr().out
