"""Structured log lines, as text or JSON, with everything escaped that came from outside.

It does not use the process-wide loggers of `logging`, so two schedulers in one process do not mix.
"""

import asyncio
import json
import logging
import math
import re
from collections import defaultdict
from enum import IntEnum, StrEnum
from threading import Lock
from typing import Any, TextIO

from kruntimes_core.cluster.clock import Clock
from kruntimes_core.cluster.observability.log_writer import BackgroundWriter, StreamWriter
from kruntimes_core.engine.clock import ticks
from kruntimes_core.engine.decisions import Decision
from kruntimes_core.engine.runs import Stage
from kruntimes_core.engine.scheduling_queue import OverloadCause
from kruntimes_core.framework.profile import PluginError
from kruntimes_core.model.run import Run

_PAUSE = ticks(60.0)
PLUGIN_LINES = 600
"""The limit per minute, for all plugins together."""
_PLAIN = re.compile(r"[A-Za-z0-9_.:/@+-]+", re.ASCII)


class Level(IntEnum):
    """How much is logged: everything up to the chosen level."""

    ERROR = -2
    """Only for plugins. The scheduler logs its own failures as warnings, because it retries."""
    WARNING = -1
    INFO = 0
    DEBUG = 1
    """One line for each decision."""
    TRACE = 2
    """One line for each request."""


class Format(StrEnum):
    """How a line looks."""

    TEXT = "text"
    JSON = "json"


class Log:
    """Writes one line for each thing that happened."""

    def __init__(
        self,
        out: BackgroundWriter | TextIO,
        clock: Clock,
        level: int = Level.INFO,
        form: Format = Format.TEXT,
    ) -> None:
        """Set the level and the format.

        out: where the lines go. A plain stream is written synchronously.
        """
        self._out = out if isinstance(out, BackgroundWriter) else StreamWriter(out)
        self._lost = 0
        """How many lost lines the log has already reported."""
        self._clock = clock
        self._level = level
        self._form = form

    def speaks(self, level: Level) -> bool:
        """Return whether lines of this level are written. Check this before collecting costly fields."""
        return level <= self._level

    def warning(self, message: str, **fields: object) -> None:
        """Log that something does not work as it should."""
        self.write(Level.WARNING, message, **fields)

    def info(self, message: str, **fields: object) -> None:
        """Log something that an operator wants to know."""
        self.write(Level.INFO, message, **fields)

    def debug(self, message: str, **fields: object) -> None:
        """Log a detail, such as a decision."""
        self.write(Level.DEBUG, message, **fields)

    def trace(self, message: str, **fields: object) -> None:
        """Log a very frequent detail, such as a request."""
        self.write(Level.TRACE, message, **fields)

    @property
    def lost(self) -> int:
        """The number of lines that could not be written so far."""
        return self._out.lost

    def write(self, level: Level, message: str, **fields: object) -> None:
        """Write a line if its level is enabled. If lines were lost, a warning about them comes first."""
        if not self.speaks(level):
            return
        line = self._line(level, message, fields)
        lost = self._out.lost
        if lost > self._lost:
            line = self._line(Level.WARNING, "lines of this log were lost", {"lines": lost}) + line
        if self._out.write(line):
            self._lost = lost

    def _line(self, level: Level, message: str, fields: dict[str, object]) -> str:
        moment = self._clock.now().wall.isoformat(timespec="milliseconds").replace("+00:00", "Z")
        if self._form is Format.JSON:
            head = {"time": moment, "level": level.name.lower(), "message": _without_surrogates(message)}
            return f"{json.dumps({**head, **_texts(fields)})}\n"
        pairs = "".join(f" {name}={_quoted(value)}" for name, value in _texts(fields).items())
        return f"{moment} {level.name:<7} {_escaped(message)}{pairs}\n"


class RareWarning:
    """A rate-limited warning: at most one line a minute, with the count since the last line."""

    def __init__(self, log: Log, clock: Clock) -> None:
        self.count = 0
        """How often it happened so far."""
        self._log = log
        self._clock = clock
        self._reported_count = 0
        self._quiet_until = 0

    def __call__(self, message: str, **fields: object) -> None:
        """Count an occurrence, and log it if a line is due."""
        self.count += 1
        now = self._clock.now().ticks
        if now < self._quiet_until:
            return
        self._quiet_until = now + _PAUSE
        suppressed = self.count - self._reported_count - 1
        self._reported_count = self.count
        self._log.warning(message, **fields, unsaid=suppressed or None)


