"""Decorators that run an async test in virtual time, with a scheduler that has the supplied plugins."""

from collections.abc import Callable, Coroutine
from functools import partial, update_wrapper
from inspect import Parameter, Signature, signature
from typing import Any

from virtual.scheduler_cluster import play

from kruntimes_core.framework.configuration import Profiles
from tests.cluster.dry_run.scene import play_dry_run
from tests.cluster.event_recorder.scene import play_announced
from tests.cluster.leader_election.replicated_cluster import ReplicatedCluster

Scene = Callable[..., Coroutine[None, None, None]]
Decorator = Callable[[Scene], Callable[..., None]]
_ACTORS = ("site", "other", "way")
"""What a scene gets from the function that plays it; it gets everything else from pytest."""


def _played_by(player: Callable[..., None]) -> Callable[..., Decorator]:
    def with_arguments(**arguments: Any) -> Decorator:
        def test_of(scene: Scene) -> Callable[..., None]:
            wanted = [one for one in signature(scene).parameters if one not in _ACTORS]

            def test(profiles: Profiles, **given: Any) -> None:
                player(profiles, partial(scene, **given), **arguments)

            update_wrapper(test, scene)
            names = ["profiles", *wanted]
            test.__signature__ = Signature(  # type: ignore[attr-defined]
                [Parameter(name, Parameter.KEYWORD_ONLY) for name in names]
            )
            return test

        return test_of

    return with_arguments


scheduler_scene = _played_by(play)
"""A scheduler beside an API server. Arguments: those of `Scheduler`."""
election_scene = _played_by(partial(play, on=ReplicatedCluster))
"""Several schedulers that elect a leader. durations: of the Lease."""
dry_run_scene = _played_by(play_dry_run)
"""A dry run beside another scheduler. Arguments: those of `Scheduler`."""
event_scene = _played_by(play_announced)
"""A scheduler that sends Events. Arguments: those of `EventWay.sink`."""
