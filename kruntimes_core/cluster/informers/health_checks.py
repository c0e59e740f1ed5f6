"""The health checks of reflectors, which the scheduler and the guard share."""

from collections.abc import Iterator, Sequence

from kruntimes_core.cluster.informers.event_handler import WITHOUT_OPTIONAL
from kruntimes_core.cluster.informers.informers import Informers
from kruntimes_core.cluster.informers.reflector import Reflector
from kruntimes_core.cluster.observability.endpoints import HealthCheck
from kruntimes_core.model.messages import counted

_HUNG_SECONDS = 150.0
"""Far longer than any list, watch or pause can legitimately take."""
_OUTDATED_SECONDS = 60.0
"""How long an API server may return outdated versions. One that was restored from a backup always will; only
a restart of the scheduler forgets what was known before.
"""


def watch_checks(reflectors: Sequence[Reflector]) -> list[HealthCheck]:
    """Return the checks for problems of lists and watches that a restart would fix."""
    hung = [reflector for reflector in reflectors if reflector.status.liveness.tried_seconds > _HUNG_SECONDS]
    outdated = [
        reflector
        for reflector in reflectors
        if reflector.status.liveness.outdated_seconds > _OUTDATED_SECONDS
    ]
    return [
        _check_of_resources("watches", "a list or watch is stuck", hung),
        _check_of_resources("versions", "the cache is ahead of the API server", outdated),
    ]


def followed_checks(informers: Informers) -> Iterator[HealthCheck]:
    """Yield a check for each resource, which passes if it is listed and watched wherever it is needed.

    While namespaces are paused, a further check reports them. It passes, because the others go on.
    """
    pauses = informers.paused.pauses.values()
    if pauses:
        by_advice: dict[str, list[str]] = {}
        for pause in pauses:
            by_advice.setdefault(pause.advice, []).append(pause.namespace)
        yield HealthCheck(
            "namespaces",
            note="; ".join(f"{', '.join(names)} paused: {advice}" for advice, names in by_advice.items()),
            without_names="; ".join(
                f"{counted(len(names), 'namespace')} paused: {advice}" for advice, names in by_advice.items()
            ),
        )
    by_resource: dict[str, list[Reflector]] = {}
    for reflector in informers.needed:
        by_resource.setdefault(reflector.handler.resource.title, []).append(reflector)
    for title, reflectors in by_resource.items():
        failed = [reflector for reflector in reflectors if reflector.status.problem is not None]
        if not failed:
            yield _passing_check(title, reflectors)
            continue
        kind = failed[0].status.problem_without_names
        if len(reflectors) > 1:
            kind = f"in {len(failed)} of {counted(len(reflectors), 'namespace')}: {kind}"
        problems = "; ".join(reflector.status.problem or "" for reflector in failed)
        yield HealthCheck(title, problems, without_names=kind)


def _passing_check(name: str, reflectors: Sequence[Reflector]) -> HealthCheck:
    """Return the passing check of a resource. Its note reports any optional permission that is missing."""
    refusals = [
        reflector.status.forbidden for reflector in reflectors if reflector.status.forbidden is not None
    ]
    if not refusals:
        return HealthCheck(name)
    note = "; ".join([*map(str, refusals), WITHOUT_OPTIONAL])
    return HealthCheck(name, note=note, without_names=f"{refusals[0].without_names}; {WITHOUT_OPTIONAL}")


def _check_of_resources(name: str, problem: str, reflectors: Sequence[Reflector]) -> HealthCheck:
    """Return a check that fails with `problem` if there are `reflectors` that have it."""
    if not reflectors:
        return HealthCheck(name)
    titles = ", ".join(reflector.handler.title for reflector in reflectors)
    resources = ", ".join(dict.fromkeys(reflector.handler.resource.title for reflector in reflectors))
    return HealthCheck(name, f"{problem}: {titles}", without_names=f"{problem}: {resources}")
