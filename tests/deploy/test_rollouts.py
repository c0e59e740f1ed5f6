"""The manual's ways back from a bad rule work. `tox -e changes` tries them in random sequences too."""

import pytest
from changes import rule_site
from changes.rule_seeds import FORBIDDEN, SYNTAX_ERROR
from changes.rule_site import BROKEN, ROLLBACK, RULE, RuleSite
from changes.stage import Outcome, running_controllers, selected

from programs import HELM, HELM_3
from realcluster.client import PODS
from tests.deploy.reader import INSTALL, REFERENCE, ROLE, SHIPPING, UPGRADE
from tests.docs.pages import page

pytestmark = [pytest.mark.xdist_group("rollouts"), pytest.mark.timeout(600)]


def test_the_manual_installs_and_ships_a_rule_by_the_commands_of_the_readme() -> None:
    installing, shipping = (block.text for block in page("README.md").blocks if block.role == ROLE)
    assert installing in INSTALL.section("Install with Helm")
    assert shipping in SHIPPING.section("Ship a plugin file")
    (naming,) = (block.text for block in page("README.md").blocks if block.role == "set in")
    assert naming in SHIPPING.section("Ship a plugin file")


def test_the_sequences_follow_the_manual() -> None:
    assert f"{rule_site.UPGRADE} {ROLLBACK}" in SHIPPING.section("Ship a plugin file")
    assert rule_site.GET_VALUES in SHIPPING.section("Remove a rule")
    assert rule_site.ROLL_BACK in SHIPPING.section("Go back to an earlier rule")
    assert rule_site.UNDO in REFERENCE.section("Rollouts of the chart")
    for text in (rule_site.CONFLICT, rule_site.FORCE):
        assert text in UPGRADE.section("If Helm reports a conflict")


def a_rule_is_shipped_after_an_undo_and_outlasts_a_failed_upgrade(site: RuleSite) -> None:
    site.install(HELM)
    site.rolled_out()
    site.files[RULE] = BROKEN
    site.upgrade()
    site.until(lambda: site.is_stalled_by(SYNTAX_ERROR), "exit of the new replica")
    site.undo()
    site.write_rule()
    site.upgrade()
    (old,), good = site.rolled_out(), dict(site.files)

    site.files[RULE] = BROKEN
    site.upgrade()
    site.until(lambda: site.is_stalled_by(SYNTAX_ERROR), "exit of the new replica")
    assert site.work.client.delete(PODS, old, site.namespace).status == 200
    site.until(lambda: site.kubelet.ready, "replacement of the old Pod")
    site.decides_by(good)


def an_undo_takes_back_the_first_rule(site: RuleSite) -> None:
    site.install(HELM_3)
    site.rolled_out()
    site.write_rule()
    site.upgrade(ROLLBACK)
    site.rolled_out()
    site.decides_by(site.files)
    site.undo()
    site.rolled_out()
    site.decides_by({})


def a_grant_repairs_a_rollout_that_has_exceeded_its_deadline(site: RuleSite) -> None:
    site.install(HELM)
    old = site.rolled_out()
    site.write_rule()
    site.write_watching_rule()
    site.upgrade()
    site.until(lambda: site.is_stalled_by(FORBIDDEN), "refusal of the watch")
    site.exceed_the_deadline()
    assert site.kubelet.ready == old
    site.decides_by({})

    site.granted = True
    site.upgrade(ROLLBACK)
    site.rolled_out()
    site.decides_by(site.files)


def ship_a_misspelt_label(site: RuleSite) -> list[str]:
    """Ship a rule that rejects all Pods, check that the scheduler names it, and return the stalled Runs."""
    site.write_rule()
    site.files[RULE] = site.files[RULE].replace("if pod.usage", 'if "runtme" not in pod.labels')
    site.upgrade(ROLLBACK)
    site.rolled_out()
    runs = [f"stalled-{site.revision()}-{number}" for number in range(2)]
    for run in runs:
        site.work.run(run)
    (leader,) = site.newest()
    assert leader.says("an added plugin is active")["plugin"] == "OneAtATime"
    site.until(lambda: all("status" in site.work.get(run) for run in runs), "waiting messages")
    assert leader.metric("stalled_runs", plugin="OneAtATime") == 2
    return runs


def both_ways_of_the_runbook_end_a_stall(site: RuleSite) -> None:
    site.install(HELM)
    site.rolled_out()
    for way_back in (lambda: site.roll_back(1), lambda: site.disable(RULE)):
        runs = ship_a_misspelt_label(site)
        way_back()
        for run in runs:
            site.until_placed(run)
        site.work.end(runs)
        site.rolled_out()


SEQUENCES = {
    steps.__name__: steps
    for steps in (
        a_rule_is_shipped_after_an_undo_and_outlasts_a_failed_upgrade,
        an_undo_takes_back_the_first_rule,
        a_grant_repairs_a_rollout_that_has_exceeded_its_deadline,
        both_ways_of_the_runbook_end_a_stall,
    )
}


@pytest.fixture(scope="module")
def outcomes(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> dict[str, Outcome]:
    """Run the sequences at the same time, because they mostly wait."""
    for helm in (HELM_3, HELM):
        helm.need()
    folder, found = tmp_path_factory.mktemp("rollouts"), {}
    with running_controllers(folder, rule_site.CONTROLLERS) as cluster:
        rule_site.play_rules(cluster, folder, selected(request, SEQUENCES), len(SEQUENCES), found.__setitem__)
    return found


@pytest.mark.parametrize("name", SEQUENCES)
def test_a_way_back_works(outcomes: dict[str, Outcome], name: str) -> None:
    assert not outcomes[name].failure, str(outcomes[name])
