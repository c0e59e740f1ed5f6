"""The engine: the cache, the scheduling queue, cycles and reservations. It does no I/O and reads no clock.

Events come in, work and API calls go out, and their results come back as events. The scheduler in a cluster,
the offline planner and tests in virtual time all drive the same engine.

Start reading at `scheduling_cycle.py`, which leads one Run from its snapshot to its bind. Then read
`schedule_one.py`, which picks the next Run, and `scheduling_queue/scheduling_queue.py`, where the others
wait. `engine.py` creates all parts, and is what a driver calls.

Only one thread may call the engine at a time, and all its state changes inside such a call. A driver may read
that state between calls. Snapshots, decisions and the values of `model` never change once they are handed
out, so any thread may read them without a lock. Only `engine.py` takes the time from the driver, and only it
knows whether this scheduler leads.
"""
