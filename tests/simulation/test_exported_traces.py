"""The exports of CI systems and of Slurm give the jobs that ran, and say which rows were left out."""

import re
import subprocess

import pytest

from kruntimes_core.model.messages import InputError
from kruntimes_core.simulation.traces import read_trace
from tests.docs.pages import page

GITHUB = """name,conclusion,created_at,started_at,completed_at
early,skipped,2026-01-31T09:00:00Z,2026-01-31T09:00:01Z,2026-01-31T09:00:00Z
dropped,cancelled,2026-01-31T09:30:00Z,2026-01-31T09:30:05Z,2026-01-31T09:30:00Z
build,success,2026-01-31T10:00:00Z,2026-01-31T10:00:04Z,2026-01-31T10:01:34Z
docs,skipped,2026-01-31T10:00:00Z,2026-01-31T10:00:00Z,2026-01-31T10:00:00Z
test,cancelled,2026-01-31T10:00:10Z,2026-01-31T10:00:09Z,2026-01-31T10:00:39Z
busy,,2026-01-31T10:00:20Z,2026-01-31T10:00:21Z,0001-01-01T00:00:00Z
queued,,2026-01-31T10:00:30Z,null,
"""
TIMES = {"arrival": "created_at", "start": "started_at", "end": "completed_at"}
GI = 1 << 30


