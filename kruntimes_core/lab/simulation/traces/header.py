"""Finds the header of a CSV or TSV file, its delimiter, and what each column means.

Each of the first lines is split with each delimiter, and the split that looks most like a header is taken. A
column has a title, which is what the file calls it, and a name, such as `arrival`, which is what we call it.
"""

from __future__ import annotations

import csv
import re
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction

from kruntimes_core.lab.simulation.traces.trace_file import TraceFile
from kruntimes_core.lab.simulation.workload import TENANT_LABEL
from kruntimes_core.model.messages import InputError, did_you_mean, first_names, quoted

ARRIVAL, DURATION, TIMEOUT, REAL_WAIT = TIMES = ("arrival", "duration", "timeout", "real_wait")
NAME, NAMESPACE, RUNTIME, REAL_POD = _TEXTS = ("name", "namespace", "runtime", "real_pod")
START, END = MOMENTS = ("start", "end")
"""Columns that are read only if `--column` maps them.

Earlier releases ignored them, and `--runs-out` writes them.
"""
REQUEST = "request."
LABEL = "label."
ESTIMATED = "estimated"
ARRIVAL_TIMESTAMP = "arrival_timestamp"
"""The column that gives the date and time of an arrival that is written in seconds."""
FOREVER = "forever"
"""The duration of a function that does not end by itself."""
NO_VALUE = "<none>"
"""What kubectl prints for a field that is missing. It counts as an empty cell."""
EMPTY_LABEL = "'"
"""The cell for a label whose value is empty, since an empty cell means that there is no label."""
INVISIBLE = "\N{ZERO WIDTH NO-BREAK SPACE}\N{ZERO WIDTH SPACE}"

_COLUMNS = {
    name.replace("_", gap): name
    for name in (*TIMES, *MOMENTS, *_TEXTS, ARRIVAL_TIMESTAMP)
    for gap in ("_", " ", "-", "")
}
"""Our name of a column for each of its spellings in lower case: `Real Wait` is `real_wait`."""
_RECORDED = [NAME, ARRIVAL, ESTIMATED, DURATION, TIMEOUT, NAMESPACE, RUNTIME]
"""The first titles of the header that `kruntimes trace` writes."""
_DELIMITERS = "\t,;|"
_ALIGNED = re.compile(r"[\w.-]+(?: {2,}[\w.-]+)+")
"""A header as kubectl prints it."""
_DECLARED = re.compile(r'"?sep=(.)"?[,;\t]*\s*', re.IGNORECASE)
_LOWER_CASE_KEYS = frozenset({"runs", "cpu", "memory", TENANT_LABEL})
_CREATED, _COULD_RUN = ("createdat", "submit"), ("runnableat", "eligible")
"""What Buildkite and Slurm call the creation of a job, and the end of its wait for earlier stages."""
_USUAL_TITLES = {
    ARRIVAL: (*_COULD_RUN, *_CREATED, "startedat", "start"),
    REAL_WAIT: ("queuedduration",),
    START: ("startedat", "start"),
    END: ("completedat", "finishedat", "end"),
    REQUEST + "cpu": ("cpu",),
    REQUEST + "memory": ("memory",),
    REQUEST + "gpu": ("gpu", "alloctres", "reqtres"),
    LABEL + TENANT_LABEL: (TENANT_LABEL,),
}
"""What people, CI systems and Slurm call a column, in lower case and without gaps. The best comes first."""
_SECONDS = {
    **dict.fromkeys(("s", "sec", "secs", "seconds"), 1.0),
    **dict.fromkeys(("ms", "millis", "milliseconds"), 1e-3),
    **dict.fromkeys(("us", "microseconds"), 1e-6),
    **dict.fromkeys(("ns", "nanoseconds"), 1e-9),
    **dict.fromkeys(("min", "mins", "minutes"), 60.0),
    **dict.fromkeys(("h", "hours"), 3600.0),
}
_AMOUNTS = {
    **dict.fromkeys(("milli", "millicores", "millicpu"), Fraction(1, 1000)),
    **dict.fromkeys(("b", "bytes"), Fraction(1)),
    **{
        prefix + rest: Fraction(base**power)
        for power, prefix in enumerate("kmgt", 1)
        for rest, base in (("b", 1000), ("i", 1024), ("ib", 1024))
    },
}
_WITH_TIME_UNIT, _WITH_AMOUNT_UNIT = (
    re.compile(
        rf"(.{{1,200}}?)(?:[ _(\[]{{1,3}}|(?<=[a-z])(?=[A-Z]))(?i:({'|'.join(units)}))[)\]]?", re.ASCII
    )
    for units in (_SECONDS, _AMOUNTS)
)
_MOST_NAMED = 12


