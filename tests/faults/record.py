"""What all parts of a simulation share: the faults in force, the history, counters and violations."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random

from tests.faults.loop import now
from tests.faults.scenario import Fault, Scenario


@dataclass(frozen=True)
class Violation:
    rule: str
    text: str

    def __str__(self) -> str:
        return f"{self.rule}: {self.text}"


@dataclass
class Result:
    scenario: Scenario
    violations: list[Violation] = field(default_factory=list)
    counters: Counter[str] = field(default_factory=Counter)
    """Faults that struck, by kind; coincidences; and what is counted apart, as `apart: ...`."""
    history: list[str] = field(default_factory=list)
    """Faults, accepted writes and log lines, with their times."""
    recovery_seconds: float = 0.0
    """The longest that anything was overdue after the faults had stopped."""

    @property
    def rules(self) -> set[str]:
        """The rules that were broken."""
        return {violation.rule for violation in self.violations}


@dataclass(frozen=True)
class Window:
    """A fault that lasts."""

    fault: Fault
    until: float
    replica: str | None
    """None for all."""
    subjects: tuple[object, ...] | None
    """The requests, resources or hooks that it concerns; None for all."""
    chance: float


@dataclass
class Refusal:
    """No scheduler can use these resources of a namespace."""

    namespace: str
    plurals: tuple[str, ...]
    until: float
    how: str
    """One of `403`, `500` and `hang`."""


class Record:
    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        self.result = Result(scenario)
        self.plugin_seconds = scenario.plugin_seconds
        self.hung_until = 0.0
        """When the last call of a plugin that hangs will return."""
        self.windows: dict[str, list[Window]] = {}
        self.refusals: list[Refusal] = []
        self.reached: Callable[[str], None] = lambda moment: None
        """Called with each of `MOMENTS`."""
        self._random = self.random("windows")

    def random(self, purpose: str) -> Random:
        """A source for one purpose, so that leaving a fault out changes little else."""
        return Random(f"{self.scenario.seed} {purpose}")

    def strikes(self, kind: str, replica: str, subject: object = None) -> Fault | None:
        """The fault of this kind that strikes now, if one does."""
        for window in self.windows.get(kind, ()):
            concerned = window.subjects is None or subject in window.subjects
            in_force = now() < window.until and window.replica in (None, replica)
            if concerned and in_force and self._random.random() < window.chance:
                self.count(kind)
                return window.fault
        return None

    @property
    def refused(self) -> set[str]:
        """The namespaces that have ever been refused."""
        return {one.namespace for one in self.refusals}

    def refuses(self, namespace: str | None, plural: str) -> str:
        """How a request fails now, as `Refusal.how`; empty if it does not."""
        in_force = (one for one in self.refusals if now() < one.until)
        return next((one.how for one in in_force if one.namespace == namespace and plural in one.plurals), "")

    def count(self, what: str) -> None:
        self.result.counters[what] += 1

    def note(self, text: str) -> None:
        self.result.history.append(f"{now():8.3f} {text}")

    def broken(self, rule: str, text: str) -> None:
        self.note(f"BROKEN {rule}: {text}")
        self.result.violations.append(Violation(rule, f"at {now():.3f} s: {text}"))
