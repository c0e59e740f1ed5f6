"""How large the cluster is that a decision is measured in."""

from dataclasses import dataclass, fields, replace


@dataclass(frozen=True, slots=True, kw_only=True)
class Shape:
    """The numbers of one measured cluster; each is a dimension that cost may grow with."""

    pods: int = 1_000
    """Runtime Pods in all, spread evenly over namespaces and Runtimes."""
    runs: int = 100
    """Runs that one repeat places."""
    known: int = 10_000
    """The Runs that exist besides. Up to four run on each Pod, and the others have ended."""
    waiting: int = 1_000
    """Runs that wait meanwhile and cannot be placed."""
    requests: int = 20
    """The number of distinct requests among arriving and waiting Runs, and so of waiting classes."""
    cohorts: int = 50
    """The number of distinct labels, and so of required affinities, in each namespace."""
    preferences: int = 20
    """The number of distinct preferred affinities."""
    namespaces: int = 1
    runtimes: int = 1
    seed: int = 0
    """The seed that decides which cohorts are on which Pod."""

    @property
    def pools(self) -> int:
        """How many pairs of a namespace and a Runtime have Pods."""
        return max(self.namespaces, self.runtimes)

    def sized(self, dimension: str, size: int) -> Shape:
        """Return a copy of the shape with another size for one dimension.

        More namespaces or Runtimes also mean more Pods, because each pool keeps its size.
        """
        grown = replace(self, **{dimension: size})
        if dimension not in ("namespaces", "runtimes"):
            return grown
        return replace(grown, pods=max(self.pods // self.pools, 1) * grown.pools)


DIMENSIONS = tuple(field.name for field in fields(Shape) if field.name != "seed")
