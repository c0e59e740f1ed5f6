"""LabelFilter: rules that send Runs with some labels to Pods with some labels, and keep other Runs off them.

A rule does for Runs what a node selector does for Pods; an exclusive rule adds the taint.
"""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Annotated, ClassVar, NamedTuple

from pydantic import AfterValidator, BaseModel, Field

from kruntimes_core import LabelSelector, LabelSet, Reject, RuntimePod, hookimpl


def _selector(text: str) -> str:
    LabelSelector.parse(text)
    return text


def _key(text: str) -> str:
    if [one.key for one in LabelSelector.parse(text).requirements] != [text]:
        raise ValueError("must be a label key, without an operator or a value")
    return text


class LabelRule(BaseModel):
    """Runs that match `runs` go only to Pods that match `pods`; both are written as for `kubectl -l`."""

    runs: Annotated[str, AfterValidator(_selector)] = Field(default="", description="Empty: all Runs.")
    pods: Annotated[str, AfterValidator(_selector)]
    exclusive: bool = Field(default=False, description="Keep all other Runs off these Pods.")


class PodSelectors(NamedTuple):
    """What a Pod must match, and must not. Runs to which the same rules apply share it."""

    required: tuple[LabelSelector, ...]
    reserved: tuple[LabelSelector, ...]


class LabelFilter:
    """The filter."""

    class Arguments(BaseModel):
        """Without rules and keys, every Pod passes."""

        rules: list[LabelRule] = Field(default=[], description="A Pod must pass all of them.")
        match_label_keys: list[Annotated[str, AfterValidator(_key)]] = Field(
            default=[],
            alias="matchLabelKeys",
            description="A Run that has one of these labels goes only to a Pod with the same value.",
        )

    host_api: ClassVar[str] = ">=1,<2"
    on_by_default: ClassVar[bool] = False
    reasons: ClassVar[Mapping[str, str]] = MappingProxyType(
        {
            "PodReserved": "an available runtime pod that is not reserved for other runs",
            "PodLabelsMismatch": "an available runtime pod with the labels that its own labels require",
        }
    )

    def __init__(self, arguments: Arguments) -> None:
        parse = LabelSelector.parse
        self._rules = [(parse(rule.runs), parse(rule.pods), rule.exclusive) for rule in arguments.rules]
        self._keys = arguments.match_label_keys

    @hookimpl
    def prefilter(self, labels: LabelSet) -> PodSelectors:
        """What the rules ask of a Pod for a Run with these labels."""
        required = [pods for runs, pods, _ in self._rules if labels.satisfies(runs)]
        owned = [pods for runs, pods, exclusive in self._rules if exclusive and labels.satisfies(runs)]
        reserved = [pods for _, pods, exclusive in self._rules if exclusive and pods not in owned]
        required += [LabelSelector.of({key: labels[key]}) for key in self._keys if key in labels]
        return PodSelectors(tuple(required), tuple(reserved))

    @hookimpl
    def filter(self, pod: RuntimePod, state: PodSelectors) -> Reject | None:
        """None, or the first selector that the Pod fails."""
        for selector in state.required:
            if not pod.labels.satisfies(selector):
                return Reject("PodLabelsMismatch", f"needs {selector!s}")
        for selector in state.reserved:
            if pod.labels.satisfies(selector):
                return Reject("PodReserved", f"has {selector!s}")
        return None
