"""What `why` and `queue` say of Runs that Quota blocks because of Runs in another namespace."""

import json

import pytest
from virtual.scheduler_cluster import play

from kruntimes_core.framework.configuration import Configuration, build_profiles
from kruntimes_core.framework.plugin_registry import PluginRegistry
from tests.cluster.why_and_queue.terminal import Terminal

LIMITS = {"licence": {"matlab": {"runs": 1}}, "tenant": {"*": {"gpu": 2}}}
QUOTA = {"name": "Quota", "arguments": {"limits": LIMITS}}
FAIR_SHARE = {"name": "FairShare", "arguments": {"limits": {"red": {"runs": 1}}}}
MATLAB, BLUE, RED = {"licence": "matlab"}, {"tenant": "blue"}, {"tenant": "red"}


@pytest.fixture
def blocked(capsys):
    """Plays a scene in which the namespace `secret` uses the only seat, and all GPUs of the tenant blue."""

    def played(scene, *plugins):
        async def populated(site):
            for namespace in ("team-a", "secret"):
                site.pod(
                    "py-0", namespace=namespace, uid=f"in-{namespace}", capacity={"runs": "8", "gpu": "8"}
                )
            site.start()
            site.run("secret-active", namespace="secret", labels=MATLAB | BLUE, requests={"gpu": 2})
            site.run("active", labels=RED)
            await site.passes(1)
            site.run("secret-waiting", namespace="secret", labels=MATLAB)
            site.run("seat", labels=MATLAB)
            site.run("one-gpu", labels=BLUE, requests={"gpu": 1})
            site.run("two-gpus", labels=BLUE, requests={"gpu": 2})
            site.run("huge", labels=RED, requests={"gpu": 3})
            await site.passes(1)
            await scene(Terminal(site, capsys))

        configuration = Configuration.model_validate({"plugins": {"enabled": list(plugins)}})
        play(build_profiles(configuration, PluginRegistry()), populated)

    return played


def test_queue_has_a_line_with_the_numbers_for_each_limit(blocked):
    async def scene(terminal):
        limits = (await terminal.document("queue -n team-a"))["limits"]
        assert [limit["text"].removeprefix("Quota blocks ") for limit in limits] == [
            "1 Run: LimitReached (runs: 1 in use + 1 requested > limit 1 for licence=matlab)",
            "2 Runs: LimitReached (gpu: 2 in use + 1 requested > limit 2 for tenant=blue)",
            "1 Run: LargerThanLimit (gpu: 3 requested > limit 2 for tenant=red)",
        ]

    blocked(scene, QUOTA)


@pytest.mark.parametrize("output", ["wide", "json"])
def test_why_and_queue_give_the_numbers_and_name_nothing_of_the_other_namespace(blocked, output):
    async def scene(terminal):
        for line in ("queue -n team-a", "why team-a/seat"):
            _, shown, _ = await terminal.kruntimes(f"{line} -o {output}")
            assert "runs: 1 in use + 1 requested > limit 1 for licence=matlab" in shown
            assert "secret" not in shown

    blocked(scene, QUOTA)


@pytest.mark.parametrize("before", [[], [FAIR_SHARE]], ids=["alone", "behind a limit that is reached"])
def test_a_run_that_alone_exceeds_a_limit_is_told_that_waiting_does_not_help(blocked, before):
    async def scene(terminal):
        answer = await terminal.document("why team-a/huge")
        assert (answer["plugin"], answer["reason"], answer["tier"]) == ("Quota", "LargerThanLimit", "never")
        assert "Waiting does not help." in answer["summary"]

    blocked(scene, *before, QUOTA)


@pytest.mark.parametrize("namespaces", [None, ["team-a", "secret"]])
def test_the_scheduler_tells_a_plan_which_namespaces_it_counts(capsys, profiles, namespaces):
    async def scene(site):
        site.start()
        await site.passes(1)
        document = json.loads(await Terminal(site, capsys).page("/namespaces"))
        assert document == {
            "apiVersion": "kruntimes.io/namespaces/v1",
            "namespaces": sorted(namespaces or ()),
        }

    play(profiles, scene, namespaces=namespaces)


def test_the_commands_and_the_page_show_urgency_and_a_kept_seat(blocked):
    async def scene(terminal):
        site = terminal.site
        site.run("first", labels={"tenant": "green"}, requests={"gpu": 1})
        await site.passes(1)
        urgent = {"tenant": "green", "priority": "7"}
        site.run("secret-deploy", namespace="secret", labels=urgent, requests={"gpu": 2})
        site.run("small", labels={"tenant": "green"}, requests={"gpu": 1})
        await site.passes(1)
        for line in ("queue -n team-a", "why team-a/small"):
            _, shown, _ = await terminal.kruntimes(f"{line} -o wide")
            assert "what is free there is held for another run" in " ".join(shown.split())
            assert "secret" not in shown
            assert "None" not in shown
        page = await terminal.page("/")
        assert "SeatHeld" in page
        assert "urgent, level 7" in page

    blocked(scene, QUOTA, {"name": "PrioritySort", "arguments": {"urgentFrom": 5}})
