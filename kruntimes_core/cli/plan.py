"""`kruntimes plan`: reads objects from files, and shows what the scheduler would decide for them."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import replace
from datetime import datetime
from functools import partial
from shlex import quote
from typing import TYPE_CHECKING, Any

import click

from kruntimes_core.cli.commands import Exit, UnlimitedCalls
from kruntimes_core.cli.options import (
    FORMS,
    PLUGIN,
    ClusterOptions,
    examples,
    filename_option,
    kubeconfig_options,
    namespace_options,
    output_option,
)
from kruntimes_core.cli.plugin_command import PluginCommand
from kruntimes_core.cli.question_options import find_run, question_options
from kruntimes_core.model.messages import InputError, first_names
from kruntimes_core.model.times import parse_time
from kruntimes_core.output.screen import (
    follow,
    note_waiting,
    print_lines,
    print_note,
    print_notes,
    standard_output,
)
from kruntimes_core.server.answer_query import QuestionOptions

if TYPE_CHECKING:
    from kruntimes_core.cli.cluster_access import ClusterAccess
    from kruntimes_core.cli.live_planner import LastWords
    from kruntimes_core.engine.decision_format import DecisionDocument
    from kruntimes_core.explanation import AnswerDocument, AnswerOptions, WhatIf
    from kruntimes_core.framework.plugin_registry import PluginFile
    from kruntimes_core.planner.manifest_reader import Reader, Reading
    from kruntimes_core.planner.plan_format import PlanHead
    from kruntimes_core.planner.planner import PlanInput, Planner
    from kruntimes_core.plugin_execution.command_watchdog import AttendedCalls

_NEGATIVE_OUTCOMES = frozenset({"Waiting", "Failed"})
_SHOWN_NAMESPACES = 10
_RunFinders = Sequence[Callable[[Callable[[str | None, str], Any]], Any]]
"""One function for each Run on the command line: `find_run` with the Run's text and namespace filled in.

