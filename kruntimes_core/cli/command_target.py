"""Refuses a command of `drain` that gets around its pin, and so may end Runs on undrained Pods.

No refusal may lead a user to change Helm's namespace unawares, because `helm upgrade --install` would then
install a second release.
"""

import os
import re
from collections.abc import Callable, Collection, Mapping, Sequence

from kruntimes_core.cli.command_pin import Pin
from kruntimes_core.cli.kubectl_call import KubectlCall
from kruntimes_core.cluster.scaling.state import Runtime
from kruntimes_core.model.messages import InputError

_PLAIN_NAME = re.compile(r"[\w/.~][\w/.~:@-]*")
_RELEASE_NAMESPACE = "the namespace of its release, which helm list --all-namespaces shows"
_DRAIN_ALL = "use drain -A with no Runtime and no -n"


def check_target(
    words: Sequence[str], pin: Pin, drained: Collection[str], all_runtimes: Callable[[], Collection[Runtime]]
) -> None:
    """Raise `InputError` if a command names another cluster or namespace than the pin.

    drained: the names of the Runtimes that are drained as a whole.
    all_runtimes: lists the Runtimes of all namespaces.
    """
    program = os.path.basename(words[0])
    if program not in ("kubectl", "helm"):
        # Its arguments are unknown, but it may run Helm, whose variables count for more than the pin.
        _check_cluster("Helm, by its variables,", KubectlCall(["helm"], pin.environment).options, pin)
        return
    call = KubectlCall(words, pin.environment)
    _check_cluster(program, call.options, pin)
    namespace = call.options.get("namespace")
    if call.is_helm and namespace is None and pin.moves_helm:
        raise InputError(
            f"drain selects another context or namespace than your current one: give helm -n with"
            f" {_RELEASE_NAMESPACE}"
        )
    if pin.namespace is None:
        return
    if "kubeconfig" in call.options and namespace is None:
        wanted = _RELEASE_NAMESPACE if call.is_helm else pin.namespace
        raise InputError(
            f"with --kubeconfig, {program} ignores the namespace of drain: give it -n with {wanted}"
        )
    if not call.is_helm:
        _check_kubectl_namespace(call, pin.namespace)
    elif namespace not in (None, pin.namespace):
        # The name of the release is one of the words, wherever the options stand.
        releases = {(namespace, word) for word in words[1:]}
        installed = {runtime.key for runtime in all_runtimes() if runtime.release in releases}
        if not installed or not installed <= {(pin.namespace, name) for name in drained}:
            raise InputError(
                f"helm uses {_named('namespace', str(namespace))}, but drain uses namespace {pin.namespace},"
                " and Runs on undrained Pods could end: name all Runtimes of the release, or"
                f" {_DRAIN_ALL}. Always give Helm {_RELEASE_NAMESPACE}"
            )


def _check_cluster(program: str, options: Mapping[str, str], pin: Pin) -> None:
    if other := _other_cluster(options, pin):
        ours = pin.connection.context.origin if pin.connection.context else "the cluster of its Pod"
        raise InputError(
            f"{program} uses {other}, but drain uses {ours}, and Runs on undrained Pods could end:"
            " select the cluster only with the options of drain"
        )


def _other_cluster(options: Mapping[str, str], pin: Pin) -> str | None:
    """Describe what the options put in place of the drained cluster, or return None."""
    ours = pin.connection.context
    if "server" in options and options["server"].rstrip("/") != pin.connection.server:
        return _named("server", options["server"])
    if "cluster" in options and options["cluster"] != (ours and ours.fields.get("cluster")):
        return _named("cluster", options["cluster"])
    if "kubeconfig" in options:
        context = pin.readable_context(options["kubeconfig"], options.get("context"))
        if context is None:
            given = [_named(name, options[name]) for name in ("context", "kubeconfig") if name in options]
            return f"{' of '.join(given)}, which is missing or unusable"
        return None if pin.is_ours(context) else context.origin
    if "context" in options and options["context"] != (ours and ours.name):
        return _named("context", options["context"])
    return None


def _check_kubectl_namespace(call: KubectlCall, drained: str) -> None:
    if other := _other_namespace(call, drained):
        raise InputError(
            f"kubectl uses {other}, but drain uses namespace {drained}, and Runs on undrained Pods could end:"
            f" make the two agree, or {_DRAIN_ALL}"
        )


def _other_namespace(call: KubectlCall, drained: str) -> str | None:
    """Describe the first namespace that the call reaches and that is not drained, or return None."""
    if call.has_switch("all-namespaces"):
        return "all namespaces"
    if call.options.get("namespace", drained) != drained:
        return _named("namespace", call.options["namespace"])
    for named, file in call.manifest_namespaces():
        if named != drained:
            return f"{_named('namespace', named)} in the manifest {file}"
    return None


def _named(kind: str, value: str) -> str:
    """Return a kind with its value, but without one that may contain a credential.

    An address can have a password, and after an unset variable the value can be a word such as `--token=...`.
    """
    has_user = kind == "server" and "@" in value
    return f"{kind} {value}" if _PLAIN_NAME.fullmatch(value) and not has_user else f"another {kind}"
