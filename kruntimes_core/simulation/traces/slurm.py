"""Reads the requests in the output of Slurm's sacct, and finds the rows that are not finished jobs."""

import re
from collections.abc import Mapping, Sequence
from fractions import Fraction

from kruntimes_core.model.messages import quoted
from kruntimes_core.model.quantity import request_amount
from kruntimes_core.simulation.traces.numbers import DecimalMark
from kruntimes_core.simulation.traces.remarks import Remark

MEMORY = "reqmem"
TRES = ("alloctres", "reqtres")
"""The columns that list a job's trackable resources, as in `cpu=8,gres/gpu=1,mem=32G,node=1`."""
_CPUS = ("ncpus", "alloccpus", "reqcpus")
_NODES = ("nnodes", "allocnodes", "reqnodes")
COUNTS = (*_CPUS, *_NODES, *TRES)
"""The columns that say how many CPUs or nodes a job has."""
_MEBIBYTE = Fraction(1 << 20)
_PER_CPU_OR_NODE = re.compile(r"(.*[0-9KMGTP])([cn])")
_JOB_ID = ("jobid", "jobidraw")
_ELAPSED = ("elapsed", "elapsedraw")
_NO_TIMESTAMP = frozenset({"none", "unknown"})
"""What sacct writes instead of a start or an end that has not happened."""


class SlurmRows:
    """Judges the rows of one file, which it must be given in their order."""

    def __init__(self, titles: Sequence[str]) -> None:
        self._column_indexes = {title.lower(): index for index, title in enumerate(titles)}
        self.recognized = any(title in self._column_indexes for title in (*_JOB_ID, *_ELAPSED))
        """Whether the header has a column that is typical of sacct. If not, the rows need no judging."""
        self._job: str | None = None

    def remark(self, row: Sequence[str]) -> Remark | None:
        """Return what is special about the next row, or None for a job that has run to its end."""
        if self._is_step(row):
            return Remark.STEP
        start = self._cell(row, "start")
        state = self._cell(row, "state")
        elapsed = self._cell(row, *_ELAPSED)
        took_no_time = bool(elapsed) and not elapsed.strip("0:")
        # A cancelled job's state also says who cancelled it.
        stayed_in_queue = state.startswith("cancelled") or self._cell(row, "eligible") in _NO_TIMESTAMP
        if start in _NO_TIMESTAMP or state == "pending" or (took_no_time and stayed_in_queue):
            return Remark.NOT_STARTED
        if self._cell(row, "end") in _NO_TIMESTAMP or state in ("running", "suspended"):
            return Remark.NOT_ENDED
        return Remark.MAYBE_NOT_STARTED if took_no_time and not (start or state) else None

    def _is_step(self, row: Sequence[str]) -> bool:
        """Return whether the row repeats the work of the job above, as 12.batch and 12.0 do below job 12."""
        number, dot, _ = self._cell(row, *_JOB_ID).partition(".")
        if dot and number == self._job:
            return True
        self._job = None if dot else number
        return False

    def _cell(self, row: Sequence[str], *titles: str) -> str:
        """Return the cell of the first of these columns that exists, in lower case, or an empty text."""
        for title in titles:
            if title in self._column_indexes:
                return row[self._column_indexes[title]].strip().lower()
        return ""


def needs_count(memory: str) -> bool:
    """Return whether a cell of ReqMem is for each CPU or node, and not for the whole job."""
    return _PER_CPU_OR_NODE.fullmatch(memory) is not None


class SlurmRequests:
    """Reads the amounts in the cells of sacct. Its methods raise `ValueError` for an unusable cell."""

    def __init__(self, mark: DecimalMark) -> None:
        self._mark = mark
        self.assumed_one_node = False
        """Whether some memory was given for each node, and its row did not say how many there were."""

    def listed(self, cell: str, resource: str) -> int:
        """Return how much of a resource a cell of AllocTRES or ReqTRES lists, or 0."""
        entries = [entry.strip().partition("=") for entry in cell.split(",")]
        if not all(equals and amount for _, equals, amount in entries):
            raise ValueError(f"{quoted(cell)} is not a list of resources: write it as cpu=8,gres/gpu=1")
        amounts = {name.lower(): amount for name, _, amount in entries}
        # Kubernetes puts the vendor before a device, as in nvidia.com/gpu.
        name = "mem" if resource == "memory" else resource.rpartition("/")[2].lower()
        for key in (resource.lower(), name, f"gres/{name}"):
            if key in amounts:
                return self._scaled(amounts[key], _MEBIBYTE if key == "mem" else Fraction(1))
        # The entry gres/gpu already includes those for each type, such as gres/gpu:a100, but may be missing.
        return sum(self._scaled(amount) for key, amount in amounts.items() if key.startswith(f"gres/{name}:"))

    def memory(self, cell: str, unit: Fraction, counts: Mapping[str, str]) -> int:
        """Return the bytes of a whole job from ReqMem.

        Before Slurm 21.08, the amount is followed by `c` if it is for each CPU, and by `n` for each node.

        counts: the row's cells in the columns `COUNTS`.
        """
        match = _PER_CPU_OR_NODE.fullmatch(cell)
        if match is None:
            return self._scaled(cell, unit)
        each = self._scaled(match[1], _MEBIBYTE)
        if not each:
            return 0
        per_cpu = match[2] == "c"
        count = self._count(counts, _CPUS, "cpu") if per_cpu else self._count(counts, _NODES, "node")
        if count:
            return request_amount(each * count)
        if per_cpu:
            raise ValueError(f"{quoted(cell)} is for each CPU: add the column NCPUS to the output of sacct")
        self.assumed_one_node = True
        return each

    def _count(self, cells: Mapping[str, str], titles: Sequence[str], resource: str) -> int:
        """Return a job's number of CPUs or nodes from the first column that gives it, or else 0."""
        for title in (*titles, *TRES):
            cell = cells.get(title)
            if not cell:
                continue
            try:
                count = self.listed(cell, resource) if title in TRES else self._scaled(cell)
            except ValueError as error:
                raise ValueError(f"it depends on the column {title.upper()}, where {error}") from error
            if count:
                return count
        return 0

    def _scaled(self, text: str, bare: Fraction = Fraction(1)) -> int:
        """Read a number whose suffix is binary, so that `4G` is 4Gi. Without one, its unit is `bare`."""
        power = " KMGTP".find(text[-1])
        if power > 0:
            return self._mark.amount(text[:-1], Fraction(1024**power))
        return self._mark.amount(text, bare)
