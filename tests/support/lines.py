"""Which tests run: the README's line has the fast ones, and the second line has the heavy and the slow ones.

tox names the kinds in KRUNTIMES_TESTS. Without that variable, pytest runs all tests at their full sizes.
"""

import os

_CHOSEN = os.environ.get("KRUNTIMES_TESTS") or "fast,heavy,slow"
KINDS = set(_CHOSEN.split(","))
if KINDS - {"fast", "heavy", "slow"}:
    raise ValueError(f"KRUNTIMES_TESTS is {_CHOSEN!r}: list some of fast,heavy,slow in it, or leave it out")

WITHOUT_SLOW = "slow" not in KINDS

ORDER_SEED = os.environ.get("KRUNTIMES_TEST_ORDER", "")
"""If it is set, the files and the tests within each file run in an order that is drawn from this seed."""

DEPRECATIONS = ("DeprecationWarning", "PendingDeprecationWarning", "FutureWarning")
"""The warnings that are no errors in the first line, because a new release of a dependency may bring them."""
TOLERATED = "kruntimes/tolerated-warnings"
"""The key in pytest's cache under which the first line leaves its warnings, so that the second can fail."""


def examples(full: int) -> int:
    """Return how many examples a property test draws: `full`, or a quarter without the slow tests."""
    return max(2, full // 4) if WITHOUT_SLOW else full
