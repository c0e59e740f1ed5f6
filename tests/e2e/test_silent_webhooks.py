"""On a real API server: a mutating and a validating webhook that do not respond, and fail open."""

import pytest
import yaml

from realcluster.access import ELECTING_RULES, RULES
from realcluster.scheduler import running_scheduler
from realcluster.webhooks import configurations_of, silent_webhook
from realcluster.workload import placed
from tests.docs.pages import ROOT, blocks_of, page
from tests.e2e.electing import Election
from timed import TIMED

DEFAULTS = Election(lease=15, deadline=10, retry=2)
PATIENT = Election(lease=25, deadline=20, retry=2)
"""Has the same limit for a request, but survives one that a busy machine delays."""
RUNBOOK = page("docs/runbooks.md").section("NobodyDecides")


@pytest.mark.benchmark
def test_a_replica_leads_places_runs_and_hands_over_beside_a_silent_gatekeeper(
    cluster, namespace, work, join, lease_log
):
    election = DEFAULTS if TIMED else PATIENT
    work.pod("py-0", runs=2)
    # These are the time limits of Gatekeeper's chart.
    with (
        silent_webhook(cluster, namespace, "Mutating", 1),
        silent_webhook(cluster, namespace, "Validating", 3),
    ):
        first = join(election)
        second = join(election)
        work.run("before")
        work.wait_for("before", placed)
        lease_log.wait(lambda _: len(lease_log.records) >= 4, 60)
        assert (first.metric("deciding"), first.metric("lease_terms_total")) == (1, 1)

        assert first.stop() == 0
        second.says("deciding")
        work.run("after")
        work.wait_for("after", placed)
        assert (lease_log.transitions, second.metric("lease_terms_total")) == (1, 1)


def exemption_of(account):
    """Return the runbook's `matchConditions`, with this account in place of the installed one."""
    installed = yaml.safe_load((ROOT / "deploy/manifests/serviceaccount.yaml").read_text())["metadata"]
    (block,) = [one for one in blocks_of(RUNBOOK) if one.language == "yaml"]
    name = f':{installed["namespace"]}:{installed["name"]}"'
    return yaml.safe_load(block.text.replace(name, f':{account.namespace}:{account.name}"'))


def test_the_runbook_restores_placements_beside_slower_webhooks(
    cluster, namespace, work, service_account, tmp_path
):
    account = service_account([*RULES, *ELECTING_RULES])
    work.pod("py-0")
    work.run("waits")
    flags = (f"--namespaces={namespace}", f"--lease-namespace={namespace}", *DEFAULTS.flags)
    with (
        silent_webhook(cluster, namespace, "Validating", 6),
        running_scheduler(cluster, account.token, tmp_path, *flags) as scheduler,
    ):
        symptom = "cannot create leases"
        assert f"`{symptom}`" in RUNBOOK
        scheduler.says_like(symptom)
        misleading = "the API server cannot be reached"
        assert f"`{misleading}`" in RUNBOOK
        scheduler.wait_until(lambda: misleading in scheduler.get("probes", "/readyz?verbose")[1])
        assert not placed(work.get("waits").get("status", {}))

        patch = [{"op": "add", "path": "/webhooks/0/matchConditions", "value": exemption_of(account)}]
        patched = cluster.client().patch(configurations_of("Validating"), namespace, patch, kind="json")
        assert patched.status == 200, patched
        scheduler.says("deciding")
        work.wait_for("waits", placed)
