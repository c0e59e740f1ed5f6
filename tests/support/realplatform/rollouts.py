"""Changes of the Runtime `py` that replace all its Pods."""

import json

from realplatform.runtimes import CONTAINER


def change(number):
    """A patch that starts a rollout: a new image, another capacity, or a new template and size."""
    if number % 3 == 0:
        # Our kubelet starts the same program for every tag.
        container = CONTAINER | {"image": f"kruntimes-bash-runtime:v{number}"}
        return {"template": {"spec": {"containers": [container]}}}
    if number % 3 == 1:
        return {"capacity": {"resources": {"runs": 4 + number}}}
    template = {"spec": {"terminationGracePeriodSeconds": 31 + number}}
    return {"template": template, "replicas": 5 if number % 2 else 3}


def dns_policy(value):
    """A patch for a field in which the Runtime's CRD accepts a typo, but a Deployment does not."""
    return {"template": {"spec": {"dnsPolicy": value}}}


def patch_command(runtime, spec):
    patch = json.dumps({"spec": spec})
    return ["kubectl", "patch", "runtime", "py", "-n", runtime.namespace, "--type=merge", "--patch", patch]