Each takes a function that looks up a namespace and a name, and returns what that function finds.
"""


@click.command(
    cls=PluginCommand,
    epilog=examples(
        "kruntimes plan -f dump.yaml",
        "kruntimes plan -f dump.yaml --explain train-1",
        "kruntimes plan --live --add-pod like=py-0",
    ),
    options_metavar="-f FILE [OPTIONS]",
)
@click.argument("runs", nargs=-1, metavar="[--explain RUN...]")
@filename_option(
    "YAML or JSON manifests: a file, a folder (its *.yaml, *.yml and *.json), or - for standard input."
)
@click.option("-R", "--recursive", is_flag=True, help="Also read the folders below a folder that -f names.")
@click.option(
    "--live",
    is_flag=True,
    help="Plan the objects of a cluster instead of files: those of the context's namespace, or of -n or -A.",
)
@kubeconfig_options
@namespace_options(
    "Show only the Runs of this namespace, which the input must have. Objects that name no namespace"
    " belong to it.",
    "Show all namespaces, which is the default for files, and always name them. Not together with -n.",
)
@click.option(
    "--now",
    metavar="TIME",
    help="Judge heartbeats and delays at this time (RFC 3339, as in 2026-01-02T03:04:05Z)."
    " Default: the newest lastProbeTime in the input, or the time of the newest object if all heartbeats"
    " were stale by then.",
)
@click.option(
    "--explain",
    is_flag=True,
    help="Say why each Pod was chosen or not; Pods with the same verdict share a line."
    " With names of Runs: explain only these, as kruntimes why does; -o wide adds all details.",
)
@question_options
@click.option(
    "--config",
    metavar="FILE",
    help="The configuration or the chart's values to plan with. Default: the scheduler's with --live or a"
    " state dump, else all defaults.",
)
@PLUGIN
@output_option(
    FORMS,
    "How to show the plan. name: each decided Run, in order, with the -n that kubectl needs to find it;"
    " not together with --explain.",
)
def plan(
    *,
    filenames: tuple[str, ...],
    recursive: bool,
    live: bool,
    cluster: ClusterOptions,
    namespace: str | None,
    all_namespaces: bool,
    now: str | None,
    explain: bool,
    runs: tuple[str, ...],
    question: QuestionOptions,
    config: str | None,
    plugin_files: tuple[PluginFile, ...],
    form: str,
) -> Exit:
    """Show what the scheduler would decide for the Runs in FILE.

    FILE is what "kubectl get runs.kruntimes.io,pods,persistentworkspaces.kruntimes.io -A -o yaml" prints.
    With --live the command lists these objects itself. It never writes to a cluster.

    --if changes the Runs that --explain names, or else every Pending Run.

    Exit codes: 0 no Pending Run waits or fails, 1 a Run waits or fails, 2 bad input or a broken plugin.
    """
    if runs and not (explain and (filenames or live)):
        raise click.UsageError(f"unexpected argument {runs[0]!r}: did you mean -f {quote(runs[0])}?")
    _check_source(filenames, live, cluster)
    if explain and form == "name":
        raise click.UsageError("--explain does not work with -o name: leave one of them out")
    if question.pod and not runs:
        raise click.UsageError("--pod is about one Run: give --explain RUN too")
    if question.all_pods and not explain:
        raise click.UsageError("--all-pods says how to explain: give --explain too")
    # Imported late, as below: help needs neither YAML nor the engine.
    from kruntimes_core.cli import plan_output
    from kruntimes_core.cli.printed_commands import answer_on_cluster, replacement_notes
    from kruntimes_core.planner.unstartable_runs import UnstartableRuns
    from kruntimes_core.plugin_execution.gc_pause import no_garbage_collection

    options = question.parsed()
    run_finders = [partial(find_run, run, namespace) for run in dict.fromkeys(runs)]
    # Nearly every object lives until the plan ends; collections took a fifth of the time of 10,000 Runs.
    with no_garbage_collection(), _cluster_access(cluster) if live else nullcontext() as access:
        read = (
            partial(_read_live, access, all_namespaces)
            if access
            else partial(_read_files, filenames, recursive)
        )
        reading, planner, calls, last_words, configuration_problem = _make_plan(
            read, access, namespace, now, config, plugin_files, options.what_if, run_finders
        )
        unstartable = UnstartableRuns(reading.world)
        decisions = list(map(unstartable.decision, planner.decision_documents()))
    cluster = access.reached if access else cluster
    head = _head(planner, configuration_problem)
    states = planner.pod_states
    stale = list(plan_output.stale(states))
    outage = states is not None and states.outage
    if outage:
        print_notes(stale)
    print_notes(f"warning: {problem}" for problem in reading.refused)
    print_notes(plan_output.platform_problems(reading, namespace))
    if not live:
        print_notes(plan_output.absent(reading.world, namespace))
    # With other plugins or a what-if, the user expects other decisions than the scheduler's.
    trial = config is not None or bool(plugin_files or options.what_if.changes or now)
    differences = list(_difference_notes(last_words, decisions, trial)) if last_words else []
    if run_finders:
        print_notes(differences)
        answers = calls.call(
            lambda: _answers(planner, reading.world, run_finders, options, last_words, trial)
        )
        answers = list(map(unstartable.answer, answers))
        _show_answers(head, [answer_on_cluster(answer, cluster) for answer in answers], form, question)
        error_count = print_notes(plan_output.broken_plugins(planner.plugin_errors))
        return _exit_code(answers, error_count)
    print_notes(plan_output.skipped(reading.skipped))
    plan_output.show(
        head,
        decisions,
        map(unstartable.decision, calls.values(planner.explained_decisions())) if explain else None,
        standard_output(),
        form=form,
        namespace=namespace,
        all_namespaces=all_namespaces,
        rows=None if question.all_pods else calls.values(planner.candidate_rows()),
    )
    print_notes(differences)
    if not outage:
        print_notes(stale)
    print_notes(plan_output.guessed_usage(reading.unreadable, namespace))
    error_count = print_notes(plan_output.failed_unread(reading.unreadable, decisions))
    error_count += print_notes(plan_output.broken_plugins(planner.plugin_errors))
    if form in ("table", "wide"):
        print_note(plan_output.summary(decisions, namespace))
        print_notes(plan_output.what_waits(decisions, states))
        print_notes(replacement_notes(head.get("pausedPods", []), "live" if live else "file", cluster))
    return _exit_code(decisions, error_count)


def _head(planner: Planner, configuration_problem: str | None) -> PlanHead:
    head = planner.head()
    if configuration_problem:
        head["configurationProblem"] = configuration_problem
    return head


def _answers(
    planner: Planner,
    world: PlanInput,
    run_finders: _RunFinders,
    options: AnswerOptions,
    last_words: LastWords | None,
    trial: bool,
) -> list[AnswerDocument]:
    """Explain each named Run. The plan already includes the what-if, so it is not applied again.

    last_words: the scheduler's last words, or None for a plan on files.
    trial: whether the user tries other plugins, another time or a what-if. See `with_last_word`.
    """
    from kruntimes_core.explanation import BasisSource, WhatIf

    source = BasisSource.LIVE if last_words else BasisSource.FILE
    without_what_if = replace(options, what_if=WhatIf())
    answers = []
    for find in run_finders:
        run = find(world.find)
        answer = planner.answer(run, without_what_if, source, options.what_if)
        answers.append(last_words.completed(answer, run, without_what_if, trial) if last_words else answer)
    return answers


def _difference_notes(
    last_words: LastWords, decisions: Sequence[DecisionDocument], trial: bool
) -> Iterator[str]:
    """Yield the notes about the Runs for which the cluster's scheduler decides otherwise than this plan."""
    from kruntimes_core.planner.last_word_documents import last_word_notes

    placed = () if trial else {decision["uid"] for decision in decisions if decision["pod"]}
    differing = last_words.differing(placed)
    if differing:
        yield "warning: the cluster's scheduler decides otherwise than this plan"
        yield from last_word_notes(differing)
    yield from last_words.events_note()


