"""Warns if the kubectl or Helm that `drain` runs may reach another cluster or namespace than the drained one.

The check only warns, because the user may mean it. No warning may lead a user to change Helm's namespace
unawares, because `helm upgrade --install` would then install a second release.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from kruntimes_core.cli.kubectl_call import KubectlCall
from kruntimes_core.cluster.client.connection import SERVICE_ACCOUNT, Connection, in_cluster
from kruntimes_core.cluster.client.kubeconfig import Context, existing_files, read_context
from kruntimes_core.model.messages import InputError

_PLAIN_NAME = re.compile(r"[\w/.~][\w/.~:@-]*")


@dataclass(frozen=True, slots=True, kw_only=True)
class DrainTarget:
    """Where `drain` drains Pods."""

    connection: Connection
    namespace: str | None
    """None stands for all namespaces."""
    options: Mapping[str, str | None]
    """The values of its options `kubeconfig`, `context` and `namespace`."""


def target_warnings(words: Sequence[str], drained: DrainTarget, environment: Mapping[str, str]) -> list[str]:
    """Return the warnings about a command. There are none for other programs than kubectl and Helm."""
    program = words[0]
    if os.path.basename(program) not in ("kubectl", "helm"):
        return []
    call = KubectlCall(words, environment)
    warnings = []
    if missing := _missing_options(call, drained):
        advice = f"add {_spelled(missing, call)} to {program} too"
        warnings.append(f"{advice}, or it may end Runs in another cluster or namespace")
    # The other checks assume that the user follows this advice, so that no two warnings contradict.
    options = call.options | missing
    context = _readable_context(options, environment)
    ours = drained.connection
    if cluster := _overridden_cluster(options, ours) or _other_context(options, context, ours):
        warnings.append(_cluster_warning(program, cluster, ours))
    # Each warning so far leads the user to give the command our context.
    if warnings and call.is_helm and (caution := _moved_release_warning(call, ours, environment)):
        warnings.append(caution)
    namespace = _namespace(options, context, ours, environment)
    if place := _other_namespace(call, namespace, drained.namespace):
        warnings.append(_namespace_warning(program, place, drained.namespace, is_helm=call.is_helm))
    return warnings


def _missing_options(call: KubectlCall, drained: DrainTarget) -> dict[str, str]:
    """Return the options of `drain` that the call lacks. Helm needs no namespace but that of its release."""
    missing = {name: value for name, value in drained.options.items() if value and name not in call.options}
    if call.is_helm or call.has_switch("all-namespaces"):
        missing.pop("namespace", None)
    return missing


def _spelled(options: Mapping[str, str], call: KubectlCall) -> str:
    """Return options as the call's program spells them."""
    names = {"context": "kube-context"} if call.is_helm else {}
    return shlex.join(f"--{names.get(name, name)}={value}" for name, value in options.items())


def _readable_context(options: Mapping[str, str], environment: Mapping[str, str]) -> Context | None:
    """Return the context that the options select, or None if there is none that we can read."""
    try:
        return read_context(existing_files(options.get("kubeconfig"), environment), options.get("context"))
    except (InputError, OSError):
        return None


def _overridden_cluster(options: Mapping[str, str], ours: Connection) -> str | None:
    """Describe the server or cluster that the options put in place of ours, or return None."""
    if "server" in options and options["server"].rstrip("/") != ours.server:
        return _named("server", options["server"])
    our_cluster = ours.context.fields.get("cluster") if ours.context else None
    if "cluster" in options and options["cluster"] != our_cluster:
        return _named("cluster", options["cluster"])
    return None


def _other_context(options: Mapping[str, str], context: Context | None, ours: Connection) -> str | None:
    """Describe the context that the options select, or return None if it is ours."""
    if context is None:
        given = [_named(name, options[name]) for name in ("context", "kubeconfig") if name in options]
        return f"{' of '.join(given)}, which is missing or unusable" if given else None
    is_ours = ours.context is not None and _route(context) == _route(ours.context)
    return None if is_ours else context.origin


def _route(context: Context) -> tuple[object, ...]:
    """Return what tells clusters apart. A gateway can serve several of them at one address."""
    return (
        context.name,
        context.server,
        context.cluster.get("proxy-url"),
        context.cluster.get("tls-server-name"),
    )


def _namespace(
    options: Mapping[str, str], context: Context | None, ours: Connection, environment: Mapping[str, str]
) -> str | None:
    """Return the namespace of the options, else that of their context or of our Pod, or None if unknown."""
    if "namespace" in options:
        return options["namespace"]
    if context is not None:
        return str(context.fields.get("namespace") or _pod_namespace(environment) or "default")
    if ours.context is None:
        return environment.get("POD_NAMESPACE") or ours.namespace
    return None


def _pod_namespace(environment: Mapping[str, str]) -> str | None:
    """Return the namespace that kubectl and Helm use in a Pod if their context has none, or else None."""
    # As in client-go, a Pod without a token does not count.
    if not in_cluster(environment) or not os.path.isfile(SERVICE_ACCOUNT / "token"):
        return None
    if environment.get("POD_NAMESPACE"):
        return environment["POD_NAMESPACE"]
    with suppress(OSError, UnicodeError):
        return (SERVICE_ACCOUNT / "namespace").read_text("utf-8").strip()
    return None


def _other_namespace(call: KubectlCall, namespace: str | None, drained: str | None) -> str | None:
    """Describe the first namespace that the call reaches and that is not drained, or return None."""
    if drained is None:
        return None
    if call.has_switch("all-namespaces"):
        return "all namespaces"
    if namespace and namespace != drained:
        return _named("namespace", namespace)
    for named, file in call.manifest_namespaces():
        if named != drained:
            return f"{_named('namespace', named)} in the manifest {file}"
    return None


def _cluster_warning(program: str, cluster: str, ours: Connection) -> str:
    our_cluster = ours.context.origin if ours.context else "the cluster of its Pod"
    return (
        f"{program} uses {cluster}, but drain uses {our_cluster}. Runs on undrained Pods may end."
        " Decide which one you mean, and select it for both by the same context and kubeconfig."
    )


def _moved_release_warning(call: KubectlCall, ours: Connection, environment: Mapping[str, str]) -> str | None:
    """Return a warning if our context would change the namespace of a call of Helm, else None."""
    now = _namespace(call.options, _readable_context(call.options, environment), ours, environment)
    then = _namespace(call.options, ours.context, ours, environment)
    if now in (None, then):
        return None
    return (
        f"with the context of drain, Helm would use namespace {then} instead of {now}. Check first that its"
        " release is there, because helm upgrade --install would otherwise install a second one."
    )


def _namespace_warning(program: str, place: str, drained: str | None, *, is_helm: bool) -> str:
    for_helm = (
        "Always give Helm the namespace of its release, which helm list --all-namespaces shows, or it may"
        f" install a second one. If the release has Runtimes outside {drained}"
    )
    advice = for_helm if is_helm else "Make the two agree. If the command must reach several namespaces"
    return (
        f"{program} uses {place}, but drain uses namespace {drained}. Runs on undrained Pods may end."
        f" {advice}, use drain -A with no Runtime and no -n. New Runs then wait in all namespaces."
    )


def _named(kind: str, value: str) -> str:
    """Return a kind with its value, but without one that may contain a credential.

    An address can have a password, and after an unset variable the value can be a word such as `--token=...`.
    """
    has_user = kind == "server" and "@" in value
    return f"{kind} {value}" if _PLAIN_NAME.fullmatch(value) and not has_user else f"another {kind}"
