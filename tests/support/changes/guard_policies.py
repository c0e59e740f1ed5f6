"""Scripted sequences: a new admission policy forbids the image of the running Pods.

The policy then also refuses the write with which the guard retires such a Pod. Each sequence follows one of
the remedies that the guard's refusal and the runbook name.
"""

import asyncio
import shlex
from pathlib import Path

import yaml

from changes.guard_site import BUDGETS, GuardedSite, example_budget
from changes.stage import Steps
from changes.standin import REPLICA_SETS
from realcluster.client import PATCHES, PODS, Object, Resource

_RUNBOOKS = Path(__file__).parents[3] / "docs" / "runbooks.md"
_GROUP = "admissionregistration.k8s.io"
_VIOLATION = "the image first is no longer allowed"
_REFUSED_WRITES = "kruntimes_guard_refused_writes_total"


async def exempt_the_guard(site: GuardedSite) -> None:
    await site.create_runtime(2, long_runs=1, stream=False)
    busy = site.platform.running["long-0"]
    for refusal in await _block_a_rollout(site):
        assert "Exempt the guard's ServiceAccount" in refusal
    await _apply_policy(site, *_exemption())
    await site.until(lambda: len(site.serving("second")) == 2 and site.retired() == [busy], "the rollout")
    await site.end_long_runs_and_settle()


async def force_the_deletions(site: GuardedSite) -> None:
    await site.create_runtime(2, stream=False)
    for refusal in await _block_a_rollout(site):
        words = shlex.split(refusal.rpartition(": kubectl ")[2])
        assert "--force" in words
        code, output = await site.kubectl_despite_outages(*words)
        assert code == 0, output
    await site.settle()


async def exempt_the_guards_eviction(site: GuardedSite) -> None:
    """Here the policy allows the user's eviction, but not the one with which the guard charges the budget."""
    await site.create_runtime(1, long_runs=1, stream=False)
    (pod,), namespace = site.pods(), site.api.namespace
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods/eviction"],
    }
    by_people = '!request.userInfo.username.startsWith("system:serviceaccount:") && request.name != "probe"'
    validation = {"expression": by_people, "message": "only people evict"}
    policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]}
    await _apply(site, "ValidatingAdmissionPolicy", "validatingadmissionpolicies", policy)
    await _bind_policy(site)
    probe = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "probe"}}
    while (
        "only people" not in (await site.api.post_once(PODS.path(namespace, "probe", "eviction"), probe))[1]
    ):
        await asyncio.sleep(0.2)
    async with site.guard.steady():
        before = await site.guard.metric(_REFUSED_WRITES)
        refusal = await site.evict_once(pod)
        assert await site.guard.metric(_REFUSED_WRITES) > before
    assert all(words in refusal for words in ("guard cannot evict", "only people", "Exempt the guard's"))
    assert site.retired() == []
    policy["matchConditions"] = _exemption()
    await _apply(site, "ValidatingAdmissionPolicy", "validatingadmissionpolicies", policy)
    while "is retired" not in await site.evict_once(pod):
        await asyncio.sleep(0.5)


def _exemption() -> list[Object]:
    blocks = _RUNBOOKS.read_text().partition("## GuardWritesRefused")[2].split("```yaml")
    return list(yaml.safe_load(blocks[1].partition("```")[0]))


async def _bind_policy(site: GuardedSite) -> None:
    namespace = site.api.namespace
    here = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}}}
    binding = {"policyName": namespace, "validationActions": ["Deny"], "matchResources": here}
    await _apply(site, "ValidatingAdmissionPolicyBinding", "validatingadmissionpolicybindings", binding)


async def _block_a_rollout(site: GuardedSite) -> list[str]:
    """Forbid the image, and begin the rollout that would replace it. Return the refusal for each old Pod."""
    old = site.pods()
    await site.set_budget(example_budget())
    await site.until_budget_allows(1)
    await _forbid_the_first_image(site)
    async with site.guard.steady():
        before = await site.guard.metric(_REFUSED_WRITES)
        refusals = [await site.evict_once(pod) for pod in old]
        assert await site.guard.metric(_REFUSED_WRITES) >= before + len(old)
    assert all(_VIOLATION in refusal and "grant" not in refusal for refusal in refusals)
    budget = (await site.api.get(BUDGETS, "py"))["status"]
    assert (budget["disruptionsAllowed"], budget.get("disruptedPods")) == (1, None)
    # A ReplicaSet keeps the message of its first failure, so that must not be an outage of the guard.
    async with site.guard.steady():
        await site.change(image="second")
        while _VIOLATION not in str([one["status"] for one in (await site.api.get(REPLICA_SETS))["items"]]):
            await asyncio.sleep(0.5)
    assert site.serving("first") == old
    return refusals


async def _forbid_the_first_image(site: GuardedSite) -> None:
    namespace = site.api.namespace
    await _apply_policy(site)
    await _bind_policy(site)
    probe = {"metadata": {"name": "probe"}, "spec": {"containers": [{"name": "runtime", "image": "first"}]}}
    while _VIOLATION not in (await site.api.post_once(f"{PODS.path(namespace)}?dryRun=All", probe))[1]:
        await asyncio.sleep(0.2)


async def _apply_policy(site: GuardedSite, *match_conditions: Object) -> None:
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE", "UPDATE"],
        "resources": ["pods"],
    }
    validation = {"expression": 'object.spec.containers.all(c, c.image != "first")', "message": _VIOLATION}
    spec = {
        "matchConstraints": {"resourceRules": [rule]},
        "matchConditions": match_conditions,
        "validations": [validation],
    }
    await _apply(site, "ValidatingAdmissionPolicy", "validatingadmissionpolicies", spec)


async def _apply(site: GuardedSite, kind: str, plural: str, spec: Object) -> None:
    """Create or update an object of the cluster that is named after the site's namespace."""
    name = site.api.namespace
    obj = {"apiVersion": f"{_GROUP}/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
    path = Resource(_GROUP, "v1", plural).path(None, name)
    await site.api.send("PATCH", f"{path}?fieldManager=test", obj, PATCHES["apply"])


SEQUENCES: dict[str, Steps] = {
    "a drain that a policy blocks goes on when the guard is exempted": exempt_the_guards_eviction,
    "a rollout that a policy blocks ends when the guard is exempted": exempt_the_guard,
    "a rollout that a policy blocks ends with forced deletions": force_the_deletions,
}
