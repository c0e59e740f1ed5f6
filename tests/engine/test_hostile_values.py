"""A plugin's value may fail when the scheduler compares, hashes or prints it. The scheduler goes on."""

from collections.abc import Callable, Iterator, Sequence
from datetime import datetime, timedelta, timezone, tzinfo
from enum import Enum
from typing import Any

import pytest

from harness import SteppedScheduler
from kruntimes_core import InvalidRun, Reject
from kruntimes_core.engine.decisions import candidates_document
from kruntimes_core.engine.runners import Runners
from kruntimes_core.framework.configuration import Profiles
from kruntimes_core.framework.profile import ActivePlugin, PluginError, Profile
from kruntimes_core.framework.runtime.plugin_calls import describe
from kruntimes_core.testing.builders import NOW, matching
from kruntimes_core.testing.plugins import fake_plugin, profiles_of


class Rude(BaseException):
    """An error that `except Exception` does not catch."""


class Raising:
    """Raises when it is compared, hashed, tested or printed."""

    def __eq__(self, other: object) -> bool:
        raise Rude("no comparison")

    def __hash__(self) -> int:
        raise Rude("no hash")

    def __bool__(self) -> bool:
        raise Rude("no truth")

    def __repr__(self) -> str:
        raise Rude("no text")


class Nowhere(tzinfo):
    """A zone that knows no offset: a time in it is as good as naive."""

    def utcoffset(self, _: datetime | None) -> timedelta | None:
        return None

    def dst(self, _: datetime | None) -> timedelta | None:
        return None

    def tzname(self, _: datetime | None) -> str | None:
        return None


class Silent(InvalidRun):
    """An `InvalidRun` without a reason or a message."""

    def __init__(self) -> None:
        Exception.__init__(self)


class UnprintableError(Exception):
    """Raises again when it is to be shown."""

    def __str__(self) -> str:
        raise Rude("no text")


class Nameless(type):
    """A type whose name cannot be read in the usual way."""

    @property
    def __name__(cls) -> str:  # type: ignore[override]
        raise ValueError("no name")


class NamelessError(Exception, metaclass=Nameless):
    """An error of such a type."""


def failing(error: BaseException) -> Callable[..., Any]:
    def hook() -> Any:
        raise error

    return hook


def no(**parts: Any) -> Callable[..., Any]:
    return lambda pod: Reject("No", **parts)


BROKEN: list[Any] = [
    pytest.param({"filter": no(detail=Raising())}, "detail", id="detail is no text"),
    pytest.param({"filter": no(pinned_elsewhere=[])}, "pinned_elsewhere", id="pinned_elsewhere is no bool"),
    pytest.param({"filter": no(retry_at=datetime(2030, 1, 1, tzinfo=Nowhere()))}, "aware", id="no offset"),
    pytest.param({"filter": lambda pod: Reject(Raising())}, "reason", id="reason is no text"),  # type: ignore[arg-type]
    pytest.param({"filter": lambda pod: Raising()}, "cannot be shown", id="cannot be shown"),
    pytest.param(
        {"filter": failing(UnprintableError())}, "UnprintableError", id="error that cannot be shown"
    ),
    pytest.param({"prefilter": failing(Silent())}, "reason", id="InvalidRun without parts"),
]


@pytest.mark.parametrize(("hooks", "said"), BROKEN)
def test_a_value_that_breaks_the_hook_contract_is_a_plugin_error(hooks: dict[str, Any], said: str) -> None:
    scheduler = SteppedScheduler(profiles_of(fake_plugin("Odd", reasons=["No"], **hooks)))
    scheduler.pod("py-0")
    scheduler.run("r1")
    scheduler.settle()
    scheduler.ready("py-0", False)
    scheduler.advance(5)
    error = scheduler.engine.journal.latest[-1].error
    assert isinstance(error, PluginError)
    assert error.plugin == "Odd"
    assert said in error.problem


