"""Decodes JSON objects of the API into the values of this package. No JSON value makes it raise."""

from kruntimes_core.model.metadata import SharedMetadata
from kruntimes_core.model.pod import PodDecoder
from kruntimes_core.model.run import RunDecoder
from kruntimes_core.model.workspace import decode_workspace


class Decoder:
    """Turns JSON objects of the API into values; one instance serves one process, on one thread.

    No JSON value makes it raise: a field of a wrong type only makes its object invalid or unavailable.
    Objects share their label sets, annotations, requests, affinities and capacities if these are equal.
    Up to 4 KiB of annotations are kept, without kubectl's `last-applied-configuration` (see
    `kept_annotations`).
    """

    def __init__(self, *, keeps_specs: bool = False) -> None:
        """Create a decoder. With `keeps_specs`, Pending Runs keep their `spec`."""
        metadata = SharedMetadata()
        self._runs = RunDecoder(metadata)
        self._runs.keeps_specs = keeps_specs
        self.run = self._runs.decode
        self.pod = PodDecoder(metadata).decode
        self.workspace = decode_workspace

    def keep_specs(self, keep: bool) -> bool:
        """Set whether Pending Runs keep their `spec`. If this returns True, the Runs must be listed again."""
        changed = keep != self._runs.keeps_specs
        self._runs.keeps_specs = keep
        return changed
