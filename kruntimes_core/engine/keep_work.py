"""The work that turns watched objects into kept values, by calling the `keep` of a plugin."""

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from kruntimes_core.engine.runners import Runners, as_plugin_error, or_failure
from kruntimes_core.framework.profile import InterruptedCallError, Profile, is_hurried
from kruntimes_core.framework.runtime import PluginFailure, plugin_calls
from kruntimes_core.model.fields import Object
from kruntimes_core.model.kept_values import KeepFailure, checked_for_index, frozen_value
from kruntimes_core.model.watch import PackedObject, Watch


@dataclass(slots=True, kw_only=True, eq=False)
class KeepWork:
    """Call the `keep` of one watch for some objects."""

    profile: Profile
    plugin: str
    watch: str
    objects: tuple[tuple[str, Object | None], ...]
    """The objects as (key, object); the object is None if it was deleted."""
    shared: bool
    """Whether other watches get the same objects, so that this one needs copies."""
    begun: bool = False
    values: list[Any] = field(default_factory=list)
    """The value for each object so far.

    They are stored here, not returned, so a call that hangs loses none.
    """

    def execute(self, runners: Runners) -> PluginFailure | None:
        """Call `keep` for each object, and append the results to `values`.

        Return None, or a `PluginFailure` if the work failed. An ordinary exception in `keep` is no such
        failure: the value of that object is then a `KeepFailure`. Slow work leaves some objects for later.
        """

        def keep_all() -> None:
            plugin = next(active for active in runners.plugins(self.profile) if active.name == self.plugin)
            self.begun = True
            with as_plugin_error(plugin, "keep"):
                watch = plugin.watches[self.watch]
                for _, obj in self.objects:
                    self.values.append(None if obj is None else kept_value(watch, self._unshared(obj)))
                    if is_hurried():
                        return

        return or_failure(keep_all)

    def _unshared(self, obj: Object) -> Object:
        """Return the object in a form that `keep` may change without affecting another watch."""
        if isinstance(obj, PackedObject):
            return obj.unpacked()
        return deepcopy(obj) if self.shared else obj


def kept_value(watch: Watch, obj: Object) -> Any:
    """Call `keep` for one object, and return its result as an immutable value.

    Return a `KeepFailure` if `keep` raises an exception or returns something other than a small JSON value,
    or a value that the watch's index cannot store. Only an interruption of the call is raised.
    """
    try:
        value = watch.keep(obj)
        try:
            return checked_for_index(frozen_value(value), watch.index)
        except (TypeError, ValueError, RecursionError) as error:
            problem = f"returned {plugin_calls.safe_repr(value)[:60]}, but {error}; return a small JSON value"
            row = value.get(watch.index) if watch.index is not None and isinstance(value, Mapping) else None
            row = str.__str__(row) if isinstance(row, str) else None
            return KeepFailure(plugin_calls.one_line(problem), row=row)
    except KeyboardInterrupt, InterruptedCallError:
        raise
    except BaseException as error:  # noqa: BLE001 - whatever a plugin raises is its own error
        location = plugin_calls.location_in_code(error, watch.keep)
        return KeepFailure(plugin_calls.describe(error), location, type(error).__name__)
