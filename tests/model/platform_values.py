"""Values that the CRD accepts, and whether the platform reads them. `tests/platform` confirms that."""

TIMEOUT = "spec.timeout"
BACKOFF = "spec.retryPolicy.backoff"
TTL = "spec.ttlSecondsAfterFinished"
IDLE = "spec.mode.function.idleTimeoutSeconds"
REQUEST = "spec.resources.requests['cpu']"
DIVISOR = "spec.env[1].valueFrom.resourceFieldRef.divisor"

_DURATIONS = {
    True: [
        *("0", "-0", "24h", "1h30m0s", "-5s", "+.5s", "1.s", "1\u00b5s", "1\u03bcs", "1s" * 200),
        *("2562047h47m16.854775807s", "-2562047h47m16.854775808s"),
    ],
    False: [
        *("1d", "5", "", "00", ".s", "1H", "1h 30m", "1s\n", "1d" * 200),
        *("9999999h", "999999h" * 3, "2562047h47m16.854775808s"),
    ],
}
_SECONDS = {True: [1, 2**31 - 1], False: [2**31, 9_999_999_999, 3e9]}
_QUANTITIES = {
    True: [
        2,
        "-1",
        "500m",
        "1E",
        "1.5Ei",
        "1.5e+3",
        "1e0",
        "1e2000",
        f"1e{1:030}",
        f"0e{2**63 - 1}",
        f"0e-{2**63}",
    ],
    False: ["1e1.5", "1E0.", "-.5e-.5", f"0e{2**63}", f"0e-{2**63 + 1}", "1e" + "9" * 5000],
}
_VALUES = {
    TIMEOUT: _DURATIONS,
    BACKOFF: _DURATIONS,
    TTL: _SECONDS,
    IDLE: _SECONDS,
    REQUEST: _QUANTITIES,
    DIVISOR: _QUANTITIES,
}
PATHS = list(_VALUES)


def cases(path):
    """Return pairs of a value for this field and whether the platform reads it."""
    return [(value, readable) for readable, values in _VALUES[path].items() for value in values]


def spec_with(path, value):
    """Return the part of a spec that has this value at this path."""
    source = {"resourceFieldRef": {"resource": "limits.cpu", "divisor": value}}
    return {
        TIMEOUT: {"timeout": value},
        BACKOFF: {"retryPolicy": {"backoff": value}},
        TTL: {"ttlSecondsAfterFinished": value},
        IDLE: {"mode": {"function": {"handler": "main.handle", "idleTimeoutSeconds": value}}},
        REQUEST: {"resources": {"requests": {"a": "1", "cpu": value}}},
        DIVISOR: {"env": [{"name": "A", "value": "1e1.5"}, {"name": "B", "valueFrom": source}]},
    }[path]


def run_with(path, value, **metadata):
    """Return the manifest of the Run `r` with this value at this path."""
    return {
        "apiVersion": "kruntimes.io/v1alpha1",
        "kind": "Run",
        "metadata": {"name": "r", **metadata},
        "spec": {"runtime": "py", "mode": {"task": {}}, **spec_with(path, value)},
    }
