"""Adding the usage, targets and Runs to an observed Pod changes none of its other fields."""

from dataclasses import fields, replace
from datetime import timedelta

from kruntimes_core import ActiveRun, FrozenMap, RuntimePod, Unavailability
from kruntimes_core.engine.cache import PodAllocations, carrying
from kruntimes_core.model.active_runs import Stays
from kruntimes_core.model.pod import NO_NODE, Failures
from kruntimes_core.testing import make_pod, make_run, make_targets
from kruntimes_core.testing.builders import NOW


def test_adding_allocations_to_a_pod_keeps_every_other_field() -> None:
    pod = make_pod(
        "py-7",
        namespace="team-b",
        uid="P7",
        runtime="js",
        node="node-3",
        labels={"zone": "a"},
        annotations={"note": "x"},
        capacity={"runs": 7},
        unavailable=Unavailability.NOT_READY,
    )
    pod = replace(pod, _ended=True, _was_ready=True, _failures=Failures(8, 8), _node_load=NO_NODE)
    default = RuntimePod(namespace="", name="", uid="", runtime="")
    carried = ("usage", "targets", "runs", "latest_ends")
    named = [field.name for field in fields(RuntimePod) if field.name not in carried]
    assert [name for name in named if getattr(pod, name) == getattr(default, name)] == []
    run = ActiveRun(request=make_run().request, started=NOW, longest_stay=timedelta(seconds=5))
    load = PodAllocations(FrozenMap({"runs": 3}), make_targets([{"app": "a"}]), Stays.of([run]))
    assert carrying(pod, load) == replace(
        pod,
        latest_ends=((NOW + timedelta(seconds=5), run.request),),
        runs=(run,),
        usage=load.usage,
        targets=load.targets,
    )
