"""The changelog's command takes a TTL back, so that the platform keeps the Run."""

from realcluster.client import RUNS
from tests.docs.pages import blocks_of, page


def test_an_ended_run_stays_if_its_ttl_is_removed_in_time(platform, runtime):
    def exists(name):
        return platform.cluster.client().get(RUNS, name, runtime.namespace).status == 200

    (block,) = blocks_of(page("CHANGELOG.md").section("Earlier upgrade steps"))
    runtime.submit("kept", "true", ttlSecondsAfterFinished=15)
    assert runtime.outcomes() == {"Succeeded": 1}

    platform.run("bash", "-c", block.text.replace("NAMESPACE", runtime.namespace))

    # Once this Run has expired, the earlier one would have expired too.
    runtime.submit("later", "sleep 2", ttlSecondsAfterFinished=15)
    platform.wait_until(lambda: not exists("later"), "the expiry of a TTL")
    assert exists("kept")
