"""Quota: the Runs with a label and value stay within their limits, in all namespaces together."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import ClassVar

from pydantic import BaseModel, ConfigDict

from kruntimes_core import Claim, LabelSet, Limits, Reject, Request, Usage, hookimpl


class Quota:
    """Limits what the Runs with a label and value use, in all namespaces and Runtimes together."""

    class Arguments(BaseModel):
        """The value "*" stands for each unlisted value, and "" for the Runs without the label."""

        model_config = ConfigDict(use_attribute_docstrings=True)

        # This has no default, because the bare name may be meant for a user's own file that is missing.
        limits: Limits.TableByLabel
        """By label, value and resource: the most that these Runs may use, over all served namespaces."""

    host_api: ClassVar[str] = ">=1.7,<2"
    on_by_default: ClassVar[bool] = False
    reasons: ClassVar[Mapping[str, str]] = MappingProxyType(
        {
            "LargerThanLimit": "a higher quota: the run alone requests more",
            "LimitReached": "other runs under its quota to end: the quota is used up",
        }
    )

    def __init__(self, arguments: Arguments) -> None:
        self._limits = {label: Limits(label, table) for label, table in arguments.limits.items()}
        self.applies_to: dict[str, dict[str, object]] = {}
        for label, limits in self._limits.items():
            self.applies_to.update(limits.applies_to(f"limits.{label}"))

    @hookimpl
    def prefilter(self, labels: LabelSet, request: Request) -> tuple[Claim, ...]:
        """Return what the Run claims of each limit that applies to it."""
        return tuple(claim for limits in self._limits.values() for claim in limits.claims(labels, request))

    @hookimpl
    def admit(self, state: tuple[Claim, ...], cluster_usage: Usage) -> Reject | None:
        """Reject the Run if it would exceed a limit, and permanently if it exceeds one on its own."""
        return Limits.rejection(
            state, cluster_usage, reached="LimitReached", too_large="LargerThanLimit", with_label=True
        )
