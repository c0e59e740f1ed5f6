"""The kept values of watched objects, in the form in which hooks receive them as `watched`.

Only `Watches` changes them. They are a separate object because the cache and the scheduling queue read them,
and the queue must exist before `Watches`, which wakes its Runs.
"""

from kruntimes_core.engine.current_profiles import CurrentProfiles
from kruntimes_core.model.kept_values import NOTHING_WATCHED, Watched


class WatchedValues:
    """The current `Watched` of each profile, and that of the plugin that orders the queue."""

    def __init__(self, profiles: CurrentProfiles) -> None:
        self._profiles = profiles
        self.by_profile: dict[str, Watched] = {}
        """The values by the name of the profile. It is empty if no plugin watches anything."""
        self.for_queue_key = NOTHING_WATCHED
        """The values that `queue_key` receives."""

    def of(self, runtime: str) -> Watched:
        """Return the kept values of the Runtime's profile. The object is the same until a value changes."""
        if not self.by_profile:
            return NOTHING_WATCHED
        return self.by_profile.get(self._profiles.current.of(runtime).name, NOTHING_WATCHED)
