"""The results of a small bench, for tests that show them."""

from kruntimes_core.bench.live.load import BenchLoad
from kruntimes_core.bench.live.results import Results, RoundResult

MEASURED: dict[str, float | None] = {
    "perSecond": 2 / 11,
    "ceilingPerSecond": 1.5,
    "shareOfCeiling": 2 / 11 / 1.5,
    "p50Seconds": 0.5,
    "p95Seconds": 2.0,
    "p99Seconds": 2.0,
    "firstSeconds": 0.25,
    "writesPerRun": 1.0,
    "eventsPerRun": 2.0,
    "writesBeside": 3,
    "startProcessorSeconds": 0.75,
    "processorSecondsPerRun": 0.002,
    "residentBytes": 80 * 2**20,
    "peakBytes": 81 * 2**20,
    "benchProcessorSeconds": 0.01,
    "lateSeconds": 0.002,
}
ROUND = RoundResult(
    number=1,
    expected=3,
    placements=[(0.0, 0.25), (1.0, 0.5), (11.0, 2.0)],
    created_at=[0.0, 0.5, 9.0],
    seconds=11.0,
    figures=MEASURED,
)
RESULTS = Results(
    bench="0123abcd",
    started_at="2026-01-02T03:04:05Z",
    server="https://127.0.0.1:6443",
    version="v1.37.2",
    processors=2,
    load_average=0.5,
    command=["scheduler", "--flag=<b>"],
    pid=None,
    load=BenchLoad(runs=3, pods=1),
    in_flight=32,
    rounds=[ROUND],
    ceiling=[[1.0], [3.0]],
    violations=[],
    gaps=0,
)
