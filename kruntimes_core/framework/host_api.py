"""The versions of the host API, and the version that added each hook, argument and feature."""

HOST_APIS = ("1.0", "1.1", "1.2", "1.3", "1.4", "1.5", "1.6")
"""The versions of the host API. Each only adds to the one before."""
NEWER_HOOKS = {"group_key": "1.1", "admit": "1.1", "postfilter": "1.1", "group_cost": "1.2"}
"""The version that added each hook. An older plugin may use these names for functions of its own."""
NEWER_ARGUMENTS = {"watched": "1.1", "durations": "1.2", "last_of_group": "1.2", "dry_run": "1.2"}
NEWER_ARGUMENTS |= {"last_in_order": "1.3", "overtaken": "1.3", "replaceable": "1.5"}
NEWER_USES = dict.fromkeys(
    [(hook, name) for hook in ("prefilter", "admit") for name in ("namespace", "runtime")]
    + [(hook, "watched") for hook in ("queue_key", "group_key", "postfilter")]
    + [("queue_key", "group")],
    "1.2",
) | {("admit", "now"): "1.3", ("reserve", "now"): "1.3"}
"""For a (hook, argument), the version that added it to that hook, if `NEWER_ARGUMENTS` does not tell."""
WATCH_INDEX = "the index of a watch"
DEFAULT_WEIGHT = "default_weight"
NEWER_FEATURES = {WATCH_INDEX: "1.5", DEFAULT_WEIGHT: "1.6"}
"""The version that added each feature that is neither a hook nor an argument, by its name in messages."""