@pytest.fixture
def read(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def read(content, **columns):
        (tmp_path / "t.csv").write_text(content)
        return read_trace("t.csv", columns=columns, pool=("default", "py"))

    return read


def times(trace):
    return [(run.at, run.duration, run.real_wait) for run in trace.arrivals(lambda: 7)]


def test_a_start_and_an_end_give_the_duration_and_the_real_wait(read):
    trace = read(GITHUB, **TIMES)
    assert (times(trace), trace.has_durations) == ([(0, 90, 4), (10, 30, None)], True)
    assert trace.first_arrival.since_epoch.seconds == 10 * 3600
    assert {note.removeprefix("t.csv: ") for note in trace.notes} == {
        "left out 2 lines with a job that was skipped, or cancelled before it ran (first on line 2)",
        "left out 1 line with a job whose end is before its start (first on line 3)",
        "read 1 line without a real wait, because the start is before the arrival (first on line 6)",
        "left out 1 line with a job that has not ended (first on line 7)",
        "left out 1 line with a job that has not started (first on line 8)",
    }


@pytest.mark.parametrize(
    ("content", "columns", "expected"),
    [
        (
            "startedAt,completedAt\n12/02/2026 23:59,13/02/2026 00:01\n",
            {"arrival": "startedAt", "start": "startedAt", "end": "completedAt"},
            [(0, 120, None)],
        ),
        (
            "created_at,runnable_at,started_at,finished_at\n0,50,51,60\n0,,,\n",
            {"arrival": "runnable_at", "start": "started_at", "end": "finished_at"},
            [(0, 9, 1)],
        ),
        (
            "created_at,queued_duration,started_at,finished_at\n0,1,51,60\n0,2,62,70\n",
            {"real_wait": "queued_duration", "start": "started_at", "end": "finished_at"},
            [(0, 9, 1), (10, 8, 2)],
        ),
    ],
)
def test_an_export_is_read_once_its_columns_are_mapped(read, content, columns, expected):
    with pytest.raises(InputError, match=r"no column arrival among '\w+', .* --column arrival=HEADER$"):
        read(content)
    assert times(read(content, **columns)) == expected


@pytest.mark.parametrize(
    ("titles", "cells", "ran"),
    [
        ("conclusion", "100,100,900,cancelled", False),
        ("conclusion", "100,101,900,cancelled", True),
        ("conclusion", "100,100,900,failure", True),
        ("Conclusion,Runner Name", "100,100,900,CANCELLED,", False),
        ("conclusion,runner_name", "100,100,900,failure,null", False),
        ("conclusion,runner_id", "100,100,900,cancelled,0", False),
        ("conclusion,runner_id", "100,100,900,cancelled,10", True),
        ("conclusion,runner_name", "100,100,900,cancelled,idle-1", True),
        ("conclusion,runner_name", "100,100,900,success,", True),
        ("state", "100,100,900,CANCELLED", True),
        ("conclusion", "100,20,90,success", False),
        ("id", "100,20,100,7", False),
        ("conclusion", "100,99,99,success", True),
        ("conclusion", "100,97,101,success", True),
    ],
)
def test_only_a_job_of_github_that_did_not_run_is_left_out(read, titles, cells, ran):
    other = "200,203,210" + ",x" * len(titles.split(","))
    trace = read(f"created_at,started_at,completed_at,{titles}\n{cells}\n{other}\n", **TIMES)
    assert times(trace)[ran:] == [(100 * ran, 7, 3)]
    repeated = cells.startswith("100,20,")
    cause = (
        "ran earlier, and that a re-run only lists again"
        if repeated
        else "was skipped, or cancelled before it ran"
    )
    assert (f"t.csv: left out 1 line with a job that {cause} (first on line 2)" in trace.notes) != ran
    guessed = (titles, cells) == ("conclusion", "100,100,900,cancelled")
    assert any("add the column runner_name" in note for note in trace.notes) == guessed


def test_a_cancelled_job_is_kept_if_its_start_is_also_read_as_its_arrival(read):
    assert times(read("a,b,conclusion\n1,9,cancelled\n", arrival="a", start="a", end="b")) == [(0, 8, None)]


def test_an_end_before_the_arrival_leaves_out_no_row_of_other_traces(read):
    assert times(read("arrival,a,b\n1000,1,9\n", start="a", end="b")) == [(0, 8, None)]


def test_without_an_arrival_a_run_arrives_its_real_wait_before_its_start(read):
    rows = "2026-01-31T11:00:10+01:00,,1\n2026-01-31T10:00:30Z,25.5,2\n"
    trace = read("start,real_wait,duration\n" + rows, start="start")
    assert times(trace) == [(0, 2, 25.5), (5.5, 1, None)]
    assert trace.first_arrival.since_epoch.total_seconds() % 86_400 == 10 * 3600 + 4.5


def test_a_slurm_job_that_never_became_eligible_is_left_out(read):
    content = "Eligible|Elapsed\nUnknown|00:00:00\n2026-01-31T10:00:00|00:00:09\n"
    assert times(read(content, arrival="Eligible", duration="Elapsed")) == [(0, 9, None)]


@pytest.mark.parametrize(
    ("title", "cells", "mapped"),
    [
        ("runnable_at", (0, 10), {}),
        ("Eligible", (0, 10), {}),
        ("queued_duration", (1, 1), {}),
        ("queued_duration", (1, 1), {"start": "started_at", "real_wait": "queued_duration"}),
    ],
)
def test_the_advice_about_earlier_stages_gives_the_time_from_which_a_job_could_run(
    read, title, cells, mapped
):
    content = f"created_at,started_at,duration,{title}\n0,1,9,{cells[0]}\n0,11,9,{cells[1]}\n"
    trace = read(content, arrival="created_at", **mapped)
    assert [at for at, _, _ in times(trace)] == [0, 0]
    (advice,) = (note for note in trace.notes if "the wait for earlier stages" in note)
    trace = read(content, **mapped, **dict(re.findall(r"--column (\w+)=(\w+)", advice)))
    assert [at for at, _, _ in times(trace)] == [0, 10]
    assert "earlier stages" not in "".join(trace.notes)


def test_a_start_and_an_end_are_read_only_when_they_are_mapped(read):
    content = "arrival,start,end\n0,1000,3000\n"
    assert times(read(content)) == [(0, 7, None)]
    assert read(content).notes == ["t.csv: ignored the columns 'start', 'end'"]
    assert times(read(content, start_ms="start", end_ms="end")) == [(0, 2, 1)]


def test_a_row_with_a_duration_is_left_out_only_if_the_job_never_ran(read):
    rows = "0,-1,skipped\n1,-3,canceled\n2,,skipped\n3,0,success\n4,5,skipped\n5,9,canceled\n"
    assert times(read("arrival,duration,status\n" + rows)) == [(0, 0, None), (1, 5, None), (2, 9, None)]


@pytest.mark.parametrize(
    ("content", "columns", "error"),
    [
        ("arrival,duration,status\n0,-1,success\n", {}, ":2: column 'duration': '-1' is negative"),
        ("arrival,a,b\n0,5,1\n", {"start": "a", "end": "b"}, "no job to simulate: left out 1 line with"),
        ("arrival,a,b\n0,1,2\n0,1,x\n", {"start": "a", "end": "b"}, ":3: column 'b': 'x' is not a time"),
        ("arrival,b\n0,1\n", {"end": "b"}, "an end needs a start"),
        ("arrival,b\n0,1\n", {"start": "b", "end": "b", "duration": "b"}, "exclude each other"),
        (GITHUB.replace("10:01:34Z", "10:01:34"), TIMES, ":4: column 'completed_at': .* has no time zone"),
        ("arrival|ReqMem\n0|4Gc\n", {"request.memory": "ReqMem"}, ":2: .* add the column NCPUS"),
        ("arrival|ReqMem|NNodes\n0|4Gn|x\n", {"request.memory": "ReqMem"}, "column NNODES, where 'x'"),
        ("arrival|ReqTRES\n0|cpu=1,gres/g+\n", {"request.gpu": "ReqTRES"}, ":2: .* not a list of resources"),
    ],
)
def test_an_unusable_export_is_refused(read, content, columns, error):
    with pytest.raises(InputError, match=error):
        read(content, **columns)


@pytest.mark.parametrize(
    ("resource", "titles", "cells", "amount"),
    [
        ("gpu", "AllocTRES", "cpu=8,gres/gpu:a100=2,gres/gpu=2,gres/gpumem=80G", 2),
        ("nvidia.com/gpu", "ReqTRES", "gres/gpu:a100=2,gres/gpu:v100=1,gres/gpuutil=9", 3),
        ("gpu", "AllocTRES", "cpu=8", None),
        ("gpu", "AllocTRES", "2", 2),
        ("cpu", "AllocTRES", "billing=9,cpu=8", 8),
        ("memory", "AllocTRES", "cpu=8,mem=62.50G,node=2", 64_000 << 20),
        ("memory", "ReqMem|NNodes|NCPUS", "4Gn|2|16", 8 * GI),
        ("memory", "ReqMem|NNodes|NCPUS", "4Gc|2|16", 64 * GI),
        ("memory", "ReqMem|NNodes|NCPUS", "4G|2|16", 4 * GI),
        ("memory", "ReqMem|AllocTRES", "512Mc|cpu=6,node=1", 3 * GI),
        ("memory", "ReqMem", "4096K", 4 << 20),
        ("memory", "ReqMem", "0n", None),
    ],
)
def test_slurm_gives_the_request_of_the_whole_job(read, resource, titles, cells, amount):
    trace = read(f"arrival|{titles}\n0|{cells}\n", **{f"request.{resource}": titles.partition("|")[0]})
    assert trace.arrivals(lambda: 1)[0].template.request.get(resource) == amount


def test_memory_for_each_of_an_unknown_number_of_nodes_is_noted(read):
    trace = read("arrival|ReqMem\n0|4Gn\n", **{"request.memory": "ReqMem"})
    assert trace.arrivals(lambda: 1)[0].template.request["memory"] == 4 * GI
    assert "add the column NNodes" in trace.notes[-1]


def test_the_recipe_for_argo_workflows_keeps_only_pods():
    """tests/docs/test_trace_recipes.py carries it out, which needs jq."""
    assert 'select(.type == "Pod")' in page("docs/reference/traces.md").section("Argo Workflows")


KUBECTL = {"arrival": "CREATED", "start": "STARTED", "end": "ENDED"}


def test_kubectls_none_is_an_empty_cell(read):
    trace = read(
        "NAME,CREATED,STARTED,ENDED,runtime,timeout,request.cpu,label.tenant\n"
        "a,2026-01-31T10:00:00Z,2026-01-31T10:00:04Z,2026-01-31T10:00:09Z,<none>,<none>  ,<none>,<none>\n"
        "b,2026-01-31T10:00:00Z,2026-01-31T10:00:04Z,<none>,py,1m,1,red\n"
        "c,2026-01-31T10:00:00Z,<none>,<none>,py,1m,1,red\n",
        **KUBECTL,
    )
    (run,) = trace.rows
    assert (run.timeout, run.template.runtime) == (None, "py")
    assert (dict(run.template.request), dict(run.template.labels)) == ({"runs": 1}, {})


def test_a_row_that_started_long_before_its_arrival_arrives_at_its_start(read):
    trace = read(
        "CREATED,STARTED,ENDED\n"
        "2026-01-31T10:00:00Z,2026-01-30T09:00:00Z,2026-01-30T09:01:00Z\n"
        "2026-01-31T10:00:01Z,2026-01-30T09:10:00Z,2026-01-30T09:11:00Z\n"
        "2026-01-31T10:00:20Z,2026-01-31T10:00:00Z,2026-01-31T10:01:00Z\n",
        **KUBECTL,
    )
    assert times(trace) == [(0, 60, None), (600, 60, None), (90_020, 60, None)]
    assert trace.first_arrival.since_epoch.seconds == 9 * 3600
    assert any("took the start as the arrival in 2 lines" in note for note in trace.notes)
    assert any("read 1 line without a real wait" in note for note in trace.notes)


@pytest.mark.parametrize(
    ("rows", "arrivals"),
    [
        ("1767323045,1767236645,1767236705\n1767323045,1767237245,1767237305\n", [0, 600]),
        ("23:59:00,00:01:00,00:02:00\n23:59:00,00:11:00,00:12:00\n", [0, 0]),
        ("86340,60,120\n86340,660,720\n", [0, 0]),
    ],
    ids=["Unix time", "times of day", "plain seconds"],
)
def test_a_restore_is_recognized_only_if_the_times_include_the_day(read, rows, arrivals):
    assert [row[0] for row in times(read(f"CREATED,STARTED,ENDED\n{rows}", **KUBECTL))] == arrivals


@pytest.mark.parametrize("columns", [{}, {"arrival": "ARRIVAL"}])
def test_columns_that_kubectl_has_aligned_get_a_remedy_that_works(read, columns):
    aligned = "NAME   ARRIVAL                DURATION\na      2026-01-02T03:04:05Z   5\n"
    with pytest.raises(InputError, match="replace them by commas, as tr -s ' ' , does"):
        read(aligned, **columns)
    replaced = subprocess.check_output(["tr", "-s", " ", ","], input=aligned, text=True)  # noqa: S607
    assert times(read(replaced, **columns)) == [(0, 5, None)]


@pytest.mark.parametrize(
    ("cells", "names"), [(["Node", "node"], "'Node' and 'node'"), (["PY", ""], "'PY' and 'py'")]
)
def test_runtimes_that_differ_only_in_case_get_a_warning(read, cells, names):
    trace = read("arrival,duration,runtime\n" + "".join(f"0,1,{cell}\n" for cell in [*cells, "go"]))
    (note,) = trace.notes
    assert f"warning: the Runtimes {names} differ only in case" in note
    assert not read("arrival,duration,runtime\n0,1,Node\n0,1,go\n").notes


def test_the_warning_about_case_counts_further_pairs(read):
    (note,) = read("arrival,duration,runtime\n0,1,py\n0,1,Py\n0,1,go\n0,1,Go\n").notes
    assert "'Go' and 'go' differ only in case, like 1 more pair" in note


@pytest.mark.parametrize("cells", [("0.25", "1.5"), ("2", "1.5", ""), ('"0,25"', "3.1e-05")])
def test_seconds_in_a_column_runtime_are_refused_until_the_user_says_what_they_are(read, cells):
    text = "arrival,runtime\n" + "".join(f"0,{cell}\n" for cell in cells)
    with pytest.raises(InputError, match=r"--column duration=runtime.*--column runtime=runtime"):
        read(text)
    assert len(read(text, runtime="runtime").pools) == len(cells)


def test_seconds_in_a_column_runtime_can_be_the_durations(read):
    trace = read("arrival,runtime\n0,0.25\n1,1.5\n", duration="runtime")
    assert ([run.duration for run in trace.rows], len(trace.pools)) == ([0.25, 1.5], 1)


@pytest.mark.parametrize(
    "text",
    [
        "arrival,runtime\n0,3.11\n0,node\n",
        "arrival,runtime\n0,20\n0,22\n",
        "arrival,runtime\n0,3.11.2\n0,3.12.1\n",
        "name,arrival,estimated,duration,timeout,namespace,runtime\na,0,,1,,,3.11\nb,0,,1,,,3.12\n",
        "name,arrival,start,end,pod,wait,reason,runtime\na,0,,,,,,3.11\nb,0,,,,,,3.12\n",
    ],
)
def test_runtimes_may_be_named_after_versions(read, text):
    assert len(read(text).pools) == 2
