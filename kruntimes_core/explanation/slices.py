"""Computations that call plugins in short slices, so that a driver can place Runs in between."""

from abc import ABC, abstractmethod
from collections.abc import Callable

from kruntimes_core.framework.profile import Profile
from kruntimes_core.model.steps import Steps


class Sliced[Document](ABC):
    """The computation of one document, which a driver advances one slice at a time."""

    hurried = False
    """A driver sets this when it is short of time. From then on, long replays are given up."""
    _computation: tuple[Profile, Steps[Document]] | None = None

    def advance(self, instances: Profile, is_over: Callable[[], bool]) -> Document | None:
        """Compute until `is_over` returns True.

        Returns the complete document, or None if it has stopped before the end. Call it on the thread that
        runs plans.

        instances: the question's profile as this thread built it. If the instances differ from those of the
        last call, the computation starts over. Raises `PluginError` for a call that was interrupted.
        """
        if self._computation is None or self._computation[0] is not instances:
            self._computation = instances, self._compute(instances)
        _, steps = self._computation
        try:
            next(steps)
            while not is_over():
                next(steps)
        except StopIteration as end:
            document: Document = end.value
            return document
        return None

    @abstractmethod
    def _compute(self, instances: Profile) -> Steps[Document]: ...
