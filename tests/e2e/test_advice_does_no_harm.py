"""The commands that `why` prints end no Run and never lower `spec.replicas`, with the real controllers.

The sequences are in `changes.advice`. They mostly wait, so a fixture runs many at once, first without the
guard and then with it, and each test reports one.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

import pytest
from changes.advice import BUDGETS, CONFIGURATION, GUARDED, UNGUARDED
from changes.advised_site import AdvisedSite, Installation
from changes.guard import Guard, running_guard
from changes.stage import Outcome, deciding_scheduler, play_all, play_sequences, running_controllers, selected

from realcluster.assets import ETCD, KUBE_APISERVER, KUBECTL
from realcluster.fixtures import need
from realcluster.scheduler import COMMAND
from tests.cli.plugin_folder import PluginFolder

pytestmark = [pytest.mark.xdist_group("advice"), pytest.mark.timeout(1800)]


@asynccontextmanager
async def no_guard(*_: object) -> AsyncIterator[Guard]:
    yield Guard()


@pytest.fixture(scope="module")
def outcomes(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> dict[str, Outcome]:
    async def player(guarding: Any, *arguments: Any) -> None:
        installation = Installation(scheduler.address("debug"), folder / "scheduler.yaml", plugins.root)
        async with guarding(cluster, folder) as guard:
            await play_sequences(*arguments, partial(AdvisedSite, installation, guard))

    need(ETCD, KUBE_APISERVER, KUBECTL)
    folder, wanted = tmp_path_factory.mktemp("advice"), selected(request, UNGUARDED | GUARDED)
    plugins = PluginFolder(folder / "plugins")
    plugins.install("acme", {"Budgets": BUDGETS})
    program = ("env", f"PYTHONPATH={plugins.root}", COMMAND)
    found: dict[str, Outcome] = {}
    with (
        running_controllers(folder) as cluster,
        deciding_scheduler(cluster, folder, program=program, configuration=CONFIGURATION) as scheduler,
    ):
        for guarding, sequences in ((no_guard, UNGUARDED), (running_guard, GUARDED)):
            if chosen := {name: steps for name, steps in sequences.items() if name in wanted}:
                found |= play_all(cluster, folder, chosen, partial(player, guarding))
    return found


@pytest.mark.parametrize("name", UNGUARDED | GUARDED)
def test_following_the_advice_ends_no_run_and_never_lowers_replicas(
    outcomes: dict[str, Outcome], name: str
) -> None:
    if outcomes[name].failure:
        pytest.fail(str(outcomes[name]), pytrace=False)
