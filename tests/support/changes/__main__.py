"""`python -m changes`: runs random sequences, and prints the log of each one that fails.

Without any option, it runs those of `scale` and `drain`, and then those of `--rules`.
"""

import argparse
import asyncio
import sys
import tempfile
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from changes import guard_seeds, guard_site, rule_seeds, rule_site, seeds, stage
from changes.stage import Outcome


def main(arguments: list[str]) -> int:
    """Return 1 if a sequence failed."""
    parser = argparse.ArgumentParser(prog="python -m changes", description=__doc__)
    parser.add_argument("--seeds", type=int, help="how many sequences to run: 200, or 50 with --rules")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--at-once", type=int, help="how many run at the same time: 20, or 6 with --rules")
    parser.add_argument("--verbose", action="store_true", help="also print the logs of those that pass")
    kinds = parser.add_mutually_exclusive_group()
    kinds.add_argument("--guard", action="store_true", help="make plain changes beside the guard")
    kinds.add_argument("--rules", action="store_true", help="ship rules with Helm, and take them back")
    options = parser.parse_args(arguments)
    number, at_once = (50, 6) if options.rules else (200, 20)
    names = [f"seed {options.first + n}" for n in range(options.seeds or number)]
    totals: Counter[str] = Counter()

    def report(name: str, outcome: Outcome) -> None:
        verdict = "failed" if outcome.failure else "passed"
        totals.update([f"sequences {verdict}", *(f"exit code of {code}" for code in outcome.codes)])
        totals.update({"Runs succeeded": outcome.succeeded, "Runs ended by a deletion": outcome.lost})
        sys.stdout.write(f"{name} {verdict}\n" + f"{outcome}\n" * (options.verbose or bool(outcome.failure)))
        sys.stdout.flush()

    with tempfile.TemporaryDirectory(prefix="kruntimes-changes-") as folder:
        _play(options, Path(folder), names, options.at_once or at_once, report)
    sys.stdout.writelines(f"{number:6} {what}\n" for what, number in sorted(totals.items()))
    return int(totals["sequences failed"] > 0)


def _play(
    options: argparse.Namespace,
    folder: Path,
    names: list[str],
    at_once: int,
    report: Callable[[str, Outcome], object],
) -> None:
    if options.rules:
        with stage.running_controllers(folder, rule_site.CONTROLLERS) as cluster:
            rule_site.play_rules(
                cluster, folder, dict.fromkeys(names, rule_seeds.random_rules), at_once, report
            )
        return
    steps, player, controllers = (
        (guard_seeds.random_changes, guard_site.play_guarded, guard_site.CONTROLLERS)
        if options.guard
        else (seeds.random_sequence, stage.play_sequences, stage.CONTROLLERS)
    )
    with stage.running_stage(folder, controllers) as cluster:
        asyncio.run(player(cluster, folder, dict.fromkeys(names, steps), at_once, report))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]) if sys.argv[1:] else max(main([]), main(["--rules"])))
