"""Compares an explanation, which replays the queue, with what the scheduler then does."""

import traceback
from functools import cache

from harness import installed_profiles
from tests.explanation.crowds import CHECKS, sharing_profiles
from tests.faults.scenario import Choices

_default_profiles = cache(installed_profiles)


def disagreements(seed: int) -> list[str]:
    """One check on the crowd of this seed. All checks together would take longer than its history."""
    choices = Choices(seed).of("comparison")
    check, sharing = choices.one("check", CHECKS), choices.chance("sharing", 0.75)
    try:
        check(seed, sharing_profiles() if sharing else _default_profiles())
    except Exception:  # noqa: BLE001 - a crash fails this seed, and the search goes on
        plugins = "Backfill and FairShare" if sharing else "the default plugins"
        return [f"seed {seed} fails {check.__name__} with {plugins}:\n{traceback.format_exc()}"]
    return []
