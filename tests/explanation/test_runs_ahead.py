"""`why` counts the Runs ahead whatever they request, so that the number agrees with its suggestion."""

import pytest

from kruntimes_core.explanation import replay
from kruntimes_core.explanation.answer_reading import waiting_suggestion
from tests.explanation.asking import ask
from tests.explanation.obstacles import LIMIT, said, with_plugins

QUOTA = "{name: Quota, arguments: {limits: {tenant: {'*': {cpu: 4}}}}}"


def two_sizes(plugins, tenants=("y",), runs=21):
    """Each tenant's Runs ask for 1 and 2 cpu in turn, and `r` of the tenant y is the last."""
    scheduler = with_plugins(plugins)
    for number in range(runs):
        for tenant in tenants:
            scheduler.run(f"{tenant}{number}", requests={"cpu": 1 + number % 2}, labels={"tenant": tenant})
    scheduler.run("r", requests={"cpu": 2}, labels={"tenant": "y"})
    scheduler.settle()
    return scheduler


def waiting(scheduler, tenant, runs=21):
    return sum(not scheduler.pod_of(f"{tenant}{number}") for number in range(runs))


@pytest.mark.parametrize(
    ("plugins", "whose"), [("", ""), ("FairShare", " of its tenant"), (LIMIT, " of its tenant"), (QUOTA, "")]
)
def test_the_sentence_and_the_suggestion_have_the_same_number(plugins, whose):
    scheduler = two_sizes(plugins)
    answer = ask(scheduler)
    ahead = waiting(scheduler, "y")
    assert f"About {ahead} Runs{whose} are ahead of it" in answer["summary"]
    assert waiting_suggestion(answer)["text"].endswith(f"; {ahead} other Runs would start before it")


def test_the_runs_of_another_tenant_are_not_counted():
    scheduler = two_sizes("FairShare", tenants="xy")
    assert f"About {waiting(scheduler, 'y')} Runs of its tenant are ahead of it" in said(scheduler)
    assert " other Runs of any tenant would start before it" in waiting_suggestion(ask(scheduler))["text"]


def test_a_suggestion_to_add_pods_says_that_its_number_is_for_after_the_change():
    suggestions = ask(two_sizes(""))["help"]["suggestions"]
    (more_pods,) = (one for one in suggestions if one["jobs"] == ["the fleet"])
    count = more_pods["first"]["count"]
    assert more_pods["text"].endswith(f"; after that change, {count} other Runs would start before it")


@pytest.mark.parametrize(
    ("plugins", "tenants"), [("", "y"), ("FairShare", "xy"), (LIMIT, "y"), (QUOTA, "xy")]
)
def test_both_sizes_count_in_a_queue_that_is_too_long_to_replay(monkeypatch, plugins, tenants):
    monkeypatch.setattr(replay, "MOST_PLANS", 1)
    monkeypatch.setattr(replay, "_FREE_PLANS", 2)
    scheduler = two_sizes(plugins, tenants)
    answer = ask(scheduler)
    assert waiting_suggestion(answer) is None
    assert f"About {waiting(scheduler, 'y')} Runs" in answer["summary"]