@dataclass(frozen=True, slots=True)
class Header:
    """The row that names the columns."""

    line: int
    delimiter: str
    titles: Sequence[str]
    places: Mapping[str, int]
    """The index of each column, by our name for it."""
    spellings: Mapping[str, str]
    """How `--column` spelled the name of each mapped column. That may give a unit, as a title does."""
    arrival_from_start: bool
    """Whether each arrival is the start minus the real wait. The arrival then has the index of the start."""

    def title(self, column: str) -> str:
        """Return the title that a column has in the file."""
        return self.titles[self.places[column]]

    def unit(self, column: str) -> float:
        """Return a column's unit in seconds, such as 0.001 for `duration (ms)`."""
        if self.title(column).lower() == "timelimitraw":  # Slurm's sacct gives it in minutes
            return 60.0
        return _SECONDS[self._unit_name(column, _WITH_TIME_UNIT) or "s"]

    def amount_unit(self, column: str) -> Fraction:
        """Return the amount that the number 1 stands for in a column of requests.

        If the resource's own name has a unit, the resource is counted in that unit, so the result is 1.
        """
        if _WITH_AMOUNT_UNIT.fullmatch(column):
            return Fraction(1)
        return _AMOUNTS[self._unit_name(column, _WITH_AMOUNT_UNIT) or "b"]

    def _unit_name(self, column: str, pattern: re.Pattern[str]) -> str | None:
        match = pattern.fullmatch(self.spellings.get(column, "")) or pattern.fullmatch(self.title(column))
        return match[2].lower() if match else None

    @property
    def recorded(self) -> bool:
        """Whether `kruntimes trace` wrote it."""
        return _is_recorded(self.titles)

    def hint(self, ignored: Sequence[str]) -> str:
        """Suggest `--column` options for ignored titles that look like our columns, to end a note with."""
        return _hint(ignored, self.places)

    def note_on_missing_unit(self, column: str) -> str | None:
        """Return advice if a column has no unit, although another one counts in fractions of a second."""
        # A timeout is a setting, whose unit says nothing about the measured times.
        measured = (ARRIVAL, DURATION, REAL_WAIT, *MOMENTS)
        finer = [one for one in measured if one in self.places and self.unit(one) < 1]
        if not finer or self.unit(column) != 1 or self._unit_name(column, _WITH_TIME_UNIT):
            return None
        unit = self._unit_name(finer[0], _WITH_TIME_UNIT)
        title = self.title(column)
        return (
            f"the column {quoted(title)} is read as seconds, although {quoted(self.title(finer[0]))} is in"
            f" {unit}: give its unit, as in {_options({f'{column} ({unit})': title})}"
        )

    def note_on_numbers_as_runtimes(self) -> str:
        """Return advice for a column `runtime` that seems to have durations."""
        title = self.title(RUNTIME)
        return (
            f"the column {quoted(title)} has only numbers, but is read as the names of Runtimes:"
            f" if these are durations, give {_options({DURATION: title})}"
        )

    def note_on_early_arrivals(self) -> str | None:
        """Return advice if the arrival is a job's creation, although the file says when the job could run."""
        if letters_of(self.title(ARRIVAL)) not in _CREATED:
            return None
        meant = _meant(self.titles, ())
        if ARRIVAL not in meant:
            better = [name for name in (START, REAL_WAIT) if name not in self.places]
        elif letters_of(meant[ARRIVAL]) in _COULD_RUN:
            better = [ARRIVAL]
        else:
            return None
        options = _options({name: meant[name] for name in better})
        return (
            f"arrivals in the column {quoted(self.title(ARRIVAL))} include the wait for earlier stages: "
            + (f"replace its --column with {options}" if options else "remove its --column")
        )


