"""Expensive scrapes and `why` requests get a correct result or an error, and do not delay placements."""

import asyncio
from urllib.error import HTTPError

import pytest
from virtual.scheduler_cluster import SchedulerCluster, play

from kruntimes_core.cluster import clock
from kruntimes_core.cluster.scheduler import answer_requests
from kruntimes_core.engine import pending_runs
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.testing.builders import NAMESPACE
from tests.cluster.why_and_queue.terminal import Terminal

ANSWER = f"/answer?namespace={NAMESPACE}&run=r"


async def started(site: SchedulerCluster, capsys: pytest.CaptureFixture[str]) -> Terminal:
    site.pod("py-0")
    site.run("r", requests={"gpu": 1})
    site.run("invalid", requests={"gpu": -1})
    site.start()
    await site.passes(1)
    return Terminal(site, capsys)


def test_with_many_equivalence_classes_readers_share_one_summary_of_pending_runs(
    profiles: Profiles, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pending_runs, "MANY_CLASSES", 1)

    async def scene(site: SchedulerCluster) -> None:
        terminal = await started(site, capsys)
        (first,), (second,) = (
            site.scheduler.pending_groups(namespace=one) or [] for one in (None, NAMESPACE)
        )
        assert first is second
        assert site.scheduler.pending_groups(namespace="other") == []
        site.run("later", requests={"gpu": 2})
        await site.passes(1)
        assert terminal.metric("pending_runs") == {"waiting": 2}

    play(profiles, scene)


def test_a_what_if_applies_all_its_changes_or_fails(
    profiles: Profiles, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def scene(site: SchedulerCluster) -> None:
        terminal = await started(site, capsys)
        assert "a=b and it requests no gpu" in await terminal.page(f"{ANSWER}&if=label.a=b&if=request.gpu=0")
        for question, problem in {
            "r" + " --add-pod like=py-0" * 33: "33 changes are too many",
            "invalid --if request.gpu=0": "cannot try changes on the Run invalid: spec.resources",
        }.items():
            code, _, error = await terminal.kruntimes(f"why {NAMESPACE}/{question}")
            assert code == 2
            assert problem in error
        monkeypatch.setattr(answer_requests, "LIMIT_SECONDS", 0)
        monkeypatch.setattr(site.scheduler.answers, "submit_next", lambda *_, **__: False)
        with pytest.raises(HTTPError, match="503") as refused:
            await terminal.page(f"{ANSWER}&if=request.gpu=0")
        refused.value.close()

    play(profiles, scene)


def test_scrapes_and_counts_of_missing_pods_yield_to_the_event_loop(
    profiles: Profiles, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pending_runs, "MANY_CLASSES", 1)
    monkeypatch.setattr(clock, "_SHORT_SLICE_TICKS", 0)

    async def scene(site: SchedulerCluster) -> None:
        await started(site, capsys)
        await site.passes(1)
        scrape = asyncio.create_task(site.scheduler.scrape(""))
        count = asyncio.create_task(site.scheduler.answers.missing_pods(NAMESPACE, "py"))
        await asyncio.sleep(0)
        assert not scrape.done()
        assert not site.scheduler.answers.submit_next(site.clock.now())
        assert b'pending_runs{state="waiting"} 1' in (await scrape)[0]
        assert (await count)["notHelped"] == 1

    play(profiles, scene)
