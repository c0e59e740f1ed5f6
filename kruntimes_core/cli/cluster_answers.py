"""Gets the answer, the document that explains one Run, for `kruntimes why`.

The answer normally comes from the leader's page `/answer`. If the leader cannot give it, or the user asks for
a plan, we plan on the live objects with the local plugins. Those may differ from the scheduler's plugins, so
we compare the two setups and note the differences in the answer.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from http import HTTPStatus
from typing import Any, cast

from kruntimes_core.cli.cluster_access import ClusterAccess, PageError, SchedulerUnreachableError, both_failed
from kruntimes_core.cli.idle_namespaces import idle_namespace
from kruntimes_core.cli.live_planner import LivePlanner
from kruntimes_core.explanation import ANSWER_API_VERSION, AnswerDocument, BasisSource, NoSuchRunError
from kruntimes_core.framework.configuration import (
    describe_plugins,
    effective_document,
    plugins_document,
)
from kruntimes_core.framework.plugin_registry import PluginFile
from kruntimes_core.lab.offline_plan.last_word_documents import with_idle_namespace
from kruntimes_core.model.messages import InputError, wrong_format
from kruntimes_core.model.run import Phase
from kruntimes_core.server.answer_query import QuestionOptions

_Setup = tuple[Mapping[str, Any], Mapping[str, Any]]
"""The documents of the plugins and of the configuration."""
# The fields of a configuration that can change an answer.
_DECIDING = ("heartbeatStalenessSeconds", "plugins", "profiles")


class ClusterAnswers:
    """Answers one question. Each method raises `InputError`, also if there is no such Run."""

    def __init__(
        self,
        access: ClusterAccess,
        question: QuestionOptions,
        config: str | None,
        files: Sequence[PluginFile],
    ) -> None:
        """Parse the question, and prepare a local planner with the given configuration and plugin files."""
        self._access = access
        self._question = question
        self._options = question.parsed()
        self._local_planner = LivePlanner(config, files)

    def by_scheduler(self, namespace: str, name: str) -> AnswerDocument:
        """Ask the leader about a Run. Fall back to a plan if it cannot be asked or does not know the Run."""
        self._access.ask_about(namespace)
        try:
            answer = self._access.get(
                "/answer", {"namespace": namespace, "run": name, **self._question.query()}
            )
        except SchedulerUnreachableError as error:
            return self._fall_back_to_plan(namespace, name, f"the scheduler was not asked: {error}", error)
        except PageError as error:
            if error.status == HTTPStatus.BAD_REQUEST:
                raise
            problem = str(error)
            if error.status == HTTPStatus.NOT_FOUND and not error.code:
                problem = f"the scheduler knows no Run {namespace}/{name}: it may not watch this namespace"
            return self._fall_back_to_plan(namespace, name, problem, error)
        if format_problem := wrong_format(answer, ANSWER_API_VERSION, AnswerDocument.__required_keys__):
            return self._fall_back_to_plan(namespace, name, format_problem)
        return self._note_differences(cast("AnswerDocument", answer), self._scheduler_setup_or_none())

    def by_plan(self, namespace: str, name: str) -> AnswerDocument:
        """Explain a Run by planning on the live objects with the local plugins and configuration."""
        self._access.ask_about(namespace)
        try:
            scheduler_setup = self._scheduler_setup()
        except (SchedulerUnreachableError, PageError) as error:
            if idle_namespace(error, namespace):
                return self._fall_back_to_plan(namespace, name, str(error), error)
            scheduler_setup = None
        answer, _ = self._plan_answer(namespace, name)
        return self._note_differences(answer, scheduler_setup)

    def _fall_back_to_plan(
        self, namespace: str, name: str, problem: str, scheduler_error: Exception | None = None
    ) -> AnswerDocument:
        """Explain a Run by a plan, and report why the scheduler did not explain it.

        If no scheduler places the Runs of the namespace, the answer gives that as the reason why the Run
        waits.
        """
        try:
            answer, unreported = self._plan_answer(namespace, name)
        except NoSuchRunError:
            raise
        except InputError as error:
            raise both_failed(error, problem, scheduler_error) from error
        idle = idle_namespace(scheduler_error, namespace)
        really_pending = (
            answer["phase"] == Phase.PENDING and not answer["whatIf"] and not self._local_planner.is_trial
        )
        # A waiting message suggests that a scheduler serves the namespace, even if it was not found.
        if idle and really_pending and (idle.certain or unreported):
            return with_idle_namespace(
                answer, self._options, reason=idle.reason, cause=idle.cause, action=idle.action
            )
        answer["basis"]["notes"].append(problem)
        return self._note_differences(answer, None)

    def _plan_answer(self, namespace: str, name: str) -> tuple[AnswerDocument, bool]:
        """Make a plan. Return its answer, and whether the Run is Pending with no report from a scheduler."""
        # Plugins may change the working directory and more, so read the cluster before loading them.
        world = self._access.read(namespace).world
        run = world.find(namespace, name)
        planner, last_words = self._local_planner.planned(self._access, world, namespace, run)
        answer = self._local_planner.calls.call(lambda: planner.answer(run, self._options, BasisSource.LIVE))
        answer["basis"]["notes"] += [*planner.skipped_reserves, *last_words.events_note(run)]
        trial = self._local_planner.is_trial or bool(self._options.what_if.changes)
        unreported = run.uid in last_words.silent and run.uid not in last_words.reported
        return last_words.completed(answer, run, self._options, trial), unreported

    def _scheduler_setup_or_none(self) -> _Setup | None:
        """Fetch the scheduler's plugins and configuration, or return None if that fails."""
        try:
            return self._scheduler_setup()
        except (SchedulerUnreachableError, PageError):
            return None

    def _scheduler_setup(self) -> _Setup:
        return self._access.get("/plugins"), self._access.get("/configuration")

    def _local_setup(self) -> _Setup:
        configuration = self._local_planner.configuration
        registry = self._local_planner.registry
        plugins = plugins_document(describe_plugins(configuration, registry))
        return plugins, effective_document(configuration, registry)

    def _note_differences(self, answer: AnswerDocument, scheduler_setup: _Setup | None) -> AnswerDocument:
        """Add a note on the packages that differ from the scheduler's, and return the answer.

        For a plan, compare the settings too.
        """
        notes = answer["basis"]["notes"]
        planned = answer["basis"]["source"] != BasisSource.HOST
        if scheduler_setup is None:
            if planned:
                notes.append("the scheduler may have other plugins or another configuration than this plan")
            return answer
        try:
            local_setup = self._local_planner.calls.call(self._local_setup)
        except InputError as error:  # a plugin that is broken here must not hide the scheduler's answer
            notes.append(f"the plugins on this machine cannot be compared with the scheduler's: {error}")
            return answer
        formats = [
            wrong_format(remote, local["apiVersion"])
            for local, remote in zip(local_setup, scheduler_setup, strict=True)
        ]
        format_problems = [problem for problem in formats if problem]
        packages = "; ".join(format_problems or _other_packages(local_setup, scheduler_setup))
        if packages:
            notes.append(f"this installation differs from the scheduler's: {packages}")
        # The local settings have no part in an answer that the scheduler gave.
        if planned and not format_problems:
            settings = "; ".join(_other_settings(local_setup, scheduler_setup))
            if settings:
                notes.append(f"this plan has other settings than the scheduler: {settings}")
        return answer