def _show_answers(
    head: PlanHead, answers: Sequence[AnswerDocument], form: str, question: QuestionOptions
) -> None:
    """Print the answers for the named Runs. In JSON and YAML they replace the decisions."""
    from kruntimes_core.cli import plan_output
    from kruntimes_core.cli.answer_output import answer_lines

    screen = standard_output()
    if form in ("json", "yaml"):
        plan_output.show(head, answers, None, screen, form=form)
        return
    for index, answer in enumerate(answers):
        if index > 0:
            print_lines(["", "---", ""], screen)
        print_lines(answer_lines(answer, screen, question, wide=form == "wide"), screen)


def _exit_code(decisions: Sequence[DecisionDocument], error_count: int) -> Exit:
    if error_count:
        return Exit.BAD_INPUT
    if any(decision["outcome"] in _NEGATIVE_OUTCOMES for decision in decisions):
        return Exit.NEGATIVE_RESULT
    return Exit.DONE


def _check_source(filenames: Sequence[str], live: bool, cluster: ClusterOptions) -> None:
    if live and filenames:
        raise click.UsageError("-f and --live exclude each other: choose one")
    if not live and not filenames:
        raise click.UsageError("nothing to plan: give -f FILE, or --live")
    if not live and any(cluster):
        raise click.UsageError("--kubeconfig and --context are for --live: leave them out with -f")


def _make_plan(
    read: Callable[[str | None], Reading],
    access: ClusterAccess | None,
    namespace: str | None,
    now: str | None,
    config: str | None,
    plugin_files: Sequence[PluginFile],
    what_if: WhatIf,
    run_finders: _RunFinders,
) -> tuple[Reading, Planner, AttendedCalls | UnlimitedCalls, LastWords | None, str | None]:
    """Read the input, build the plugins, apply the what-if, and make the plan.

    Notes about the input are printed along the way. The first says so if the defaults replace the scheduler's
    configuration.

    Returns: the input, the planner with its decisions, the object that calls the plugins, the scheduler's
    last words, which are None for a plan on files, and why its configuration is not used, if that failed.
    """
    from kruntimes_core.cli import plan_output
    from kruntimes_core.cli.plan_setup import SetupChoice, defaults_warning, usage_warning
    from kruntimes_core.engine.engine import Settings
    from kruntimes_core.framework.configuration import configuration_or_values_from, effective_document
    from kruntimes_core.planner.changed_input import changed_objects, changed_profiles
    from kruntimes_core.planner.planner import Planner

    given_time = _given_time(now)
    given = None if config is None else configuration_or_values_from(config, plugin_files)
    # Read all input first: plugins may change the working directory, the recursion limit and more.
    reading = read(namespace)
    reading.refuse_new_unreadable_runs(namespace)
    choice = SetupChoice(given, plugin_files)
    registry = choice.registry
    calls = choice.calls
    setup = choice.for_cluster(access) if access else choice.for_files(reading.dumped_configurations)
    configuration = setup.configuration
    profiles = setup.profiles
    print_notes(defaults_warning(setup.problem))
    world = reading.world
    if world.only_namespace and not world.runs:
        advice = "choose another with -n, or all with -A"
        print_note(f"the namespace {world.only_namespace} has no Runs: {advice}")
    pending = _count_pending(reading.world, namespace)
    limit = Settings.of(configuration).heartbeat_staleness
    plan_time = given_time or _observed_time(reading.world, pending, limit)
    if pending and given_time is None:
        print_notes(plan_output.outlived(reading.world.time, limit))
    runs = [find(reading.world.find) for find in run_finders]
    if what_if.changes:
        what_if.check(
            profiles.all,
            {
                observation.pod.name
                for observation in world.pods
                if namespace in (None, observation.pod.namespace)
            },
        )
        world = changed_objects(world, what_if, runs, plan_time)
        profiles = changed_profiles(profiles, what_if)
    last_words = None
    if access is not None:
        from kruntimes_core.cli.live_planner import live_input
        from kruntimes_core.cli.other_namespaces import with_other_namespaces

        world = with_other_namespaces(access, world, profiles, reachable=setup.reachable)
        print_notes(usage_warning(world.usage_problem))
        # The table shows every Run. An explanation leaves out the same Runs as `why` does.
        kept = runs if runs and config is None and not plugin_files else None
        world, last_words = live_input(access, world, profiles, configuration, registry, kept)
    else:
        print_notes([*world.watched.absent(profiles), *world.watched.guessed_keys(profiles)])
        print_notes(world.watched.doubtful(profiles, lambda: effective_document(configuration, registry)))
        reading = replace(reading, skipped=reading.skipped - world.watched.used(profiles))
    planner = Planner(
        world, profiles, configuration, plan_time, namespace, registry.current, live=access is not None
    )
    print_notes(setup.warnings)
    print_notes(f"warning: {note}" for note in planner.skipped_reserves)
    follow(calls.progress(planner.decisions()), "planning", pending)
    return reading, planner, calls, last_words, setup.problem


