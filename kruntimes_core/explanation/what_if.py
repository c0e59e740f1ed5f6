"""Parses and checks the changes that a user writes after `--if`, `--without` and `--add-pod`."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass

from kruntimes_core.explanation.changes import (
    AddPod,
    Change,
    RunChange,
    SetLabel,
    SetRequest,
    SetWorkspace,
    WithoutPlugin,
    least_amount,
)
from kruntimes_core.framework.plugin_registry import CAPACITY
from kruntimes_core.framework.profile import Profile
from kruntimes_core.model.fields import is_label_value, is_qualified_name, is_subdomain
from kruntimes_core.model.messages import InputError, object_hint, quoted
from kruntimes_core.model.quantity import QuantityError, request_amount
from kruntimes_core.model.resources import can_be_advertised


@dataclass(frozen=True, slots=True)
class WhatIf:
    """The changes that an answer or a plan assumes."""

    of_run: tuple[RunChange, ...] = ()
    without: tuple[str, ...] = ()
    pods: tuple[AddPod, ...] = ()

    @classmethod
    def parse(cls, ifs: Iterable[str] = (), without: Iterable[str] = (), pods: Iterable[str] = ()) -> WhatIf:
        """Parse the values of `--if`, `--without` and `--add-pod`. Raise `InputError` for a bad one."""
        return cls(tuple(map(_run_change, ifs)), tuple(without), tuple(map(_added_pod, pods)))

    @property
    def changes(self) -> tuple[Change, ...]:
        """All the changes, in the order in which they are applied."""
        return (*self.of_run, *map(WithoutPlugin, self.without), *self.pods)

    def check(self, profiles: Collection[Profile], pods: Collection[str]) -> None:
        """Raise `InputError` for an unknown plugin or Pod, or if no capacity filter would be left."""
        active = {plugin.name for profile in profiles for plugin in profile.plugins}
        for name in self.without:
            check_known(name, active, "--without: there is no active plugin")
        for profile in profiles:
            capacity_filters = {plugin.name for plugin in profile.plugins if CAPACITY in plugin.provides}
            if capacity_filters and capacity_filters <= set(self.without):
                problem = "no other plugin would keep Runs off Pods that are full or not ready"
                raise InputError(
                    f"--without {min(capacity_filters)}: {problem}: try --add-pod or --if instead"
                )
        for added in self.pods:
            check_known(added.like or "", pods, "--add-pod: there is no candidate Pod")


def check_known(name: str, known: Collection[str], problem: str) -> None:
    """Raise `InputError` with `problem`, the name and a hint, unless the name is in `known`."""
    if name not in known:
        raise InputError(f"{problem} {quoted(name)}{object_hint(name, known)}")


def _run_change(text: str) -> RunChange:
    field, equals, value = text.partition("=")
    kind, _, key = field.partition(".")
    if equals and kind == "request" and key:
        return SetRequest(key, _amount(f"--if {quoted(text)}", key, value))
    if equals and kind == "label" and is_qualified_name(key) and is_label_value(value):
        return SetLabel(key, value)
    if equals and field == "workspace" and (not value or is_subdomain(value)):
        return SetWorkspace(value or None)
    forms = "request.RESOURCE=AMOUNT, label.KEY=VALUE or workspace=[NAME]"
    raise InputError(f"--if {quoted(text)} is not a change of a Run: write {forms}")


def _added_pod(text: str) -> AddPod:
    option = f"--add-pod {quoted(text)}"
    fields = dict(part.partition("=")[::2] for part in text.split(","))
    like = fields.pop("like", "")
    if not like or "" in fields:
        raise InputError(f"{option} does not describe a Pod: write like=POD, or like=POD,RESOURCE=AMOUNT")
    for resource in fields:
        if not can_be_advertised(resource):
            raise InputError(f"{option}: no Pod can advertise {quoted(resource)}: use a name such as gpu")
    return AddPod(like, {resource: _amount(option, resource, value) for resource, value in fields.items()})


def _amount(option: str, resource: str, value: str) -> int:
    try:
        return max(request_amount(value), least_amount(resource))
    except QuantityError as error:
        raise InputError(f"{option}: {error}") from None
