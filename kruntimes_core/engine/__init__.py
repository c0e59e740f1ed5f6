"""The engine: state, queue, cycle, reservations. No I/O, no clock, no thread of its own.

Events come in, work and requests go out, and their results come back as events. The host in a cluster, the
offline planner and tests with virtual time all drive the same engine. Only one thread may call it at a time;
the snapshots and records that it hands out need no lock.
"""
