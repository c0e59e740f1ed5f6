"""Fixtures of the contract suite."""

from realcluster.fixtures import cluster, cluster_if_any
from tests.contract.stage import embedded, stage

__all__ = ["cluster", "cluster_if_any", "embedded", "stage"]
