"""Fixtures of the contract suite."""

from realcluster.fixtures import cluster
from tests.contract.stage import embedded, stage

__all__ = ["cluster", "embedded", "stage"]
