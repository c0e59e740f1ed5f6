"""Numbers in cells, as spreadsheets write them: with a decimal point or comma, and with grouped digits."""

import re
from collections.abc import Iterable, Sequence
from fractions import Fraction
from functools import cached_property
from math import ceil

from kruntimes_core.model.messages import quoted
from kruntimes_core.model.quantity import QuantityError, read_quantity, request_amount
from kruntimes_core.simulation.traces import units

_SPACERS = " '\N{NO-BREAK SPACE}\N{NARROW NO-BREAK SPACE}\N{THIN SPACE}\N{RIGHT SINGLE QUOTATION MARK}"
_NUMBER_AND_UNIT = re.compile(rf"([-+]?[0-9.,][0-9.,{_SPACERS}]*+)(.*)", re.DOTALL)
_SPELLINGS = {
    mark: re.compile(
        rf"[-+]?(?:[0-9]*|[1-9][0-9]{{0,2}}(?:[{other}{_SPACERS}][0-9]{{3}})+)(?:[{mark}][0-9]*)?"
    )
    for mark, other in (".,", ",.")
}
_PLAIN = {mark: str.maketrans({mark: ".", **dict.fromkeys(other + _SPACERS)}) for mark, other in (".,", ",.")}
_FLOAT = re.compile(r"[-+]?(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]+)?")
_NOT_IN_A_FLOAT = re.compile(r"[^-+0-9.eE]")
_PART = re.compile(r"([0-9]{1,40}(?:\.[0-9]{0,40})?|\.[0-9]{1,40})\s*([^\W\d_]++)")
"""A number and a whole word."""
_PARTS = re.compile(rf"[-+]?\s*{_PART.pattern}(?:(?:,\s+|:|\s*){_PART.pattern}){{0,15}}")
"""A duration such as `1h30m`, or one of Grafana's: `2.50 mins`, `1 hour, 30 minutes` and `01m:30s`."""
CLOCK = re.compile(r"(?:([0-9]{1,5})-)?([0-9]{1,6}):([0-5][0-9]):([0-5][0-9](?:[.,][0-9]+)?)")
"""Hours, minutes and seconds; Slurm writes days before them."""
SECONDS_EXAMPLES = "seconds (1.5), 300ms or 0:01:30"


class NotSecondsError(ValueError):
    """A cell has none of the spellings of a number of seconds."""


class DecimalMark:
    """Reads the numbers of one file. Its other numbers decide whether `1,234` is about one or a thousand."""

    def __init__(self, columns: Sequence[Iterable[str]], delimiter: str) -> None:
        """Prepare to read a file. `columns` has all of its cells that contain numbers."""
        self._columns = columns
        self._usual = "," if delimiter == ";" else "."

    def plain(self, cell: str) -> str:
        """Rewrite a cell with a decimal point and no grouping. Raise `ValueError` if it is ambiguous."""
        number, unit = _split(cell)
        readings = _readings(number)
        if not readings:
            return cell
        if len(set(readings.values())) == 1:
            return readings.popitem()[1] + unit
        if len(self._marks) == 1:
            return readings[next(iter(self._marks))] + unit
        if not self._marks and self._usual in number:
            return readings[self._usual] + unit
        fraction, whole = sorted(readings.values(), key=float)
        raise ValueError(
            f"{quoted(cell)} is ambiguous in this file: write {whole}{unit} or {fraction}0{unit}"
        )

    def floats(self, cells: Sequence[str]) -> list[float] | None:
        """Convert a column of bare numbers quickly, with 0 for an empty cell. Return None for others."""
        text = "".join(cells)
        if "," in text and "." not in text and self._marks == {","}:
            cells = [cell.replace(",", ".") for cell in cells]
            text = text.replace(",", "")
        elif "." in text and not self._points_are_decimal:
            return None
        try:
            return None if _NOT_IN_A_FLOAT.search(text) else [float(cell or 0) for cell in cells]
        except ValueError:
            return None

    def seconds(self, cell: str, unit: float) -> float:
        """Convert a cell to seconds, or raise `ValueError`.

        The cell may have a number that counts `unit` seconds, numbers with their own units, or `1:30:00`.
        """
        clock = CLOCK.fullmatch(cell)
        if clock:
            days, hours, minutes, rest = clock.groups("0")
            return ((int(days) * 24 + int(hours)) * 60 + int(minutes)) * 60 + float(rest.replace(",", "."))
        text = self.plain(cell)
        if _FLOAT.fullmatch(text):
            return float(text) * unit
        if not _PARTS.fullmatch(text):
            raise NotSecondsError(f"{quoted(cell)} is not a duration: write {SECONDS_EXAMPLES}")
        parts = [Fraction(number) * _seconds_in(word, cell) for number, word in _PART.findall(text)]
        # Cut to nanoseconds as Go does, because stored results have a digest of the exact durations.
        nanoseconds = sum(int(seconds * 10**9) for seconds in parts)
        return (-nanoseconds if text.startswith("-") else nanoseconds) / 10**9

    def amount(self, cell: str, unit: Fraction) -> int:
        """Convert a cell to a requested amount, or raise `ValueError`.

        The cell may have a quantity, a size such as `1.5 GiB`, or a bare number that is multiplied by `unit`.
        The last two are rounded up.
        """
        text = self.plain(cell)
        if unit != 1 and _FLOAT.fullmatch(text):
            number = read_quantity(text)
            if number > 0:
                return request_amount(ceil(number * unit))
        try:
            return request_amount(text)
        except QuantityError as error:
            part = _PART.fullmatch(text)
            if part is None or not error.unreadable:
                raise
        return request_amount(ceil(Fraction(part[1]) * _bytes_in(part[2], cell)))

    @property
    def _points_are_decimal(self) -> bool:
        if self._usual == "." and not any("," in "".join(column) for column in self._columns):
            return True
        return self._marks == {"."}

    @cached_property
    def _marks(self) -> set[str]:
        """The decimal marks of the cells that can be read in only one way."""
        marks: set[str] = set()
        for column in self._columns:
            for sign in ".,":
                # The first proof in a column is enough.
                readings = (_readings(_split(cell)[0]) for cell in column if sign in cell)
                marks.update(next((by_mark for by_mark in readings if len(by_mark) == 1), ()))
        return marks


def _seconds_in(unit: str, cell: str) -> Fraction:
    # A capital M may stand for months.
    if unit == "M" or unit.lower() not in units.SECONDS:
        raise ValueError(f"{quoted(cell)} has the unknown unit {quoted(unit)}: write {units.TIME_EXAMPLES}")
    return units.SECONDS[unit.lower()]


def _bytes_in(unit: str, cell: str) -> Fraction:
    # With a small b, Grafana means bits.
    if not unit.endswith("B") or unit.lower() not in units.AMOUNTS:
        raise ValueError(
            f"{quoted(cell)} has the unknown unit {quoted(unit)}:"
            f" write {units.AMOUNT_EXAMPLES}, or a Kubernetes quantity such as 2 or 500Mi"
        )
    return units.AMOUNTS[unit.lower()]


def _split(cell: str) -> tuple[str, str]:
    match = _NUMBER_AND_UNIT.fullmatch(cell.replace("\N{MINUS SIGN}", "-"))
    return (match[1].rstrip(), match[2]) if match else (cell, "")


def _readings(number: str) -> dict[str, str]:
    """Map each decimal mark with which a number can be read to the plain number that it gives."""
    return {
        mark: number.translate(_PLAIN[mark])
        for mark, pattern in _SPELLINGS.items()
        if pattern.fullmatch(number)
    }