def _given_time(text: str | None) -> datetime | None:
    """Parse the value of `--now`, if there is one. Raise `InputError` if it is not an RFC 3339 time."""
    if text is None:
        return None
    moment = parse_time(text)
    if moment is None:
        raise InputError(f"--now {text!r} is not a valid RFC 3339 time: write it as in 2026-01-02T03:04:05Z")
    return moment


def _cluster_access(cluster: ClusterOptions) -> ClusterAccess:
    from kruntimes_core.cli.cluster_access import ClusterAccess

    return ClusterAccess(cluster)


def _read_live(access: ClusterAccess, all_namespaces: bool, namespace: str | None) -> Reading:
    namespace = None if all_namespaces else namespace or access.namespace
    access.ask_about(namespace)
    return access.read(namespace)


def _read_files(filenames: Sequence[str], recursive: bool, namespace: str | None) -> Reading:
    from kruntimes_core.model.decode import Decoder
    from kruntimes_core.planner.manifest_reader import Reader

    reader = Reader(Decoder(keeps_specs=True), namespace or "default")
    follow(_read_all(reader, filenames, recursive), "reading")
    reading = reader.reading()
    _check_has_relevant_objects(reading)
    _check_namespace(namespace, reading.namespaces)
    return reading


def _read_all(reader: Reader, filenames: Sequence[str], recursive: bool) -> Iterator[int]:
    from kruntimes_core.planner.sources import STANDARD_INPUT, read_sources

    if STANDARD_INPUT in filenames:
        note_waiting("manifests")
    for source in read_sources(filenames, sys.stdin.buffer, recursive=recursive):
        yield from reader.read(source)


def _check_has_relevant_objects(reading: Reading) -> None:
    """Raise `InputError` if the input has only irrelevant objects, since success would be misleading."""
    from kruntimes_core.planner.sources import DUMP_COMMAND

    world = reading.world
    if reading.skipped and not (world.runs or world.pods or world.workspaces):
        kinds = ", ".join(sorted(reading.skipped))
        problem = f"the input has no Runs and no Runtime Pods, only {kinds}"
        raise InputError(f"{problem}: give what {DUMP_COMMAND} prints")


def _check_namespace(asked: str | None, found: frozenset[str]) -> None:
    """Raise `InputError` if the input has namespaces, but not the one that was asked for."""
    if asked is None or asked in found or not found:
        return
    listed = first_names(sorted(found), _SHOWN_NAMESPACES)
    raise InputError(f"the input has no namespace {asked}; it has {listed}")


def _count_pending(world: PlanInput, namespace: str | None) -> int:
    from kruntimes_core.model.run import Phase

    runs = (observation for observation in world.runs if namespace in (None, observation.run.namespace))
    return sum(observation.phase is Phase.PENDING for observation in runs)


def _observed_time(world: PlanInput, pending: int, limit: int) -> datetime | None:
    """Return the time at which the input was dumped.

    limit: the age up to which a heartbeat is fresh, in ticks.
    Raises: `InputError` if the input has no time although a Run is Pending.
    """
    moment = world.time.at(limit)
    if pending and moment is None:
        raise world.no_time_error()
    return moment
