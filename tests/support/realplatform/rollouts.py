"""Changes of the Runtime `py` that replace all its Pods."""

import json


def change(number):
    """A patch that starts a rollout: a new template, another capacity, or a new template and size."""
    if number % 3 == 1:
        return {"capacity": {"resources": {"runs": 4 + number}}}
    template = {"template": {"spec": {"terminationGracePeriodSeconds": 31 + number}}}
    if number % 3 == 2:
        return {**template, "replicas": 5 if number % 2 else 3}
    return template


def patch_command(runtime, spec):
    patch = json.dumps({"spec": spec})
    return ["kubectl", "patch", "runtime", "py", "-n", runtime.namespace, "--type=merge", "--patch", patch]
