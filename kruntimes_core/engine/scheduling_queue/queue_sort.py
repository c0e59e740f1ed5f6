"""The order in which Runs leave the queue: by arrival, or by a plugin's `queue_key`."""

from __future__ import annotations

from typing import Any

from kruntimes_core.engine.runs import Order, RunEntry
from kruntimes_core.framework.profile import ActivePlugin
from kruntimes_core.framework.runtime.plugin_calls import can_be_ordered, describe, safe_repr


def by_arrival(arrival: int) -> Order:
    """Return the sort key of a Run without a queue key. Such Runs go by arrival, ahead of all with a key."""
    return (0, arrival)


def by_key(key: Any, arrival: int) -> Order:
    """Return the sort key of a Run with a plugin's queue key. Runs with equal keys go by arrival."""
    return (1, _PluginKey(key), arrival)


def turn_of(entry: RunEntry) -> Order:
    """Return the sort key for a Run's next try, which is normally the Run's own `order`.

    If a plugin timed out in the Run's last try, the key puts the Run behind all others instead. Otherwise a
    few such Runs would take turns for ever, because the backoff of one ends during the call for another, and
    no later Run of their profile would be tried.
    """
    error = entry.decision.error if entry.decision is not None else None
    return (2, entry.order) if error is not None and error.overtime else entry.order


def key_of(order: Order) -> Any:
    """Return the plugin's queue key that a sort key contains, or None if it contains none."""
    return order[1].key if order and order[0] == 1 else None


def greatest(last: Any, key: Any) -> Any:
    """Return the greater of two queue keys of one plugin. None counts as smaller than any key.

    If the keys are equal or cannot be compared, return `last`.
    """
    if key is None or (last is not None and not _PluginKey(last) < _PluginKey(key)):
        return last
    return key


def check_key(plugin: ActivePlugin, key: Any, *samples: Any) -> None:
    """Raise `PluginError` if `key` is not orderable, or cannot be compared with each of `samples`.

    samples: other keys from the same plugin. Those that are None are skipped.
    """
    try:
        ordered = can_be_ordered(key)
        for sample in samples:
            if sample is not None:
                # Test by equality: numeric libraries have their own boolean types.
                ordered = ordered and all(less in (True, False) for less in (key < sample, sample < key))
    except Exception as error:  # noqa: BLE001 - the comparison is the plugin author's
        raise plugin.error("queue_key", f"gave {safe_repr(key)}: {describe(error)}") from None
    if not ordered:
        raise plugin.error("queue_key", f"gave {safe_repr(key)}, which cannot be ordered")


class _PluginKey:
    """Wraps a plugin's queue key, so that two keys count as equal if comparing them raises an error."""

    __slots__ = ("key",)

    def __init__(self, key: Any) -> None:
        self.key = key

    def __lt__(self, other: _PluginKey) -> bool:
        try:
            return bool(self.key < other.key)
        except KeyboardInterrupt:
            raise
        except BaseException:  # noqa: BLE001 - checked when it came in; the queue must not break
            return False

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _PluginKey) and not self < other and not other < self

    __hash__ = None  # type: ignore[assignment]
