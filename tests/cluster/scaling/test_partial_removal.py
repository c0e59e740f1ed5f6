"""`scale` names the right Pods when Kubernetes deletes only some of the chosen Pods."""

import pytest

from kruntimes_core.cluster.scaling.progress import StoppedError
from tests.cluster.scaling.scene import Command, on_four_pods, stop_the_controllers

LOWERING = 6
"""The write that lowers `replicas` by two, after the claim, two drains and two costs."""


def test_a_chosen_pod_that_was_deleted_does_not_count_as_deleted_in_place_of_another():
    async def scene(site):
        async def delete(_):
            for name in ("py-0", "py-3"):
                site.delete("pods", name)

        stop_the_controllers(site)
        command = Command(site, 2)
        command.before_write(LOWERING, delete)
        with pytest.raises(StoppedError, match="Kubernetes kept py-2 and deleted py-0, which"):
            await command.start()

    on_four_pods(scene)
