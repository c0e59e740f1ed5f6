"""The faults of the soak. Each is made of a site, one of its schedulers, and chances drawn beforehand."""

import signal
import socket
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from random import Random

from virtual.calls import status

from faultproxy.faults import Fault, Match
from kruntimes_core.cluster.client.connection_pool import SILENCE_SECONDS
from soak.installation import LEASE_SECONDS, PODS, Member, SoakInstallation

FaultFunction = Callable[[SoakInstallation, Member, Random], None]
_HOPELESS = 20
_SOCKETS = 80
"""More than the scheduler keeps open."""


def kill(site: SoakInstallation, member: Member, random: Random) -> None:
    """SIGKILL, and another process a moment later."""
    member.scheduler.kill()
    site.pause(random.uniform(0, 2))
    member.restart()


def stop(site: SoakInstallation, member: Member, random: Random) -> None:
    """SIGTERM, and another process at once."""
    member.stop()
    member.restart()


def suspend(site: SoakInstallation, member: Member, random: Random) -> None:
    """SIGSTOP for less than the Lease, or for more."""
    member.scheduler.send(signal.SIGSTOP)
    site.pause(random.uniform(0.2, 2 * LEASE_SECONDS))
    member.scheduler.send(signal.SIGCONT)


def reload(site: SoakInstallation, member: Member, random: Random) -> None:
    """SIGHUP, once the scheduler has started: before that, the signal ends it as it ends any program."""
    if member.scheduler.said("started"):
        member.scheduler.send(signal.SIGHUP)


def kill_server(site: SoakInstallation, member: Member, random: Random) -> None:
    """One API server or both are gone for a while, with all that they had in memory."""
    with ExitStack() as gone:
        for server in random.sample(range(2), random.randint(1, 2)):
            gone.enter_context(site.pair.killed(server))
        site.pause(random.uniform(0, LEASE_SECONDS))


def vanish_server(site: SoakInstallation, member: Member, random: Random) -> None:
    """An API server's machine is gone without resets, and at first still gets half of all new connections."""
    seconds = SILENCE_SECONDS + random.uniform(1, LEASE_SECONDS)
    with site.pair.vanished(random.randrange(2), listed_seconds=random.uniform(0, seconds)):
        site.pause(seconds)


def cut_off_store(site: SoakInstallation, member: Member, random: Random) -> None:
    """An API server loses etcd, and keeps only the connections that it has."""
    with site.pair.without_etcd(random.randrange(2)):
        site.pause(random.uniform(1, 2 * LEASE_SECONDS))


def restart_servers(site: SoakInstallation, member: Member, random: Random) -> None:
    """The API servers are restarted one after the other."""
    site.pair.restart_in_turn()


def freeze_store(site: SoakInstallation, member: Member, random: Random) -> None:
    """Etcd does not respond for a while."""
    with site.cluster.etcd.frozen():
        site.pause(random.uniform(0.2, LEASE_SECONDS))
    site.cluster.wait_until_ready()


def cut_watches(site: SoakInstallation, member: Member, random: Random) -> None:
    """Watches break, in the middle of an event too."""
    for streams in member.streams("runs", "pods"):
        streams.cut(after_bytes=random.randrange(4_000))


def hold_watch(site: SoakInstallation, member: Member, random: Random) -> None:
    """The scheduler sees what happens to Runs, or to Pods, much later."""
    held = member.streams(random.choice(["runs", "pods"]))
    for streams in held:
        streams.hold()
    site.pause(random.uniform(0.5, LEASE_SECONDS))
    for streams in held:
        streams.release()


def lose_answers(site: SoakInstallation, member: Member, random: Random) -> None:
    """Writes arrive, and nothing says so."""
    member.disturb(Match("patch", "runs"), Fault(dropped=True), random.randint(1, 5))


def lose_requests(site: SoakInstallation, member: Member, random: Random) -> None:
    """Writes do not arrive, and nothing says so."""
    member.disturb(Match("patch", "runs"), Fault(forwarded=False, dropped=True), random.randint(1, 5))


def delay_requests(site: SoakInstallation, member: Member, random: Random) -> None:
    """Writes arrive late, perhaps when somebody else leads."""
    fault = Fault(holds_request=True, seconds=random.uniform(0.5, 2 * LEASE_SECONDS))
    member.disturb(Match("patch", "runs"), fault, random.randint(1, 3))


def refuse(site: SoakInstallation, member: Member, random: Random) -> None:
    """The server says no, or fails."""
    code = random.choice([409, 429, 500, 503])
    kinds = [("patch", "runs"), ("list", "runs"), ("watch", "pods"), ("update", "leases")]
    match = Match(*random.choice(kinds))
    answer = status(code, "Conflict" if code == 409 else "")
    member.disturb(match, Fault(forwarded=False, answer=answer), random.randint(1, 4))


def fall_silent(site: SoakInstallation, member: Member, random: Random) -> None:
    """Nothing passes any more on the connections that are open, and nothing says so."""
    for proxy in member.proxies:
        proxy.black_hole()


def miss_heartbeats(site: SoakInstallation, member: Member, random: Random) -> None:
    """A Pod is there, and does not beat until the next calm."""
    site.silent_pod = random.choice(PODS)


def delete_pod(site: SoakInstallation, member: Member, random: Random) -> None:
    """A Pod goes, and another one of its name comes."""
    site.delete_pod(random.choice(PODS))


def hold_ports(site: SoakInstallation, member: Member, random: Random) -> None:
    """Many connections to probes and metrics say nothing until the next calm."""
    for line in [one for one in list(member.scheduler.lines) if one["message"] == "listening"]:
        host, _, port = line["address"].rpartition(":")
        for _ in range(_SOCKETS):
            with suppress(OSError):
                site.sockets.append(socket.create_connection((host, int(port)), timeout=1))


def crowd(site: SoakInstallation, member: Member, random: Random) -> None:
    """Runs that fit nowhere come, and others of them go."""
    site.replace_hopeless([f"{random.getrandbits(40):010x}" for _ in range(_HOPELESS)])


SERVER_FAULTS: Mapping[str, FaultFunction] = {
    "API server killed": kill_server,
    "API server vanished": vanish_server,
    "API server without etcd": cut_off_store,
    "API servers restarted in turn": restart_servers,
    "etcd frozen": freeze_store,
}
FAULTS: Mapping[str, FaultFunction] = {
    "scheduler killed": kill,
    "scheduler stopped": stop,
    "scheduler suspended": suspend,
    "scheduler reloaded": reload,
    **SERVER_FAULTS,
    "watches cut": cut_watches,
    "watch held back": hold_watch,
    "answers lost": lose_answers,
    "requests lost": lose_requests,
    "requests delayed": delay_requests,
    "requests refused": refuse,
    "connections silent": fall_silent,
    "heartbeats missing": miss_heartbeats,
    "Pod deleted": delete_pod,
    "ports held open": hold_ports,
    "Runs that fit nowhere": crowd,
}
ENDING = frozenset({"scheduler killed", "scheduler stopped"})
"""The faults after which there is another process."""
