"""Reads the objects of other namespaces for a plan, if a plugin counts the Runs of all served namespaces."""

from collections.abc import Sequence
from dataclasses import replace

from kruntimes_core.cli.cluster_access import ClusterAccess, PageError, SchedulerUnreachableError
from kruntimes_core.framework.profile import Profiles
from kruntimes_core.framework.runtime.admission import plugins_counting_all_namespaces
from kruntimes_core.model.messages import InputError, wrong_format
from kruntimes_core.planner.planner import PlanInput
from kruntimes_core.server.options import NAMESPACES_API_VERSION


def with_other_namespaces(
    access: ClusterAccess, world: PlanInput, profiles: Profiles, *, reachable: bool, always: bool = False
) -> PlanInput:
    """Return `world` with the other namespaces that its plugins count, or with a `usage_problem`.

    reachable: False if asking the scheduler has just failed, which can take long.
    always: whether to read them even if `world` has no Run to decide.
    """
    counting = plugins_counting_all_namespaces([profiles])
    if not counting or not (world.runs or always):
        return world
    own = world.only_namespace
    counts = f"the plugin {' and the plugin '.join(counting)} must count the Runs of all served namespaces"
    served = served_namespaces(access) if reachable else None
    if own is None:
        if served and any(observation.run.namespace not in served for observation in world.runs):
            problem = f"{counts}, but -A also counts those that this scheduler does not serve: give -n"
            return replace(world, usage_problem=problem)
        return world
    if served and own not in served:
        served = None  # This is the scheduler of another shard.
    scopes: Sequence[str | None] = [name for name in served if name != own] if served else [None]
    try:
        others = [access.read(scope).world for scope in scopes]
    except InputError as error:
        return replace(world, usage_problem=f"{counts}, but only {own} is counted: {error}")
    unknown = f"{counts}, but the scheduler did not say which these are, so the whole cluster is counted"
    return replace(_merged(world, others), usage_problem=unknown if served is None else None)


def served_namespaces(access: ClusterAccess) -> list[str] | None:
    """Ask the scheduler for its namespaces. The list is empty if it serves all, and None if it is unknown."""
    try:
        document = access.get("/namespaces")
    except SchedulerUnreachableError, PageError:
        return None
    if wrong_format(document, NAMESPACES_API_VERSION, {"namespaces"}):
        return None
    return list(document["namespaces"])


def _merged(world: PlanInput, others: Sequence[PlanInput]) -> PlanInput:
    """Add the objects of other namespaces to `world`. Its own stay, since a what-if may change them."""
    own = world.only_namespace
    runs = (seen for other in others for seen in other.runs if seen.run.namespace != own)
    pods = (seen for other in others for seen in other.pods if seen.pod.namespace != own)
    workspaces = (seen for other in others for seen in other.workspaces if seen.workspace.namespace != own)
    return replace(
        world,
        # Ties between namespaces follow the order of a list of all Runs.
        runs=tuple(sorted((*world.runs, *runs), key=lambda seen: seen.run.namespace)),
        pods=(*world.pods, *pods),
        workspaces=(*world.workspaces, *workspaces),
    )
