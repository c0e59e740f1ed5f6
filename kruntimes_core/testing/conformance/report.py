"""The checks of conformance, and the report of what they found in one plugin."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any

from kruntimes_core.model.messages import counted


class Check(StrEnum):
    """The checks, in the order of a report."""

    LOAD = "load"
    IMPORT = "import"
    OBJECTS = "objects"
    ANSWERS = "answers"
    SCORES = "scores"
    PURITY = "purity"
    GLOBALS = "globals"
    MUTATION = "mutation"
    DETERMINISM = "determinism"
    UNRESERVE = "unreserve"
    THREADS = "threads"
    SPEED = "speed"
    REUSE = "reuse"
    TEMPLATE = "template"


class CheckStatus(StrEnum):
    """The result of a check. A failure breaks the contract; a warning is legal, but probably not intended."""

    OK = "ok"
    WARNING = "warning"
    FAILED = "failed"
    SKIPPED = "skipped"


@dataclass(frozen=True, slots=True)
class Finding:
    """One mistake. place: `FILE:LINE`, or empty. example: the objects that showed it, or empty."""

    check: Check
    status: CheckStatus
    place: str
    problem: str
    advice: str
    example: str

    @property
    def lines(self) -> list[str]:
        """For people; the first line has the form in which editors recognise a place."""
        heading = ": ".join(filter(None, (self.place, f"{self.status} ({self.check})", self.problem)))
        below = (("with", self.example), ("help", self.advice))
        return [heading, *(f"  {word}: {text}" for word, text in below if text)]


@dataclass(slots=True)
class ConformanceReport:
    """What the checks found in one plugin. origin: its distribution and version, or its file."""

    plugin: str
    origin: str
    _findings: dict[tuple[Check, CheckStatus, str], Finding] = field(default_factory=dict)
    _outcomes: dict[Check, tuple[CheckStatus, str]] = field(default_factory=dict)

    def fail(self, check: Check, place: str, problem: str, advice: str = "", example: str = "") -> None:
        """Add a failure."""
        self.add(Finding(check, CheckStatus.FAILED, place, problem, advice, example))

    def warn(self, check: Check, place: str, problem: str, advice: str = "", example: str = "") -> None:
        """Add a warning."""
        self.add(Finding(check, CheckStatus.WARNING, place, problem, advice, example))

    def add(self, finding: Finding) -> None:
        """Add a finding, unless its check has one at that place: the first example is the simplest."""
        self._findings.setdefault((finding.check, finding.status, finding.place), finding)

    def done(self, check: Check, detail: str) -> None:
        """Note that a check ran to its end. detail: what holds if it found nothing."""
        self._outcomes[check] = (CheckStatus.OK, detail)

    def skip(self, check: Check, why: str) -> None:
        """Note that a check does not apply."""
        self._outcomes[check] = (CheckStatus.SKIPPED, why)

    def findings(self, *checks: Check) -> list[Finding]:
        """What these checks found; without any, what all found."""
        found = list(self._findings.values())  # in the check of threads, another thread may add one meanwhile
        return [one for check in checks or Check for one in found if one.check is check]

    def outcome(self, check: Check) -> tuple[CheckStatus, str]:
        """The status of a check, with a few words."""
        if found := self.findings(check):
            status = CheckStatus.WARNING if self.passes(check) else CheckStatus.FAILED
            return status, counted(len(found), "finding")
        return self._outcomes.get(check, (CheckStatus.SKIPPED, "correct the other findings first"))

    def passes(self, *checks: Check, strict: bool = False) -> bool:
        """Whether none of these checks (default: all) failed. strict: a warning fails too."""
        return not any(strict or one.status is CheckStatus.FAILED for one in self.findings(*checks))

    def document(self, *, strict: bool = False) -> dict[str, Any]:
        """The report for other programs."""
        outcomes = {check: self.outcome(check) for check in Check}
        return {
            "name": self.plugin,
            "origin": self.origin,
            "passed": self.passes(strict=strict),
            "checks": [{"check": key, "status": one[0], "detail": one[1]} for key, one in outcomes.items()],
            "findings": [{key: text or None for key, text in asdict(one).items()} for one in self.findings()],
        }
