"""Tools around the scheduler: plans, an embedded API server, simulated Runtimes and benches.

The scheduler's process uses none of them. But `offline_plan` also reads production clusters: `plan --live`
uses it, and so do `why` and `queue` when they work without the leader.

`virtual_time.py` is the one driver of the engine under the planner, the simulator, the engine's bench and the
testing kit; `watch_feed.py` shows their objects to the watches of plugins. Where to change what:

- what simulated Pods do, or the demo: `runtimes/` and `dev/workload.py`;
- what happens in a simulation, or its result: `simulation/simulator.py` and `simulation/results.py`;
- a key of scenarios, or a kind of arrivals: `simulation/scenario.py`, `simulation/scenario_reader.py` and
  `simulation/streams.py`;
- a measurement of the engine: a function and a row of `WORKLOADS` in `bench/engine/workloads.py`;
- the load on a live scheduler: `bench/live/load.py` and `bench/live/round.py`;
- the objects that the benches, the demo and the testing kit create: `object_builders.py`;
- a rule of placement that the bench checks: `invariants.py`.
"""
