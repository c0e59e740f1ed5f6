"""Stand-ins for a cluster: an API server in memory (`apiserver`), and simulated Runtimes (`runtimes`).

`object_builders.py` has the objects that the benches, the demo and the testing kit create, and
`invariants.py` the rules of placement that they check.
"""