def find_header(file: TraceFile, columns: Mapping[str, str]) -> Header:
    """Find the header, which is the line near the top that has the most known column names.

    columns: maps our name of a column to its title in the file.
    Raises: `InputError` if the file has no usable header.
    """
    mapped = {_our_name(name): title for name, title in columns.items()}
    candidates = list(_candidates(file.head))
    if not candidates:
        raise InputError(f"{file.name} is empty: a trace has a header with {ARRIVAL}, and a row for each Run")

    def merit(candidate: tuple[int, str, list[str]]) -> tuple[bool, bool, int, int]:
        found = _places(candidate[2], mapped)
        comment = file.head[candidate[0] - 1].startswith("# ")
        return ARRIVAL in found, not comment, len(found), len(candidate[2])

    line, delimiter, titles = max(candidates, key=merit)
    found, where = _places(titles, mapped), f"{file.name}:{line}"
    if ARRIVAL not in found and _ALIGNED.fullmatch(file.head[line - 1].strip()):
        raise InputError(f"{where}: spaces separate no columns: replace them by commas, as tr -s ' ' , does")
    if lacking := next((name for name in mapped if name not in found), None):
        raise InputError(
            f"{where}: no column {quoted(mapped[lacking])} for {lacking}: the header has {listed(titles)}"
        )
    if from_start := ARRIVAL not in found and START in found and REAL_WAIT in found:
        found[ARRIVAL] = found[START]
    if ARRIVAL not in found:
        raise _no_arrival(file, where, titles, found)
    if END in found:
        _check_end(found, mapped, where)
        found.pop(DURATION, None)
    for name, (first, *others) in found.items():
        if others:
            raise InputError(f"{where}: columns {first + 1} and {others[0] + 1} are both {name}: rename one")
    spellings = {_our_name(name): name.strip() for name in columns}
    places = {name: first for name, (first,) in found.items()}
    return Header(line, delimiter, titles, places, spellings, from_start)


def listed(titles: Sequence[str]) -> str:
    """Quote the first few titles, and join them for a message."""
    return first_names([*map(quoted, titles)], _MOST_NAMED)


def is_declaration(line: str) -> bool:
    """Return whether this is a line such as `sep=;`, which tells Excel the delimiter."""
    return _DECLARED.fullmatch(line) is not None


def title_in(cell: str) -> str:
    """Return the title in a header's cell, without extra spaces or invisible characters around it."""
    return " ".join(cell.strip().strip(INVISIBLE).split())


def letters_of(title: str) -> str:
    """Return a title in lower case and without gaps, so that `Created At` equals `created_at`."""
    return re.sub("[ _-]", "", title.lower())


def _no_arrival(file: TraceFile, where: str, titles: Sequence[str], found: Collection[str]) -> InputError:
    if file.head[0].lstrip().startswith(("{", "[", "apiVersion:")):
        return InputError(f"{file.name} is JSON or YAML: kruntimes trace -f makes a trace of Runs")
    return InputError(
        f"{where}: no column {ARRIVAL} among {listed(titles)}:"
        f" add a header row, or name the column with --column {ARRIVAL}=HEADER{_hint(titles, found)}"
    )


def _check_end(found: Collection[str], mapped: Collection[str], where: str) -> None:
    if START not in found:
        raise InputError(f"{where}: an end needs a start: name its column with --column {START}=HEADER")
    if DURATION in mapped:
        raise InputError(f"{where}: the columns for {END} and {DURATION} exclude each other: map only one")


def _hint(titles: Sequence[str], known: Collection[str]) -> str:
    return f": did you mean {options}?" if (options := _options(_meant(titles, known))) else ""


