"""FairShare: tenants get the time of a Runtime's Pods in proportion to their weights, within their limits.

A tenant's use is measured as in dominant resource fairness, by the greatest fraction that it uses of any
resource of the Runtime, or of any that `resources` lists. The scheduler adds that up over time, and serves
the tenant with the smallest sum first.
"""

import logging
import re
from collections.abc import Callable, Iterable, Mapping
from types import MappingProxyType
from typing import Annotated, Any, ClassVar, NamedTuple

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, field_validator
from pydantic.alias_generators import to_camel

from kruntimes_core import (
    Capacity,
    LabelSelector,
    LabelSet,
    Operator,
    Reject,
    Request,
    Requirement,
    Usage,
    hookimpl,
    parse_amount,
)

_NAME = "[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?"
_LABEL = f"^([a-z0-9.-]+/)?{_NAME}$"
_NO_TENANT = '""'
_LONGEST_RESOURCE = 54
_log = logging.getLogger(__name__)


def _whole_amount(value: object) -> int:
    amount = parse_amount(value)
    if not isinstance(amount, int):
        raise ValueError(f"{value!r} is not a whole number: request whole units")
    return amount


Amount = Annotated[int, BeforeValidator(_whole_amount, json_schema_input_type=int | str)]
Weight = Annotated[float, Field(ge=1e-6, le=1e6, strict=True)]


class Claim(NamedTuple):
    """What a Run requests of a resource for which its tenant has a limit."""

    tenant: str
    resource: str
    amount: int
    limit: int


class _NoHook:
    """Wraps a method that has a hook's name but is not a hook, which the scheduler would otherwise refuse."""

    def __init__(self, method: Callable[..., float]) -> None:
        self._method = method

    def __get__(self, plugin: object, owner: type | None = None) -> Any:
        return self._method.__get__(plugin, owner)


class FairShare:
    """Orders the tenants by their use of a Runtime, and enforces their limits."""

    class Arguments(BaseModel):
        """In `weights` and `limits`, the tenant "" stands for the Runs without the label."""

        model_config = ConfigDict(alias_generator=to_camel, use_attribute_docstrings=True)

        tenant_label: str = Field(default="tenant", pattern=_LABEL)
        """The label of a Run whose value is its tenant. Runs without it are one tenant."""
        weights: dict[str, Weight] = {}
        """Weights by tenant; every other tenant has 1."""
        limits: dict[str, dict[str, Amount]] = {}
        """By tenant and resource: the most that its Runs may use, over all Runtimes of the namespace."""
        resources: list[Annotated[str, Field(pattern=_LABEL)]] | None = Field(default=None, min_length=1)
        """The resources that count for a tenant's share; by default all. Limits apply to any resource."""

        @field_validator("weights", "limits")
        @classmethod
        def _check_tenants(cls, given: dict[str, object]) -> dict[str, object]:
            # A limit for "*" would silently apply to nobody.
            for tenant in given:
                if tenant and not re.fullmatch(_NAME, tenant):
                    raise ValueError(f"{tenant!r} is no label value, so no Run has this tenant")
            return given

        @field_validator("limits")
        @classmethod
        def _check_limited_resources(cls, given: dict[str, dict[str, int]]) -> dict[str, dict[str, int]]:
            _refuse_quota_names(name for limits in given.values() for name in limits)
            return given

        @field_validator("resources")
        @classmethod
        def _check_counted_resources(cls, given: list[str] | None) -> list[str] | None:
            _refuse_quota_names(given or ())
            return given

    host_api: ClassVar[str] = ">=1.7,<2"
    on_by_default: ClassVar[bool] = False
    reasons: ClassVar[Mapping[str, str]] = MappingProxyType(
        {
            "LargerThanLimit": "a higher limit for its tenant: the run alone requests more",
            "LimitReached": "other runs of its tenant to end: the tenant's limit is reached",
        }
    )

    def __init__(self, arguments: Arguments) -> None:
        self.group_label = arguments.tenant_label
        self._weights = arguments.weights
        self._limits = arguments.limits
        self._resources = arguments.resources
        self.applies_to = _subjects(arguments)
        _warn_of_impossible_names(arguments)

    @hookimpl
    def group_cost(self, group: str, used: Mapping[str, int], capacity: Capacity) -> float:
        """Return the tenant's dominant share of the resources that count, divided by its weight."""
        weight = self._weights.get(group, 1)
        counted = [name for name in capacity if not self._resources or name in self._resources]
        return max([used.get(name, 0) / (capacity[name] * weight) for name in counted], default=0)

    @_NoHook
    def group_key(self, group: str, used: Mapping[str, int], capacity: Capacity) -> float:
        """Call `group_cost`. Subclasses written for version 0.1 expect this method, which was the hook."""
        return self.group_cost(group, used, capacity)

    @hookimpl
    def prefilter(self, labels: LabelSet, request: Request) -> tuple[Claim, ...]:
        """Return a claim for each requested resource for which the Run's tenant has a limit."""
        tenant = labels.get(self.group_label, "")
        limits = self._limits.get(tenant, {})
        # A dict, because a request refuses the lookup of a name that no Pod can advertise.
        amounts = dict(request.items())
        return tuple(
            Claim(tenant, name, amounts[name], limit) for name, limit in limits.items() if name in amounts
        )

    @hookimpl
    def admit(self, state: tuple[Claim, ...], namespace_usage: Usage) -> Reject | None:
        """Reject the Run if it would exceed a limit, and permanently if it exceeds one on its own."""
        for _, resource, amount, limit in state:
            if amount > limit:
                return Reject(
                    "LargerThanLimit", f"{resource}: {amount} requested > limit {limit}", permanent=True
                )
        for tenant, resource, amount, limit in state:
            used = namespace_usage.of(self.group_label, tenant).get(resource, 0)
            if used + amount > limit:
                return Reject(
                    "LimitReached", f"{resource}: {used} in use + {amount} requested > limit {limit}"
                )
        return None