def log_loop_problems(loop: asyncio.AbstractEventLoop, log: Log, clock: Clock) -> None:
    """Log the event loop's errors at most once a minute: without descriptors, every accept fails."""
    warn = RareWarning(log, clock)

    def handle(_: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        warn(
            "unhandled error in the event loop",
            error=f"{type(error).__name__}: {error}" if error is not None else None,
            doing=context.get("message"),
        )

    loop.set_exception_handler(handle)


def log_stuck_run(log: Log, run: Run, stage: Stage) -> None:
    """Warn of a Run that the engine recovers."""
    log.warning("a run was stuck and is read again", run=f"{run.namespace}/{run.name}", stage=stage.value)


def log_overload(warn: RareWarning, cause: OverloadCause) -> None:
    """Warn that retries keep a profile busy, with the Runtime and the plugin that cause most of them.

    If a filter keeps the Runs from sharing a class, its plugin is named, whichever one rejects them.
    """
    plugin = cause.plugin
    reason = None
    if cause.split_by is not None:
        plugin = cause.split_by.plugin
        reason = f"its filter reads run.{cause.split_by.field}, so each waiting run is tried by itself"
    warn(
        "retries that find no pod are delaying other runs",
        runtime=f"{cause.namespace}/{cause.runtime}",
        plugin=plugin,
        reason=reason,
    )


def log_decision(log: Log, decision: Decision) -> None:
    """Log one line for a decision. This is a listener of the engine's journal."""
    log.debug(
        "decided",
        run=f"{decision.run.namespace}/{decision.run.name}",
        outcome=decision.outcome,
        reason=decision.reason,
        pod=decision.pod.name if decision.pod is not None else None,
        text=decision.message or None,
        error=decision.error,
        at=decision.error.place or None if decision.error is not None else None,
    )


class PluginErrorLog:
    """Logs plugin errors at the default level, at most once a minute for each plugin and hook."""

    def __init__(self, log: Log, clock: Clock) -> None:
        # This cannot grow without limit, because its keys come from the configured plugins.
        self._warnings = defaultdict[tuple[str, str], RareWarning](lambda: RareWarning(log, clock))

    def decided(self, decision: Decision) -> None:
        """Log the plugin error of a decision, if it has one. This is a listener of the engine's journal."""
        if decision.error is not None:
            self.failed(decision.error, f"{decision.run.namespace}/{decision.run.name}")

    def failed(self, error: PluginError, run: str | None = None) -> None:
        """Log a plugin's error.

        run: the namespace and name of the Run that waits because of it, if any.
        """
        warn = self._warnings[error.plugin, error.hook]
        warn(str(error), at=error.place or None, run=run, traceback=error.traceback or None)


class PluginLines:
    """Logs what plugins print and log, up to `PLUGIN_LINES` a minute, and reports how many it dropped."""

    def __init__(self, log: Log, clock: Clock) -> None:
        self._log = log
        self._clock = clock
        # Plugins have threads of their own.
        self._lock = Lock()
        self._until = 0
        self._count = 0

    def __call__(self, level: int, source: str | None, text: str) -> None:
        """Log one line of a plugin, unless this minute's limit is reached.

        level: a level of the module `logging`.
        source: the function or logger that the line comes from.
        """
        if not self._log.speaks(_level(level)):  # a logger with a level of its own must not use up the limit
            return
        with self._lock:
            suppressed = self._advance_window()
            self._count += 1
            within_limit = self._count <= PLUGIN_LINES
        if suppressed:
            self._log.warning("plugins wrote more lines than the log allows", unsaid=suppressed)
        if within_limit:
            self._log.write(_level(level), text, logger=source or "stdout")

    def _advance_window(self) -> int:
        """Start the next minute if this one is over, and return how many lines were dropped."""
        now = self._clock.now().ticks
        if now < self._until:
            return 0
        suppressed = max(0, self._count - PLUGIN_LINES)
        self._until = now + _PAUSE
        self._count = 0
        return suppressed


def _level(level: int) -> Level:
    """Convert a level of the module `logging` to a `Level`."""
    if level >= logging.ERROR:
        return Level.ERROR
    if level >= logging.WARNING:
        return Level.WARNING
    return Level.INFO if level >= logging.INFO else Level.DEBUG


def _texts(fields: dict[str, object]) -> dict[str, object]:
    """Return the fields that are not None. Numbers and booleans stay as they are, and the rest is text."""
    return {name: _value(value) for name, value in fields.items() if value is not None}


def _value(value: object) -> object:
    if isinstance(value, bool | int) or (isinstance(value, float) and math.isfinite(value)):
        return value
    return _without_surrogates(str(value))  # JSON has only finite numbers


def _without_surrogates(text: str) -> str:
    """Return `text` without lone surrogates, which some readers of JSON refuse."""
    return text if text.isascii() else text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def _escaped(text: str) -> str:
    """Escape a message. It gets quotes only if it could be mistaken for fields."""
    dumped = json.dumps(_without_surrogates(text))
    return dumped if "=" in text else dumped[1:-1].replace('\\"', '"')


def _quoted(value: object) -> str:
    text = str(value)
    return text if _PLAIN.fullmatch(text) else json.dumps(text)