class Equal:
    """A state whose comparison fails, or cannot be read."""

    def __init__(self, answer: Callable[[], object]) -> None:
        self.answer = answer

    def __eq__(self, other: object) -> Any:
        return self.answer()

    def __hash__(self) -> int:
        return 1


@pytest.mark.parametrize(
    "answer", [failing(ValueError("no")), failing(Rude()), Raising], ids=["raises", "rude", "no truth"]
)
def test_runs_whose_states_cannot_be_compared_are_still_placed(answer: Callable[[], object]) -> None:
    closed = fake_plugin(
        "Odd",
        reasons=["No"],
        prefilter=lambda run: Equal(answer),
        filter=lambda pod, state: Reject("No") if pod.labels.get("closed") else None,
    )
    scheduler = SteppedScheduler(profiles_of(closed))
    scheduler.pod("py-0", runs=2, labels={"closed": "yes"})
    scheduler.run("r1")
    scheduler.run("r2")
    scheduler.settle()
    scheduler.pod("py-1", runs=2)
    scheduler.settle()
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == ("py-1", "py-1")


def test_the_hash_of_a_state_is_taken_once() -> None:
    hashes: Iterator[int] = iter([1, 1])

    class Fickle:
        def __eq__(self, other: object) -> bool:
            return isinstance(other, Fickle)

        def __hash__(self) -> int:
            return next(hashes)

    scheduler = SteppedScheduler(
        profiles_of(fake_plugin("Odd", prefilter=lambda run: Fickle(), filter=lambda pod, state: None))
    )
    scheduler.pod("py-0", runs=2)
    scheduler.run("r1")
    scheduler.run("r2")
    scheduler.settle()
    assert (scheduler.pod_of("r1"), scheduler.pod_of("r2")) == ("py-0", "py-0")


class Word(str, Enum):  # noqa: UP042 - its `str()` is not its message, unlike a StrEnum's
    """A string enum, which many plugin authors use for their reasons."""

    NO = "No"


def test_an_enum_reason_is_converted_to_a_plain_string() -> None:
    later = (NOW + timedelta(minutes=1)).astimezone(timezone(timedelta(hours=5)))
    scheduler = SteppedScheduler(
        profiles_of(fake_plugin("Odd", reasons=["No"], filter=lambda pod: Reject(Word.NO, retry_at=later)))
    )
    scheduler.pod("py-0")
    scheduler.run("r1")
    scheduler.settle()
    decision = scheduler.engine.journal.latest[-1]
    assert decision.reason == "No"
    assert type(decision.reason) is str
    assert [type(reason) for _, reason in scheduler.engine.counters.filter_rejections] == [str]


def same(scores: Sequence[Any]) -> list[int]:
    return [50] * len(scores)


class Opaque:
    """A raw score that has no order."""


def hashing(error: BaseException) -> type:
    return type("Hashing", (), {"__hash__": lambda self: failing(error)(), "__lt__": lambda a, b: False})


@pytest.mark.parametrize("raw", [Opaque, hashing(ValueError("no hash"))])
def test_scores_that_cannot_be_compared_are_the_error_of_their_own_plugin(raw: type) -> None:
    innocent = fake_plugin("Innocent", normalize_keeps_best=True, score=lambda pod: 1, normalize=same)
    guilty = fake_plugin("Guilty", normalize_keeps_best=True, score=lambda pod: raw(), normalize=same)
    scheduler = SteppedScheduler(profiles_of(innocent, guilty))
    scheduler.pod("py-0")
    scheduler.pod("py-1")
    scheduler.run("r1")
    scheduler.settle()
    assert scheduler.engine.counters.plugin_errors == {("Guilty", "score"): 1}


class Longer(list[int]):
    """Says that it is shorter than it is."""

    def __len__(self) -> int:
        return 1


def test_a_sequence_that_lies_about_its_length_is_an_error_of_normalize() -> None:
    lying = fake_plugin("Odd", score=lambda pod: 1, normalize=lambda scores: Longer([1, 2, 3]))
    scheduler = SteppedScheduler(profiles_of(lying))
    scheduler.pod("py-0")
    scheduler.run("r1")
    scheduler.settle()
    assert scheduler.engine.counters.plugin_errors == {("Odd", "normalize"): 1}