def _meant(titles: Sequence[str], known: Collection[str]) -> dict[str, str]:
    """Return the titles that look like our columns, by our name for the column.

    known: the columns that need no title.
    """
    by_letters = {letters_of(title): title for title in titles}
    meant = {
        name: title
        for name, usual in _USUAL_TITLES.items()
        if name not in known and (title := next(filter(None, map(by_letters.get, usual)), None))
    }
    has_start = START in meant or START in known
    # GitLab has no column for the time from which a job could run, but its start and wait give that time.
    from_start = ARRIVAL not in known and has_start and (REAL_WAIT in meant or REAL_WAIT in known)
    needless = [ARRIVAL if from_start else REAL_WAIT]
    if DURATION in known or END not in meant or not has_start:
        needless += [END] if from_start else MOMENTS
    return {name: title for name, title in meant.items() if name not in needless}


def _options(titles: Mapping[str, str]) -> str:
    return " ".join(f"--column {shlex.quote(f'{name}={title}')}" for name, title in titles.items())


def _candidates(head: Sequence[str]) -> Iterator[tuple[int, str, list[str]]]:
    """Yield the line number, delimiter and titles for each way to read one of these lines as a header."""
    declared = _DECLARED.fullmatch(head[0]) if head else None
    for number, line in enumerate(head, 1):
        if not line.strip() or is_declaration(line):
            continue
        for delimiter in declared[1] if declared and declared[1] not in '" \r' else _DELIMITERS:
            # NumPy writes the header as a comment.
            text = line.lstrip(INVISIBLE).removeprefix("# ")
            try:
                cells = next(csv.reader([text], delimiter=delimiter, skipinitialspace=True), [])
            except csv.Error:
                continue
            yield number, delimiter, list(map(title_in, cells))


def _is_recorded(titles: Sequence[str]) -> bool:
    return titles[: len(_RECORDED)] == _RECORDED


def _places(titles: Sequence[str], mapped: Mapping[str, str]) -> dict[str, list[int]]:
    """Return the indexes of the titles that match each of our columns. A mapping wins over a title."""
    found: dict[str, list[int]] = {}
    for name, given in mapped.items():
        wanted = title_in(given)
        exact = [place for place, title in enumerate(titles) if title == wanted]
        if places := exact or [
            place for place, title in enumerate(titles) if title.lower() == wanted.lower()
        ]:
            found[name] = places
    taken = {place for places in found.values() for place in places}
    recorded = _is_recorded(titles)
    for place, title in enumerate(titles):
        meaning = _meaning(title, exact_keys=recorded)
        if meaning is not None and meaning not in (*mapped, *MOMENTS) and place not in taken:
            found.setdefault(meaning, []).append(place)
    return found


def _meaning(title: str, *, exact_keys: bool = False) -> str | None:
    """Return our name for the column with this title, or None if we have no such column.

    exact_keys: whether `label.Tenant` differs from `label.tenant`, as it does in a cluster.
    """
    # In `request.memory (MiB)` the unit is no part of the resource's name. In `request.memory_mib` it is.
    match = _WITH_AMOUNT_UNIT.fullmatch(title) if title.lower().startswith(REQUEST) else None
    if match and title[match.end(1)] in " ([":
        title = match[1]
    lower = title.lower()
    if column := _COLUMNS.get(lower):
        return column
    for prefix in (REQUEST, LABEL):
        if lower.startswith(prefix) and lower != prefix:
            # Keys are case-sensitive, but `LABEL.TEAM` is a header in another case.
            exact = title.startswith(prefix) and (
                exact_keys or lower.removeprefix(prefix) not in _LOWER_CASE_KEYS
            )
            return title if exact else lower
    match = _WITH_TIME_UNIT.fullmatch(title)
    column = _COLUMNS.get(match[1].lower()) if match else None
    return column if column in (*TIMES, *MOMENTS) else None


def _our_name(name: str) -> str:
    if (meaning := _meaning(name.strip())) is None:
        hint = did_you_mean(name, (*TIMES, *MOMENTS, *_TEXTS, f"{REQUEST}RESOURCE", f"{LABEL}KEY"))
        raise InputError(f"a trace has no column {quoted(name)} (a mapping is NAME=HEADER){hint}")
    return meaning
