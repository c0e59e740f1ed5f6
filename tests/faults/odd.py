"""The plugin Odd, which returns a value of a wrong or incomparable type for each Run with the label `odd`.

It accepts all other Runs, so the oracle expects them to be placed as if the plugin were not there.
"""

from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.testing.plugins import fake_plugin
from tests.faults.record import Record

_KEYS = {"number": 7, "tuple": ("a", 1), "no-order": object()}
"""The usual keys are strings."""


class _Incomparable:
    def __eq__(self, other: object) -> bool:
        raise TypeError("an odd state")

    def __hash__(self) -> int:
        return 0


def odd_plugin(record: Record) -> ActivePlugin:
    def result(oddity, wanted, wrong, right):
        if oddity != wanted:
            return right
        record.count(f"odd result: {oddity}")
        return wrong

    def queue_key(run, last):
        if (oddity := run.labels.get("odd")) in _KEYS:
            return result(oddity, oddity, _KEYS[oddity], None)
        if not isinstance(last, str | None):
            record.count("an odd key is the last")
        return min(run.labels["app"], last or "z")

    def prefilter(labels):
        return result(labels.get("odd"), "state", _Incomparable(), labels.get("odd"))

    def wrong_in(hook, wrong, right):
        return lambda state: result(state, hook, wrong, right) if isinstance(state, str) else right

    return fake_plugin(
        "Odd",
        queue_key=queue_key,
        prefilter=prefilter,
        admit=wrong_in("admit", True, None),
        filter=wrong_in("filter", "no", None),
        score=wrong_in("score", "high", 0),
        reserve=wrong_in("reserve", 1, None),
    )