KEYS = {"r1": (1, "a"), "r2": (2, 3), "r3": (1, 5)}


def test_keys_that_cannot_be_ordered_against_all_others_stop_nothing() -> None:
    """The third key can be ordered against the one before it, and not against the greatest placed."""
    scheduler = SteppedScheduler(profiles_of(fake_plugin("Odd", queue_key=lambda run: KEYS[run.name])))
    for name in KEYS:
        scheduler.pod(f"py-{name}")
        scheduler.run(name)
    scheduler.settle()
    assert all(scheduler.pod_of(name) for name in KEYS)


@pytest.mark.parametrize(
    "raw", [Raising, lambda: 10**6000], ids=["no text", "more digits than Python writes"]
)
def test_an_unprintable_raw_score_is_shown_by_its_type(raw: Callable[[], Any]) -> None:
    class Mute(int):
        def __str__(self) -> str:
            return str(raw())

    scheduler = SteppedScheduler(profiles_of(fake_plugin("Odd", score=lambda pod: Mute(1), normalize=same)))
    scheduler.pod("py-0")
    scheduler.run("r1")
    scheduler.settle()
    [candidate] = candidates_document(scheduler.engine.journal.latest[-1], Runners().explainer)
    assert candidate["scores"]["Odd"]["raw"] == "a Mute that cannot be shown"


def test_a_state_may_contain_the_targets_and_ask_them_in_the_filter() -> None:
    taken = fake_plugin(
        "Lazy",
        reasons=["Taken"],
        prefilter=lambda targets: [targets],
        filter=lambda pod, state: Reject("Taken") if state[0].any(matching(app="db")) else None,
    )
    elsewhere = Profile(name="go", plugins=(fake_plugin(),), runtimes=frozenset({"go"}))
    scheduler = SteppedScheduler(Profiles((Profile(plugins=(taken,)), elsewhere)))
    scheduler.pod("py-0")
    scheduler.pod("go-0", runtime="go")
    scheduler.run("db", runtime="go", labels={"app": "db"}, pod="go-0")
    scheduler.run("r1")
    scheduler.settle()
    assert scheduler.pod_of("r1") is None
    scheduler.end("db")
    scheduler.settle()
    assert scheduler.pod_of("r1") == "py-0"


def test_a_run_gets_a_message_although_a_reload_removed_the_reason_that_reserve_returned() -> None:
    def full(reason: str) -> ActivePlugin:
        return fake_plugin("Odd", reasons=[reason], reserve=lambda pod: Reject(reason))

    scheduler = SteppedScheduler(profiles_of(full("Before")))
    scheduler.pod("py-0")
    scheduler.run("r1")
    scheduler.observe()
    scheduler.finish(scheduler.take())
    reserve = scheduler.take()
    scheduler.engine.reload(profiles_of(full("After")), scheduler.now)
    scheduler.finish(reserve)
    scheduler.settle()
    assert scheduler.status("r1")["message"].startswith("waiting for ")


def test_retry_at_counts_in_whatever_zone_it_is_given() -> None:
    opens = NOW + timedelta(seconds=20)
    asleep = fake_plugin(
        "Nap",
        reasons=["Naps"],
        filter=lambda pod, snapshot: (
            Reject("Naps", retry_at=opens.astimezone(timezone(timedelta(hours=-9))))
            if snapshot.now < opens
            else None
        ),
    )
    scheduler = SteppedScheduler(profiles_of(asleep))
    scheduler.pod("py-0")
    scheduler.run("r1")
    scheduler.advance(19)
    assert scheduler.pod_of("r1") is None
    scheduler.advance(2)
    assert scheduler.pod_of("r1") == "py-0"


def test_an_error_is_described_although_reading_its_type_name_raises() -> None:
    assert describe(NamelessError("odd")) == "NamelessError: odd"
