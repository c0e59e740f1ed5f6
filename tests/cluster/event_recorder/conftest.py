"""A scheduler that sends Events, in virtual time."""

from typing import Any

import pytest

from kruntimes_core.framework.configuration import Profiles
from tests.cluster.event_recorder.scene import Play, Scene, play_announced


@pytest.fixture
def announced(profiles: Profiles) -> Play:
    """Play a scene on a scheduler that sends Events."""

    def played(scene: Scene, *, of: Profiles | None = None, **settings: Any) -> None:
        play_announced(of or profiles, scene, **settings)

    return played
