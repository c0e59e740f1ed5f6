"""A trace as people save it gives the Runs of a clean one, or an error that names line, column and fix."""

import csv
import gzip
import io
import shlex
import sys
from itertools import count

import pytest

from kruntimes_core.model.messages import InputError
from kruntimes_core.model.run import Request
from kruntimes_core.model.selectors import LabelSet
from kruntimes_core.simulation.simulator import SimulatedRun, Unplaced
from kruntimes_core.simulation.traces import delimited, read_trace, trace_file, write_runs
from kruntimes_core.simulation.workload import Arrival, RunTemplate


@pytest.fixture
def read(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def read(content, name="t.csv", **columns):
        (tmp_path / name).write_bytes(content.encode() if isinstance(content, str) else content)
        return read_trace(name, columns=columns, pool=("default", "py"))

    return read


def template(runtime="py", tenant=None, **request):
    labels = LabelSet({"tenant": tenant} if tenant else {})
    return RunTemplate(runtime=runtime, request=Request({"runs": 1} | request), labels=labels)


CLEAN = (
    "name,arrival,duration,timeout,runtime,request.memory,label.tenant\n"
    "zoë,12.5,1500,60,,500Mi,red\n"
    "b,10,0.25,,node,,\n"
    ",10,2,,,0,blue\n"
)
RUNS = [
    Arrival(0, 0.25, "b", template("node")),
    Arrival(0, 2, "3", template(tenant="blue")),
    Arrival(2.5, 1500, "zoë", template(tenant="red", memory=500 << 20), 60),
]
HEADER, _, BODY = CLEAN.partition("\n")
GERMAN = CLEAN.replace(",", ";").replace("12.5", "12,5").replace("0.25", "0,25")
SAVED = {
    "clean": CLEAN,
    "tabs": CLEAN.replace(",", "\t"),
    "bars": CLEAN.replace(",", "|"),
    "semicolons": CLEAN.replace(",", ";"),
    "decimal commas": GERMAN,
    "quoted decimal commas": CLEAN.replace("12.5", '"12,5"').replace("0.25", '"0,25"'),
    "grouped by points": GERMAN.replace("1500", "1.500"),
    "grouped by commas": CLEAN.replace("1500", '"1,500"'),
    "grouped by spaces": GERMAN.replace("1500", "1\N{NARROW NO-BREAK SPACE}500,0"),
    "durations": CLEAN.replace("1500", "25m").replace("0.25", "250 ms").replace("60", "0:01:00"),
    "exponents": GERMAN.replace("1500", "1,5E+03"),
    "sep line": "sep=:\n" + CLEAN.replace(",", ":"),
    "spaces": CLEAN.replace(",", " , "),
    "CRLF": CLEAN.replace("\n", "\r\n"),
    "CR": CLEAN.replace("\n", "\r"),
    "no last line end": CLEAN.rstrip(),
    "empty rows": CLEAN.replace("\n", "\n\n,,,,,,\n  \n"),
    "empty columns": "".join(f",{line},,\n" for line in CLEAN.splitlines()),
    "upper case": f"{HEADER.upper()}\n{BODY}",
    "commented header": "# " + CLEAN,
    **{name: CLEAN.encode(name) for name in ("utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32")},
    "gzip": gzip.compress(CLEAN.encode("utf-16")),
}


@pytest.mark.parametrize("way", SAVED)
def test_every_way_of_saving_a_trace_gives_the_same_runs(read, way):
    trace = read(SAVED[way])
    assert (trace.rows, trace.notes) == (RUNS, [])
    assert trace.pools == [("default", "node"), ("default", "py")]


@pytest.mark.parametrize(
    ("content", "note"),
    [
        (CLEAN.encode("cp1252"), "line 2 is not UTF-8, so the file is read as Windows-1252"),
        ("Runs, by arrival\n\n" + CLEAN, "skipped 1 line above the header (first on line 1)"),
        (f"# {HEADER},namespace\n{CLEAN}", "skipped 1 line above the header (first on line 1)"),
        (CLEAN + "# a, b\n#\n", "skipped 2 lines with a comment (first on line 5)"),
        (
            CLEAN.replace("\nb,", f"\n\ufeff{HEADER}\nb,"),
            "skipped 1 line with the header again (first on line 3)",
        ),
        (CLEAN.replace("node,,", "node"), "read the missing cells of 1 line as empty (first on line 3)"),
        (f"{HEADER},cost,owner\n{BODY}", "ignored the columns 'cost', 'owner'"),
    ],
)
def test_skipped_lines_and_assumptions_are_reported_in_a_note(read, content, note):
    trace = read(content)
    assert (trace.rows, trace.notes) == (RUNS, [f"t.csv: {note}"])


def test_beside_a_time_with_a_unit_the_numbers_without_one_are_listed(read):
    trace = read("arrival,duration,Timeout (ms),real_wait\n0,2,60000,1s\n")
    assert trace.rows == [Arrival(0, 2, "1", template(), 60, 1)]
    assert trace.notes == [
        "t.csv: read the numbers in the columns 'arrival', 'duration' as seconds:"
        " if that is wrong, give the unit, as in --column 'duration (ms)=HEADER'",
        "t.csv: a bare 1 in the column 'Timeout (ms)' is 0.001 seconds",
    ]


@pytest.mark.parametrize("encoding", ["utf-8", "cp1252", "utf-16-le"])
@pytest.mark.parametrize("name", ["€5", "ÄÖÜ", "ñ"])
def test_a_short_text_keeps_its_letters(read, name, encoding):
    (run,) = read(f"arrival,duration,name\n0,1,{name}\n".encode(encoding)).rows
    assert run.name == name


def test_quotes_that_swallow_a_row_are_pointed_out(read):
    trace = read('arrival,name\n1,"a\n2,b"\n')
    assert trace.notes == ["t.csv: read 1 line with an open quote as going on below (first on line 2)"]


@pytest.mark.parametrize(
    ("first", "second", "seconds"),
    [
        ("2026-01-31 23:59:59.9799600", "2026-02-01 00:00:00.0319600", 0.052),
        ("2026-01-31T23:00:00Z", "2026-02-01T01:00:01+02:00", 1),
        ("2026-01-31 23:00:00 +0000 UTC", "2026-01-31 17:30:01,5 -0530", 1.5),
        ("2026-01-31", "2026/02/01 0:01", 86_460),
        ("01.02.2026 10:00", "02.02.2026 10:00", 86_400),
        ("31/01/2026 10:00", "01/02/2026 10:00", 86_400),
        ("1/31/26 12:00 AM", "2/1/26 12:30 PM", 131_400),
        ("01/02/2026 10:00", "01/02/2026 11:00", 3600),
        ("Sat, 31 Jan 2026 10:00:00 GMT", "February 1, 2026, 10:00 UTC", 86_400),
        ("2026-01-31T23:00:00Z", "2026-01-31T24:00:00Z", 3600),
        ("31.01.2026 23:00", "31.01.2026 24:00", 3600),
        ("1767225600.1", "1767225600.3", 0.2),
        ("-1", "1m", 61),
    ],
)
def test_time_starts_at_the_first_arrival(read, first, second, seconds):
    runs = read(f'arrival\n"{second}"\n"{first}"\n').arrivals(lambda: 1)
    assert [(run.at, run.name) for run in runs] == [(0, "2"), (seconds, "1")]


def test_headers_are_mapped_and_missing_durations_are_drawn(read):
    trace = read(
        "When,arrival,took_ms,Team\n2,x,,a\n1,x,500,a\n0,x,,a\n",
        arrival="when",
        duration="took_ms",
        **{"label.tenant": "Team"},
    )
    runs = trace.arrivals(count(7).__next__)
    assert (trace.has_durations, [run.duration for run in runs]) == (False, [7, 0.5, 8])
    assert runs[0].template is runs[2].template
    assert runs[0].template == template(tenant="a")
    with pytest.raises(InputError, match=r"no column 'arival'.*did you mean arrival"):
        read(CLEAN, arival="name")
    with pytest.raises(InputError, match=r"t.csv:1: no column 'took' for duration: the header has 'name', "):
        read(CLEAN, duration="took")


def test_real_waits_come_only_from_their_own_column(read, tmp_path):
    def waits(trace):
        return [run.real_wait for run in trace.arrivals(lambda: 1)]

    rows = "\n2,1.5\n1,\n0,0\n"
    assert waits(read("arrival,real_wait" + rows)) == [0, None, 1.5]
    assert waits(read("arrival,queued_min" + rows, real_wait="queued_min")) == [0, None, 90]
    assert waits(read("arrival,Real Wait (min)" + rows)) == [0, None, 90]
    assert waits(read("arrival,wait" + rows)) == [None, None, None]
    assert waits(read(job(1, 0), "t.swf")) == [None]
    write_runs("out.csv", [SimulatedRun(Arrival(0, 1, "a", template(), real_wait=5), 0, 0, 2, 3, "py-0")])
    assert waits(read((tmp_path / "out.csv").read_bytes())) == [None]


def test_keys_of_labels_keep_their_case(read):
    (run,) = read("arrival,label.myKey,request.CPU,request.runs\n0,x,2,3\n").arrivals(lambda: 1)
    assert (dict(run.template.labels), dict(run.template.request)) == ({"myKey": "x"}, {"cpu": 2, "runs": 3})


@pytest.mark.parametrize(
    ("title", "resource", "cell", "amount"),
    [
        ("memory_mib", "memory", "512", 512 << 20),
        ("memory_mib", "memory", "1Gi", 1 << 30),
        ("MemoryGiB", "memory", "0.5", 1 << 29),
        ("Mem [GB]", "memory", "1.1", 1_100_000_000),
        ("mem", "memory", "1.50 GiB", 3 << 29),
        ("CPU (cores)", "cpu", "2", 2),
        ("cpu_milli", "cpu_cores", "2000", 2),
        ("mem_bytes", "memory", "7", 7),
        ("cpu_milli", "cpu", "3152", 4),
        ("ReqMem", "memory", "62.50G", 64_000 << 20),
        ("mem", "memory", "4G", 4 * 10**9),
        ("CPU_MILLI", "cpu_milli", "3152", 3152),
    ],
)
def test_a_request_is_in_the_unit_of_its_header(read, title, resource, cell, amount):
    (run,) = read(f"arrival,{title}\n0,{cell}\n", **{f"request.{resource}": title}).arrivals(lambda: 1)
    assert run.template == template(**{resource: amount})


@pytest.mark.parametrize(
    ("cell", "seconds"),
    [
        ("850 ms", 0.85),
        ("2.50 mins", 150),
        ("2,50 Mins", 150),
        ("1 min", 60),
        ("250 \N{MICRO SIGN}s", 0.00025),
        ("1.5\N{NO-BREAK SPACE}hours", 5400),
        ("2 days", 172_800),
        ("1 week", 604_800),
        ("1 year", 31_536_000),
        ("1 hour, 30 minutes", 5400),
        ("01m:30s:500ms", 90.5),
        ("1h30m", 5400),
        ("0.1234567891s", 0.123456789),
        ("1 min 30 s", 90),
        ("2mins30s", 150),
    ],
)
def test_a_unit_in_a_cell_is_a_whole_word(read, cell, seconds):
    (run,) = read(f"arrival;duration (h)\n0;{cell}\n").rows
    assert run.duration == seconds


@pytest.mark.parametrize(
    ("title", "seconds", "listed"),
    [
        ("took_days", 172_800, False),
        ("Took (day)", 172_800, False),
        ("Took [m]", 120, False),
        ("Took\N{FULLWIDTH LEFT PARENTHESIS}min\N{FULLWIDTH RIGHT PARENTHESIS}", 120, False),
        ("Took (\N{MICRO SIGN}s)", 2e-6, False),
        ("Took (ms) (mean)", 0.002, False),
        ("Elapsed (wall)", 2, True),
        ("seconds_of_day", 2, True),
    ],
)
def test_a_mapped_title_gives_its_unit_or_is_listed(read, title, seconds, listed):
    trace = read(f"arrival,{title}\n0,2\n", duration=title)
    assert trace.rows[0].duration == seconds
    assert any(f"'{title}' as seconds" in note for note in trace.notes) == listed


def advised(message):
    """Return the mapping of the `--column` option with which a message ends."""
    (option,) = shlex.split(str(message).rpartition("--column")[2])
    return dict([option.split("=")])


def test_a_mapped_request_without_a_known_unit_is_listed_with_the_option_that_gives_one(read):
    content = "arrival,duration,cpu (m)\n0s,1s,2000\n"
    (note,) = read(content, **{"request.cpu": "cpu (m)"}).notes
    assert "read the numbers in the column 'cpu (m)' without a unit" in note
    trace = read(content, **dict.fromkeys(advised(note), "cpu (m)"))
    assert trace.rows == [Arrival(0, 1, "1", template(cpu=2))]
    assert not any("without a unit" in note for note in trace.notes)


def test_the_refusal_of_a_word_that_is_no_unit_names_the_option_that_reads_the_column(read):
    content = (
        "Arrival (UTC),Duration (hh:mm:ss)\n2026-01-31 10:00:00,00:01:30\n2026-01-31 10:00:05,01:00:00\n"
    )
    columns = {}
    for word in ("UTC", "hh:mm:ss"):
        with pytest.raises(InputError, match=f"unknown unit '{word}'.*if that is no unit, add") as refusal:
            read(content, **columns)
        columns |= advised(refusal.value)
    trace = read(content, **columns)
    assert [(run.at, run.duration) for run in trace.rows] == [(0, 90), (5, 3600)]
    assert trace.notes == []


def test_no_unit_is_asked_for_if_it_is_given_or_not_needed(read):
    content = "Created (UTC),Elapsed (wall)\n2026-01-31T10:00:00Z,2\n"
    assert read(content, arrival="Created (UTC)", **{"duration (s)": "Elapsed (wall)"}).notes == []
    with pytest.raises(InputError, match="has the unknown unit 'ticks'"):
        read(content, arrival="Created (UTC)", **{"duration (ticks)": "Elapsed (wall)"})


def test_a_rarer_or_unknown_unit_counts_only_if_no_other_column_has_the_time(read):
    trace = read("arrival,arrival_hour,duration_s,duration_days,duration (p95),timeout (d)\n0,9,5,7,8,1\n")
    assert trace.rows == [Arrival(0, 5, "1", template(), 86_400)]
    assert "t.csv: ignored the columns 'arrival_hour', 'duration_days', 'duration (p95)'" in trace.notes


def test_a_mapping_can_give_the_unit_that_a_header_lacks(read):
    trace = read("arrival,took,mem\n0,500,2\n", duration_ms="took", **{"request.memory (GiB)": "mem"})
    assert trace.rows == [Arrival(0, 0.5, "1", template(memory=2 << 30))]


def test_a_unit_in_brackets_is_no_part_of_the_name_of_a_resource(read):
    trace = read("arrival,request.Memory (MiB),request.disk_gb\n0,2,3\n")
    assert trace.arrivals(lambda: 1)[0].template == template(memory=2 << 20, disk_gb=3)
    assert trace.notes == ["t.csv: a bare 1 in the column 'request.Memory (MiB)' is 1Mi"]


SACCT = """JobID|Submit|Elapsed|Timelimit|TimelimitRaw
7|2026-01-31T10:00:00|1-00:00:05|UNLIMITED|UNLIMITED
7.batch|2026-01-31T10:00:09|1-00:00:05||
7.0|2026-01-31T10:00:10|00:10:00||
8_1|2026-01-31T10:00:30|00:02:00|Partition_Limit|Partition_Limit
8_1.extern|2026-01-31T10:00:31|00:02:00||
9+0|2026-01-31T10:01:00|00:03:00|01:00:00|60
"""


@pytest.mark.parametrize("limit", ["Timelimit", "TimelimitRaw"])
def test_sacct_gives_each_job_once_with_its_time_limit(read, limit):
    trace = read(SACCT, name="sacct.txt", arrival="Submit", duration="Elapsed", timeout=limit)
    runs = [(run.at, run.duration, run.timeout) for run in trace.rows]
    assert runs == [(0, 86_405, None), (30, 120, None), (60, 180, 3600)]
    assert {
        "sacct.txt: skipped 3 lines with a step of a Slurm job (first on line 3)",
        "sacct.txt: read UNLIMITED as no timeout in 1 line (first on line 2)",
        "sacct.txt: read Partition_Limit as no timeout in 1 line (first on line 5)",
    } <= set(trace.notes)
    with pytest.raises(InputError, match=r"t.csv:7: column 'Elapsed': 'x' is not a duration"):
        read(SACCT.replace("00:03:00", "x"), arrival="Submit", duration="Elapsed")


@pytest.mark.parametrize(
    ("title", "ran", "never_ran"),
    [
        ("Start", "2026-01-31T10:00:00", "None"),
        ("START", "2026-01-31T10:00:00", "Unknown"),
        ("State", "COMPLETED", "CANCELLED by 1000"),
        ("State", "FAILED", "PENDING"),
    ],
)
def test_a_slurm_job_that_never_started_is_left_out(read, title, ran, never_ran):
    header, columns = f"JobID|Submit|Elapsed|{title}\n", {"arrival": "Submit", "duration": "Elapsed"}
    left_out = f"7|2026-01-31T09:00:00|00:00:00|{never_ran}\n"
    trace = read(f"{header}{left_out}8|2026-01-31T10:00:00|00:00:00|{ran}\n", **columns)
    assert [(run.at, run.duration) for run in trace.rows] == [(0, 0)]
    assert "t.csv: left out 1 line with a Slurm job that has not started (first on line 2)" in trace.notes
    with pytest.raises(InputError, match="has no job to simulate: none of its Slurm jobs has started"):
        read(header + left_out, **columns)


@pytest.mark.parametrize(
    ("title", "cell", "elapsed", "note"),
    [
        ("State", "CANCELLED by 1000", "00:10:00", None),
        ("State", "RUNNING", "00:10:00", "has not ended"),
        ("End", "Unknown", "00:10:00", "has not ended"),
        ("User", "None", "00:00:00", "add the column Start"),
    ],
)
def test_a_slurm_job_that_may_have_run_is_kept(read, title, cell, elapsed, note):
    trace = read(f"Submit|Elapsed|{title}\n0|{elapsed}|{cell}\n", arrival="Submit", duration="Elapsed")
    assert len(trace.rows) == 1
    assert [note in line for line in trace.notes if "Slurm" in line] == [True] * bool(note)


def test_slurm_states_do_not_drop_rows_of_other_traces(read):
    assert len(read("arrival,duration,start,state\n0,0,None,PENDING\n").rows) == 1


def test_an_id_with_a_dot_is_not_a_slurm_step_without_its_parent_job(read):
    assert len(read("JobID,arrival\n7.0,0\n7.1,0\n8,1\n80.0,2\n").arrivals(lambda: 1)) == 4


REFUSED = {
    "": " is empty",
    "arrival\n": " has no row below its header",
    "0,1\n": ":1: no column arrival among '0', '1': add a header row, or name the column with --column",
    '{"items": []}': " is JSON or YAML: kruntimes trace -f",
    "arrival,Arrival\n1,2\n": ":1: columns 1 and 2 are both arrival",
    "arrival,name\n1,a\n\n,b\n": ":4: column 'arrival': the cell is empty",
    "arrival\n1\nnan\n": ":3: column 'arrival': 'nan' is not a time",
    "arrival\n1\n1_0\n": ":3: column 'arrival': '1_0' is not a time",
    "arrival\n1767225600000\n": ":2: column 'arrival': '1767225600000' is beyond 100 years",
    "arrival\n1900-01-01T00:00:00Z\n2026-01-01T00:00:00Z\n": ":3: column 'arrival': '2026-01-01T00:00:00Z'",
    "arrival,duration\n1,1e999\n": ":2: column 'duration': '1e999' is beyond 100 years",
    "arrival,duration\n1,-1\n": ":2: column 'duration': '-1' is negative",
    "arrival,duration\n1,1:30\n": ":2: column 'duration': '1:30' is not a duration",
    "arrival,duration\n1,2 mns\n": ":2: column 'duration': '2 mns' has the unknown unit 'mns'",
    "arrival,duration\n1,2M\n": ":2: column 'duration': '2M' has the unknown unit 'M'",
    "arrival,duration\n1,2 m s\n": ":2: column 'duration': '2 m s' is not a duration",
    "arrival,duration\n1,-2 mins\n": ":2: column 'duration': '-2 mins' is negative",
    "arrival\n2 ticks\n": ":2: column 'arrival': '2 ticks' has the unknown unit 'ticks'",
    "arrival,request.memory\n1,2 Mb\n": ":2: column 'request.memory': '2 Mb' has the unknown unit 'Mb'",
    "arrival (ticks)\n1\n": ":1: column 'arrival (ticks)' has the unknown unit 'ticks'",
    "arrival,timeout [cs]\n1,2\n": ":1: column 'timeout [cs]' has the unknown unit 'cs'",
    "arrival,request.memory (G)\n1,2\n": ":1: column 'request.memory (G)' has the unknown unit 'G'",
    "arrival,timeout\n1,0\n": ":2: column 'timeout': a timeout is more than 0",
    "arrival,request.cpu\n1,1\n1,500m\n": ":3: column 'request.cpu': '500m' is not a whole number",
    "arrival,request.memory (kB)\n1,-0.0001\n": ":2: column 'request.memory (kB)': '-0.0001' is negative",
    "arrival,duration\n1,1,5\n": ":2: the row has 3 cells and the header 2",
    'arrival,duration\n1,"1,500"\n': ":2: column 'duration': '1,500' is ambiguous",
    "arrival;duration\n1;1.500\n": ":2: column 'duration': '1.500' is ambiguous",
    'arrival,name\n1,"a\n2,b\n': ":2: cannot read the row",
    "arrival,duration,name\n1,2,a\n2,3,b\n3,5,Total\n": ":4: this row is the total of the others",
    "arrival\n01/02/2026\n02/02/2026\n": ":2: column 'arrival': '01/02/2026' may begin with the day",
    "arrival\n13/02/2026\n02/14/2026\n": ":2: column 'arrival': '13/02/2026' has day and month",
    "arrival\n26-01-30\n": ":2: column 'arrival': '26-01-30' is not a timestamp",
    "arrival\n2026-02-30T00:00:00Z\n": ":2: column 'arrival': '2026-02-30T00:00:00Z' is not a timestamp",
    "arrival\n2026-01-01T24:00:01Z\n": ":2: column 'arrival': '2026-01-01T24:00:01Z' is not a timestamp",
    "arrival\n2026-01-01 00:00Z\n2026-01-01 00:01\n": ":3: column 'arrival': '2026-01-01 00:01' has no time",
    "arrival\n1\0\n": ":2: this is not text",
    b"arrival,name\n1,\x81\n": ":2: this is not valid UTF-8",
    b"PK\x03\x04\0": ":1: this is not text: it has a null byte: save a table as CSV",
    gzip.compress(b"arrival\n1\n", mtime=0)[:-6]: " is a damaged or incomplete gzip file",
}


@pytest.mark.parametrize(("content", "problem"), REFUSED.items(), ids=range(len(REFUSED)))
def test_an_error_names_the_place_and_the_cause(read, content, problem):
    with pytest.raises(InputError) as refused:
        read(content)
    assert str(refused.value).startswith(f"t.csv{problem}")


def test_a_file_that_cannot_be_used_is_named(tmp_path):
    with pytest.raises(InputError, match=r"cannot read .*absent.*: no such file"):
        read_trace(str(tmp_path / "absent"), columns={}, pool=("a", "b"))
    with pytest.raises(InputError, match=r"cannot write .*: is a directory"):
        write_runs(tmp_path, [])


class Endless(io.RawIOBase):
    def __init__(self):
        self.given = 0

    def read(self, size):
        self.given += size
        return b"1\n" * (size // 2)


def test_endless_input_is_refused_at_the_limit_of_rows(monkeypatch):
    stream = Endless()
    monkeypatch.setattr(sys, "stdin", type("Input", (), {"buffer": stream}))
    with pytest.raises(InputError, match=r"<stdin> has more than 10,000,000 rows"):
        read_trace("-", columns={}, pool=("a", "b"))
    assert stream.given < 22_000_000


@pytest.mark.parametrize(
    ("piece", "problem"),
    [
        (b"1\n", "more than 10,000,000 rows"),
        (b"1", "longer than 1 MiB"),
        (b"\0", "not text"),
        (b"1" * 1023 + b"\n", "has more than"),
    ],
    ids=["rows", "line", "nulls", "bytes"],
)
def test_a_gzip_bomb_is_refused_before_its_end(read, monkeypatch, piece, problem):
    monkeypatch.setattr(trace_file, "MOST_BYTES", 32 << 20)
    member = gzip.compress(piece * ((1 << 20) // len(piece)))
    with pytest.raises(InputError, match=problem):
        read(member * 100 + b"damage that is never reached")


def test_the_limits_on_rows_and_cells_are_exact(read, monkeypatch):
    monkeypatch.setattr(trace_file, "MOST_RUNS", 3)
    monkeypatch.setattr(delimited, "MOST_CELLS", 28)
    assert read(CLEAN).rows == RUNS
    with pytest.raises(InputError, match=r"more than 3 rows"):
        read("arrival\n1\n2\n3\n4\n")
    with pytest.raises(InputError, match=r"more than 28 cells"):
        read(CLEAN + "d,1\n")


def job(number, submit, run=10, allocated=4, requested=8, time=60, status=1, user=7):
    return (
        f" {number} {submit} 99 {run} {allocated} -1 -1 {requested} {time} -1 {status} {user} 1{' -1' * 5}\n"
    )


@pytest.mark.parametrize("name", ["log.swf", "log"])
def test_swf_gives_the_jobs_that_are_known_and_counts_the_others(read, name):
    unknown = job(1, 0, run=-1) + job(2, 0, allocated=0, requested=-1) + job(3, 0, run=0) + job(4, -1)
    trace = read(
        "; Version: 2.2\n" + unknown + job(5, 100, run=70) + job(6, 103, requested=-1, user=-1), name
    )
    runs = trace.rows
    assert runs == [
        Arrival(0, 70, "5", template(tenant="7", cpu=8), 60),
        Arrival(3, 10, "6", template(cpu=4), 60),
    ]
    note, shortened = trace.notes
    assert shortened == f"{name}: shortened 1 job to the requested time (first on line 6)"
    assert note.startswith(f"{name}: left out 4 jobs")
    assert note.endswith("(first on line 2)")


def test_a_job_without_a_requested_time_has_no_timeout(read):
    trace = read(job(1, 0, run="1e+05", time=-1) + job(2, ".5", time=0), "log")
    runs = trace.rows
    assert [(run.at, run.lasts, run.timeout) for run in runs] == [(0, 100_000, None), (0.5, 10, None)]
    assert trace.notes == []


@pytest.mark.parametrize(("whole", "parts"), [("", "2 lines"), (job(1, 0, run=30), "3 lines")])
def test_an_interrupted_job_counts_once(read, whole, parts):
    lines = job(1, 0, run=5, status=2) + job(1, -1, run=10, status=2) + job(1, -1, run=15, status=3)
    trace = read(whole + lines + job(2, 4, status=4) + job(3, 5, status=5), "t.swf")
    runs = trace.rows
    assert [(run.name, run.at, run.duration) for run in runs] == [("1", 0, 30), ("2", 4, 10), ("3", 5, 10)]
    assert trace.notes == [
        f"t.swf: read {parts} as part of the job above, which was interrupted (first on line 2)"
    ]


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (job(1, 0) + "2 0 1\n", ":2: a job has 18 fields, not 3"),
        (job(1, 0, run="nan"), ":1: field 4: 'nan' is not a number"),
        (job(1, 0, run=-1), " has no job to simulate"),
    ],
)
def test_a_bad_job_is_an_error(read, content, problem):
    with pytest.raises(InputError, match=f"t.swf{problem}"):
        read(content, "t.swf")


def test_written_runs_contain_no_formula_and_are_read_back(read, tmp_path):
    texts = ["=1+1", "+x", "-x", "@x", "'=x", "''@x", "'x", "\t=x", " =x", 'a,"b"', "a\rb", "#x", "total"]
    arrivals = [Arrival(at, 0.5, text, template(text, text, cpu=2), 9) for at, text in enumerate(texts)]
    runs = [SimulatedRun(one, one.at, one.at, one.at + 1, one.at + 1.5, "=pod") for one in arrivals[:-1]]
    runs.append(SimulatedRun(arrivals[-1], 12, unplaced=Unplaced("p", "PodTooSmall", "")))
    write_runs("out.csv", runs)
    with (tmp_path / "out.csv").open(newline="") as file:
        rows = list(csv.DictReader(file))
    assert not [cell for row in rows for cell in row.values() if cell.lstrip().startswith(tuple("=+-@"))]
    shown = ("arrival", "start", "end", "pod", "wait", "reason")
    assert [rows[1][key] for key in shown] == ["1", "2", "2.5", "'=pod", "1", ""]
    assert [rows[-1][key] for key in shown] == ["12", "", "", "", "", "PodTooSmall"]
    assert read((tmp_path / "out.csv").read_bytes()).rows == arrivals
