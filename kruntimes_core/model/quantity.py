"""Computes exactly with Kubernetes quantities and with ratios for scores, so that rounding decides nothing.

A quantity comes from users, so any string is either refused or read in microseconds: its length is
bounded, and so is an exponent before it is computed. Python's `Decimal` would accept spellings that
Kubernetes refuses (`1_000`, `NaN`, digits of other scripts), and it rounds.
"""

import re
from decimal import Decimal
from fractions import Fraction
from typing import NamedTuple

from kruntimes_core.model.messages import quoted
from kruntimes_core.model.validation import whole

MAX_AMOUNT = 2**63 - 1
"""The largest amount that the API knows (a signed 64-bit integer)."""

_NANOS = 10**9
_MAX_LENGTH = 1_024
_MAX_DIGITS = 1_100  # before the decimal point: more than any spelling without exponent can write
_MAX_BITS = 4_096
_EXACT_FLOATS = 2**53

_DECIMAL = {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
_BINARY = {"Ki": 10, "Mi": 20, "Gi": 30, "Ti": 40, "Pi": 50, "Ei": 60}
_GRAMMAR = re.compile(
    r"(?P<sign>[+-]?)(?=\.?[0-9])(?P<whole>[0-9]*)(?:\.(?P<fraction>[0-9]*))?"
    r"(?:[eE](?P<exponent>[+-]?[0-9]+)|(?P<suffix>[KMGTPE]i|[numkMGTPE]?))"
)


class QuantityError(ValueError):
    """A value that cannot be used as an amount; the message says what to write instead.

    unreadable: True when it is not a quantity at all, or too large to be kept (`1K`, `1e`, `1e999999999`, a
    wrong type); False when it was read and is not allowed in this field (`-1`, `500m`, more than 2^63-1).
    """

    def __init__(self, message: str, *, unreadable: bool) -> None:
        super().__init__(message)
        self.unreadable = unreadable


class _TooLargeError(QuantityError):
    """A well-formed quantity with too many digits to compute."""

    def __init__(self, value: object, *, negative: bool) -> None:
        super().__init__(f"{quoted(value)} is too large: write at most {MAX_AMOUNT}", unreadable=True)
        self.negative = negative


def read_quantity(value: object) -> int | Fraction:
    """Return the exact value of a Kubernetes quantity in any spelling, as an int if it is whole.

    Amounts are counted in units of 10^-9. A finer amount is rounded away from zero, as apimachinery's
    `ParseQuantity` does.

    value: a string, an int that is not a bool, or a float that is whole and below 2^53.
    Raises: `QuantityError` for any other value, and for one that is malformed or too large.
    """
    if isinstance(value, str):
        if len(value) <= 18 and value.isascii() and value.isdigit():
            return int(value)
        return _read_text(value)
    if isinstance(value, int) and not isinstance(value, bool):
        if value.bit_length() > _MAX_BITS:
            raise _TooLargeError(value, negative=value < 0)
        return value
    if isinstance(value, float) and value.is_integer() and abs(value) < _EXACT_FLOATS:
        return int(value)
    raise QuantityError(f"{quoted(value)} is not a quantity: write a string such as '2'", unreadable=True)


def parse_amount(value: object) -> int | Fraction:
    """Convert a whole number, or a quantity such as `8Gi`, `1.2Gi` or `500m`, to an exact number.

    The result is an `int` if it is whole, and otherwise a `Fraction`. Raises `ValueError` unless the value is
    a quantity from 0 to 2^63-1.
    """
    amount = read_quantity(value)
    if amount < 0:
        raise QuantityError(f"{quoted(value)} is negative: request 0 or more", unreadable=False)
    if amount > MAX_AMOUNT:
        raise QuantityError(f"{quoted(value)} is too large: request at most {MAX_AMOUNT}", unreadable=False)
    return amount


def request_amount(value: object) -> int:
    """Convert a number, or a quantity such as `8Gi`, to an int, as the scheduler does for a request.

    Raises `QuantityError`, a `ValueError`, unless the amount is a whole number from 0 to 2^63-1.
    """
    amount = parse_amount(value)
    if not isinstance(amount, int):
        raise QuantityError(f"{quoted(value)} is not a whole number: request whole units", unreadable=False)
    return amount


def capacity_amount(value: object) -> int | Fraction | None:
    """Return the amount that a Pod advertises of one resource, or None unless it is a positive quantity.

    Any amount above 2^63-1 counts as 2^63-1, however large it is (docs/concepts.md).
    """
    try:
        amount = read_quantity(value)
    except _TooLargeError as error:
        return None if error.negative else MAX_AMOUNT
    except QuantityError:
        return None
    return min(amount, MAX_AMOUNT) if amount > 0 else None


def format_amount(amount: int | Fraction) -> str:
    """Write an amount as an exact quantity, with the largest binary suffix from `Mi` on that keeps it whole.

    A capacity that is not whole has decimals, as in `1.5`.
    """
    if amount.denominator != 1:
        return f"{Decimal(amount.numerator) / amount.denominator:f}"
    amount = amount.numerator
    for suffix, bits in reversed(_BINARY.items()):
        if amount and bits >= _BINARY["Mi"] and amount % (1 << bits) == 0:
            return f"{amount >> bits}{suffix}"
    return str(amount)


def format_request(amount: int) -> str:
    """Write a positive amount as Go does, as `4k` for 4000. The platform cannot update a Run otherwise."""
    text = format_amount(amount)
    if not text.endswith("000"):
        return text
    suffix = next(suffix for suffix, power in reversed(_DECIMAL.items()) if amount % 10**power == 0)
    return f"{amount // 10 ** _DECIMAL[suffix]}{suffix}"


def _read_text(text: str) -> int | Fraction:
    """Parse the text of a quantity, or raise `QuantityError` if it is malformed or too large."""
    match = _GRAMMAR.fullmatch(text) if len(text) <= _MAX_LENGTH else None
    if match is None:
        raise QuantityError(
            f"{quoted(text)} is not a Kubernetes quantity: write a number such as '2', 2k, 1Ki or '2e3'",
            unreadable=True,
        )
    sign, whole, fraction, exponent, suffix = match.groups("")
    digits = (whole + fraction).lstrip("0")
    if not digits:
        return 0
    binary = _BINARY.get(suffix)
    if exponent:
        power = int(exponent)
    elif binary:
        power = 0
    else:
        power = _DECIMAL[suffix]
    power -= len(fraction)
    if len(digits) + power > _MAX_DIGITS:
        raise _TooLargeError(text, negative=sign == "-")
    nanos = _nanos(digits, power, binary or 0) * (-1 if sign == "-" else 1)
    return nanos // _NANOS if nanos % _NANOS == 0 else Fraction(nanos, _NANOS)


def _nanos(digits: str, power: int, binary: int) -> int:
    """Return `digits` * 10^power * 2^binary in units of 10^-9. It is rounded up, and so never zero."""
    power += 9
    if len(digits) + power < -_MAX_LENGTH:  # far below one unit: rounded up without being computed
        return 1
    scale: int = 10 ** abs(power)
    number = int(digits) << binary
    return number * scale if power >= 0 else -(-number // scale)


class _RatioParts(NamedTuple):
    rounded: int
    exact: Fraction


class Ratio(_RatioParts):
    """An exact ratio of two integers. Ratios compare and hash by their value, so 1/2 equals 2/4.

    Use it for scores. Two ratios compare much faster than two fractions, because `rounded` tells most of them
    apart.

    rounded: the ratio in units of 2^-64, rounded down.
    exact: the ratio as a `fractions.Fraction`.
    """

    __slots__ = ()

    def __new__(cls, rounded: int, exact: Fraction) -> Ratio:
        """Rebuild a ratio from its parts. Raises `ValueError` if they disagree. Use `of` to make a ratio."""
        if not isinstance(exact, Fraction) or rounded != (exact.numerator << 64) // exact.denominator:
            raise ValueError("a Ratio is made of its numerator and denominator: write Ratio.of(1, 2)")
        return super().__new__(cls, whole("Ratio.rounded", rounded), exact)

    @classmethod
    def of(cls, numerator: int, denominator: int) -> Ratio:
        """Return the ratio `numerator / denominator`. Both must be integers.

        Raises: `TypeError` for other numbers (floats, `Decimal`, `Fraction`, truth values) and `ValueError`
        for a denominator that is not positive.
        """
        if type(numerator) is not int or type(denominator) is not int or denominator < 1:
            numerator = whole("the numerator of a Ratio", numerator)
            denominator = whole("the denominator of a Ratio", denominator, 1)
        return tuple.__new__(cls, ((numerator << 64) // denominator, Fraction(numerator, denominator)))

    def __float__(self) -> float:
        """Return the nearest float, for display."""
        return float(self.exact)

    def __hash__(self) -> int:
        """Hash only the first part, because hashing a fraction takes ten times as long."""
        return hash(self.rounded)