def _other_packages(local_setup: _Setup, scheduler_setup: _Setup) -> Iterator[str]:
    """Yield a clause for each active plugin of the scheduler that is missing here or has another version."""
    local_versions = {
        plugin["name"]: f"{plugin['distribution']} {plugin['version']}"
        for plugin in local_setup[0]["plugins"]
    }
    for name, scheduler_version in sorted(active_versions(scheduler_setup[0]).items()):
        if name not in local_versions:
            yield f"{name} is installed only there"
        elif local_versions[name] != scheduler_version:
            yield f"{name} is {local_versions[name]} here and {scheduler_version} there"


def _other_settings(local_setup: _Setup, scheduler_setup: _Setup) -> Iterator[str]:
    """Yield a clause for each plugin that is active on one side only, and one for other differences."""
    local_versions = active_versions(local_setup[0])
    scheduler_versions = active_versions(scheduler_setup[0])
    for name in sorted(local_versions.keys() ^ scheduler_versions.keys()):
        yield f"{name} is active only {'here' if name in local_versions else 'there'}"
    local_settings = _without_disabled(local_setup[1])
    scheduler_settings = _without_disabled(scheduler_setup[1])
    fields = [name for name in _DECIDING if local_settings[name] != scheduler_settings.get(name)]
    if local_versions.keys() != scheduler_versions.keys() and "plugins" in fields:
        fields.remove("plugins")
    if fields:
        yield f"the configuration differs in {', '.join(fields)}"


def _without_disabled(section: Mapping[str, Any]) -> dict[str, Any]:
    """Return an effective configuration or profile without `disabled`, because only `enabled` decides."""
    profiles = [_without_disabled(profile) for profile in section.get("profiles", ())]
    return {**section, "plugins": section.get("plugins", {}).get("enabled"), "profiles": profiles}


def active_versions(plugins: Mapping[str, Any]) -> dict[str, str]:
    """Map each active plugin in a document of the page `/plugins` to its distribution and version."""
    active = (plugin for plugin in plugins["plugins"] if plugin["state"] == "active")
    return {plugin["name"]: f"{plugin['distribution']} {plugin['version']}" for plugin in active}
