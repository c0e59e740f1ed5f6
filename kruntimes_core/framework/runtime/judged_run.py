"""Refuses the lookup of the judged Run in a watch of Runs.

The scheduler may get a new Run before the plugin's watch does. Such a lookup would then find nothing, and the
rule would let the Run pass.
"""

from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.model.kept_values import KeptValues
from kruntimes_core.model.run import Run


class JudgedRunLookupError(LookupError):
    """A hook has looked up the Run that it judges. The message has no value of the Run."""

    def __init__(self, watch: str) -> None:
        super().__init__(
            f"the watch {watch} may get the judged Run too late, so do not look that Run up there:"
            " take `spec` in prefilter, which has the Run's source and environment"
        )


def is_judged_run(plugin: ActivePlugin, kept: KeptValues, key: str, run: Run) -> bool:
    """Return whether a lookup of `key` in a plugin's watch of Runs asks for `run` itself."""
    own_key = f"{run.namespace}/{run.name}"
    if key not in (own_key, run.name, run.uid):
        return False
    if not any("run" in hook.names for hook in plugin.hooks.values()):
        # The plugin cannot know which Run it judges. The key is a label's value, such as a job's leader.
        return False
    if kept.index is None:
        return True
    # The row under the Run's name may have other Runs, such as those whose parent it is.
    row = kept.rows.get(key)
    return row is not None and row.get(own_key) is not None
