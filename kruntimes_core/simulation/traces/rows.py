"""Splits a CSV or TSV file into rows, and leaves out the lines that are not Runs."""

import csv
from array import array
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import compress, islice

from kruntimes_core.model.messages import InputError, counted
from kruntimes_core.simulation.traces import slurm
from kruntimes_core.simulation.traces.ci_jobs import CiRows
from kruntimes_core.simulation.traces.header import (
    ARRIVAL,
    INVISIBLE,
    NO_VALUE,
    Header,
    is_declaration,
    title_in,
)
from kruntimes_core.simulation.traces.remarks import Remark
from kruntimes_core.simulation.traces.trace_file import TraceFile


class TraceRows:
    """The rows below a header."""

    def __init__(self, file: TraceFile, header: Header) -> None:
        self._file = file
        self._header = header
        self.ci_jobs = CiRows(header)
        self.lines = array("I")
        """The line of each row that has been read and is a Run."""
        self._odd_lines: defaultdict[str, list[int]] = defaultdict(list)
        """The lines that are not plain rows, by what a note says about them."""

    def read(self) -> Iterator[list[str]]:
        """Yield the cells of each row that is a Run. Call it once."""
        return self._only_runs(self._rows())

    def remark(self, remark: Remark, plain: Sequence[bool]) -> None:
        """Note the rows that are not plain, and remove them from `lines` if the remark skips its row."""
        if all(plain):
            return
        self._odd_lines[remark.value] += (
            line for line, is_plain in zip(self.lines, plain, strict=True) if not is_plain
        )
        if remark.skips_row:
            self.lines = array("I", compress(self.lines, plain))

    def refuse_none(self) -> None:
        """Raise `InputError` if no row is a Run."""
        if self.lines:
            return
        name = self._file.name
        reasons = [remark for remark in Remark if remark.skips_row and remark.value in self._odd_lines]
        if Remark.NOT_STARTED in reasons and set(reasons) <= {Remark.NOT_STARTED, Remark.STEP}:
            raise InputError(f"{name} has no job to simulate: none of its Slurm jobs has started")
        if reasons:
            counts = (
                remark.value.format(counted(len(self._odd_lines[remark.value]), "line")) for remark in reasons
            )
            raise InputError(f"{name} has no job to simulate: {'; '.join(counts)}")
        raise InputError(f"{name} has no row below its header: add a row for each Run")

    def note_odd_lines(self) -> None:
        """Add the file's notes about the lines that are not plain rows."""
        header = self._header
        for number, line in enumerate(self._file.head[: header.line - 1], 1):
            if line.replace(header.delimiter, "").strip() and not is_declaration(line):
                self._odd_lines["skipped {} above the header"].append(number)
        for note, lines in self._odd_lines.items():
            self._file.note_lines(note, sorted(lines))
        if self.ci_jobs.guessed:
            self._file.note(
                "a cancelled job whose start equals its creation counts as never run:"
                " add the column runner_name to keep those that a runner took at once"
            )

    def _rows(self) -> Iterator[list[str]]:
        header = self._header
        lines = islice(self._file.lines(), header.line, None)
        # Strict, or a stray quote would swallow the rows after it.
        reader = csv.reader(lines, delimiter=header.delimiter, skipinitialspace=True, strict=True)
        width = len(header.titles)
        arrival = header.indexes[ARRIVAL]
        line = header.line + 1
        try:
            for row in reader:
                if NO_VALUE in "".join(row):
                    row[:] = ["" if cell.strip() == NO_VALUE else cell for cell in row]
                plain = len(row) == width and row[arrival][:1].isdigit() and row[0][:1] != "#"
                if plain or self._is_run(row, line):
                    self.lines.append(line)
                    yield row
                last = header.line + reader.line_num
                if last > line:
                    self._odd_lines["read {} with an open quote as going on below"].append(line)
                line = last + 1
        except csv.Error as error:
            problem = f"cannot read the row ({error}): close each quote, and double a quote inside quotes"
            raise InputError(f"{self._file.name}:{line}: {problem}") from error

    def _only_runs(self, rows: Iterator[list[str]]) -> Iterator[list[str]]:
        """Leave out the rows of Slurm or a CI system that are not Runs, and note all that are special."""
        judges = [judge for judge in (slurm.SlurmRows(self._header.titles), self.ci_jobs) if judge.recognized]
        if not judges:
            yield from rows
            return
        for row in rows:
            remarks = filter(None, [judge.remark(row) for judge in judges])
            remark = max(remarks, key=lambda candidate: candidate.skips_row, default=None)
            if remark:
                self._odd_lines[remark.value].append(self.lines[-1])
            if remark and remark.skips_row:
                self.lines.pop()
            else:
                yield row

    def _is_run(self, row: list[str], line: int) -> bool:
        """Return whether an unusual row is a Run. If it is, pad it with empty cells to the full width."""
        titles = self._header.titles
        arrival = self._header.indexes[ARRIVAL]
        if not "".join(row).strip().strip(INVISIBLE + "\x1a"):  # Ctrl-Z ends a DOS file.
            return False
        if row[0].startswith(("#", "```")) and not (len(row) == len(titles) and row[arrival][:1].isdigit()):
            self._odd_lines["skipped {} with a comment"].append(line)
            return False
        if [title_in(cell).strip('"') for cell in row] == titles:
            self._odd_lines["skipped {} with the header again"].append(line)
            return False
        if "".join(row[len(titles) :]).strip():
            raise InputError(
                f"{self._file.name}:{line}: the row has {len(row)} cells and the header {len(titles)}:"
                f" put a cell that contains {self._header.delimiter!r} in quotes"
            )
        if len(row) <= max(self._header.indexes.values()):
            self._odd_lines["read the missing cells of {} as empty"].append(line)
        row += [""] * (len(titles) - len(row))
        return True