def _refuse_quota_names(resources: Iterable[str]) -> None:
    """Raise `ValueError` for a name such as `requests.cpu`, which would silently apply to nothing."""
    for resource in resources:
        if found := re.fullmatch(r"(?:requests|limits)\.(.+)", resource):
            vendor, _, name = found[1].rpartition("/")
            vendor_advice = ""
            if vendor:
                vendor_advice = ", and without the vendor, because no Pod can advertise a name with a slash"
            raise ValueError(
                f"no Run requests a resource called {resource!r}: write {name!r},"
                f" without the prefix that a ResourceQuota uses{vendor_advice}"
            )


def _warn_of_impossible_names(arguments: FairShare.Arguments) -> None:
    """Warn of each resource that no Pod can advertise. Refusing it would stop a scheduler at its upgrade."""
    limited = {name for limits in arguments.limits.values() for name in limits}
    for name in sorted(limited.union(arguments.resources or ())):
        if "/" in name or len(name) > _LONGEST_RESOURCE:
            _log.warning(
                "no Pod can advertise %r, so it limits nothing and counts for no share: in limits and"
                " resources, write the name that the Pods advertise, such as 'gpu' for 'nvidia.com/gpu'",
                name,
            )


def _subjects(arguments: FairShare.Arguments) -> dict[str, dict[str, object]]:
    """Build the value of `applies_to`, which has the Runs and the resource that each argument is about."""
    label = arguments.tenant_label

    def runs_of(tenant: str) -> LabelSelector:
        without_label = LabelSelector([Requirement(label, Operator.DOES_NOT_EXIST)])
        return LabelSelector.of({label: tenant}) if tenant else without_label

    subjects: dict[str, dict[str, object]] = {}
    # A limit for the Runs without a tenant is useful even if no Run has the label.
    if "" not in arguments.limits:
        subjects["tenantLabel"] = {"runs": LabelSelector([Requirement(label, Operator.EXISTS)])}
    for tenant in arguments.weights:
        subjects[f"weights.{tenant or _NO_TENANT}"] = {"runs": runs_of(tenant)}
    for tenant, limits in arguments.limits.items():
        for name in limits:
            subjects[f"limits.{tenant or _NO_TENANT}.{name}"] = {"runs": runs_of(tenant), "request": name}
    for name in arguments.resources or ():
        subjects[f"resources.{name}"] = {"capacity": name}
    return subjects
