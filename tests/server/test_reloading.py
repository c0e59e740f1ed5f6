"""A configuration that is read again while the scheduler runs."""

from __future__ import annotations

import asyncio
import io
import os
import signal
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from kruntimes_core.cluster.clock import SystemClock
from kruntimes_core.cluster.observability.log import Log
from kruntimes_core.framework.configuration import Configuration, Profiles, build_profiles, load_configuration
from kruntimes_core.framework.plugin_registry import PluginRegistry
from kruntimes_core.server.reloading import Reloading

STEADY = "heartbeatStalenessSeconds: 3600\n"


class Lines(io.StringIO):
    """Log lines, and whether there is a new one."""

    def __init__(self) -> None:
        super().__init__()
        self.said = asyncio.Event()

    def write(self, text: str) -> int:
        self.said.set()
        return super().write(text)


class FakeScheduler:
    """Records the profiles that each reload gives it."""

    def __init__(self) -> None:
        self.profiles: list[Profiles] = []

    def reload(self, profiles: Profiles) -> None:
        self.profiles.append(profiles)


SUPPLIED = build_profiles(Configuration(), PluginRegistry())


def reloaded(
    path: str | None, begin: Callable[[Reloading], None] = Reloading.begin
) -> tuple[FakeScheduler, str]:
    """A scheduler that was started with defaults and a steady heartbeat, and the log line of its reload."""

    async def main() -> tuple[FakeScheduler, str]:
        scheduler, lines = FakeScheduler(), Lines()
        begin(
            Reloading(
                scheduler.reload,
                path,
                load_configuration(STEADY, "config"),
                PluginRegistry(),
                SUPPLIED,
                build_profiles,
                Log(lines, SystemClock()),
            )
        )
        await lines.said.wait()
        return scheduler, lines.getvalue()

    return asyncio.run(main())


def written(folder: Path, text: str) -> str:
    path = folder / "config.yaml"
    path.write_text(text)
    return str(path)


def test_a_reload_applies_plugins_and_profiles_at_once(tmp_path: Path) -> None:
    other = "profiles: [{name: other, runtimes: [go], plugins: {disabled: [LeastLoaded]}}]"
    scheduler, line = reloaded(written(tmp_path, STEADY + other))
    (profiles,) = scheduler.profiles
    default, second = profiles.all
    assert (default.name, second.name) == ("default", "other")
    assert {one.name for one in default.plugins} - {one.name for one in second.plugins} == {"LeastLoaded"}
    number = len(default.plugins) + len(second.plugins)
    assert line.endswith(f"INFO    the configuration was reloaded profiles=2 plugins={number}\n")


def test_settings_that_need_a_restart_are_reported(tmp_path: Path) -> None:
    scheduler, line = reloaded(written(tmp_path, "requestsInFlight: 8\nallowNoCapacityFilter: true"))
    assert len(scheduler.profiles) == 1
    assert 'not_before_a_restart="heartbeatStalenessSeconds,requestsInFlight"' in line


def test_a_reload_without_a_file_applies_the_defaults() -> None:
    scheduler, line = reloaded(None)
    assert len(scheduler.profiles) == 1
    assert "not_before_a_restart=heartbeatStalenessSeconds\n" in line


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("plugins: {enabled: [LeestLoaded]}", "did you mean LeastLoaded?"),
        ("plugins: {disabled: ['*']}", "enable RuntimePodAvailability"),
        ("plugins: [", "config.yaml:1"),
    ],
)
def test_an_invalid_configuration_changes_nothing(tmp_path: Path, text: str, why: str) -> None:
    scheduler, line = reloaded(written(tmp_path, text))
    assert not scheduler.profiles
    assert " WARNING the configuration was not reloaded why=" in line
    assert why in line


def test_a_missing_configuration_file_changes_nothing(tmp_path: Path) -> None:
    scheduler, line = reloaded(str(tmp_path / "config.yaml"))
    assert not scheduler.profiles
    assert "no such file" in line


def test_a_pipe_is_not_taken_for_an_empty_file(tmp_path: Path) -> None:
    """The pipe was read to its end at the start, and an empty file would reset everything to defaults."""
    os.mkfifo(tmp_path / "pipe")
    scheduler, line = reloaded(str(tmp_path / "pipe"))
    assert not scheduler.profiles
    assert "so it can be read only once: restart the scheduler" in line


def test_a_configuration_that_is_being_read_is_not_read_twice() -> None:
    release = threading.Event()

    def hang(configuration: Configuration, registry: PluginRegistry) -> Profiles:
        release.wait()
        return build_profiles(configuration, registry)

    async def main() -> tuple[str, FakeScheduler]:
        scheduler, lines = FakeScheduler(), Lines()
        begun = Reloading(
            scheduler.reload,
            None,
            Configuration(),
            PluginRegistry(),
            SUPPLIED,
            hang,
            Log(lines, SystemClock()),
        )
        begun.begin()
        begun.begin()
        said = lines.getvalue()
        release.set()
        lines.said.clear()
        await lines.said.wait()
        return said, scheduler

    said, scheduler = asyncio.run(main())
    assert 'not reloaded why="it is still being read"' in said
    assert len(scheduler.profiles) == 1


def test_sighup_starts_a_reload_if_there_is_no_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "ctermid", lambda: "/nonexistent")

    def hang_up(one: Reloading) -> None:
        one.on_hangup()
        os.kill(os.getpid(), signal.SIGHUP)

    scheduler, _ = reloaded(None, hang_up)
    assert len(scheduler.profiles) == 1


def test_no_sighup_handler_is_installed_on_a_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    """Else a scheduler would outlive the terminal that it was started from, and keep its Lease."""
    monkeypatch.setattr(os, "ctermid", lambda: os.devnull)
    before = signal.getsignal(signal.SIGHUP)

    async def main() -> None:
        Reloading(
            FakeScheduler().reload,
            None,
            Configuration(),
            PluginRegistry(),
            SUPPLIED,
            build_profiles,
            Log(Lines(), SystemClock()),
        ).on_hangup()
        assert signal.getsignal(signal.SIGHUP) is before

    asyncio.run(main())
