"""Records which annotations `queue_key` reads, so that only a change of those gives a Run a new key."""

from kruntimes_core.framework.runtime.run_reads import RecordingRun, RunReads
from kruntimes_core.model.frozen import FrozenMap
from kruntimes_core.model.metadata import CutAnnotations
from kruntimes_core.model.run import Run


class AnnotationReads(RunReads):
    """The reads of all calls together, because a plugin's own cache could hide those of a later call."""

    def view(self, run: Run, plugin: str) -> Run:
        """Return the argument `run`. It goes on noting reads after one of `name` or `uid`."""
        return RecordingRun(run, self, plugin)

    def differ(self, before: FrozenMap[str, str], after: FrozenMap[str, str]) -> bool:
        """Return whether two versions of a Run's annotations differ in something that was read."""
        if before is after or before == after:
            return False
        keys = tuple(self._keys["annotations"])
        # The lookup of an annotation that was left out would raise.
        is_cut = CutAnnotations in (type(before), type(after))
        if "annotations" in self._fields or (keys and is_cut):
            return True
        if "annotations" in self._tested and bool(before) != bool(after):
            return True
        return any(before.get(key) != after.get(key) for key in keys)
