"""A plan outside the scheduler: reads manifests or live objects, and decides every Pending Run.

Start at `planner.py`. `plan` uses it, and so do `why` and `queue` when they work without the leader.

`virtual_time.py` is the one driver of the engine under the planner, the simulator, the engine's bench and the
testing kit. `watch_feed.py` shows their objects to the watches of plugins.
"""
