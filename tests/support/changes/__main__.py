"""`python -m changes`: runs random sequences, and prints the log of each one that fails."""

from __future__ import annotations

import argparse
import asyncio
import sys
import tempfile
from collections import Counter
from pathlib import Path

from changes import guard_seeds, guard_site, seeds, stage
from changes.stage import Outcome


def main() -> int:
    """Return 1 if a sequence failed."""
    parser = argparse.ArgumentParser(prog="python -m changes", description=__doc__)
    parser.add_argument("--seeds", type=int, default=200, help="how many sequences to run")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--at-once", type=int, default=20, help="how many run at the same time")
    parser.add_argument("--verbose", action="store_true", help="also print the logs of those that pass")
    parser.add_argument("--guard", action="store_true", help="make plain changes beside the guard")
    options = parser.parse_args()
    steps, play, controllers = (
        (guard_seeds.random_changes, guard_site.play, guard_site.CONTROLLERS)
        if options.guard
        else (seeds.random_sequence, stage.play, stage.CONTROLLERS)
    )
    sequences = {f"seed {n}": steps for n in range(options.first, options.first + options.seeds)}
    totals: Counter[str] = Counter()

    def report(name: str, outcome: Outcome) -> None:
        verdict = "failed" if outcome.failure else "passed"
        totals.update([f"sequences {verdict}", *(f"exit code of {code}" for code in outcome.codes)])
        totals.update({"Runs succeeded": outcome.succeeded, "Runs ended by a deletion": outcome.lost})
        sys.stdout.write(f"{name} {verdict}\n" + f"{outcome}\n" * (options.verbose or bool(outcome.failure)))
        sys.stdout.flush()

    with (
        tempfile.TemporaryDirectory(prefix="kruntimes-changes-") as folder,
        stage.running_stage(Path(folder), controllers) as cluster,
    ):
        asyncio.run(play(cluster, Path(folder), sequences, options.at_once, report))
    sys.stdout.writelines(f"{number:6} {what}\n" for what, number in sorted(totals.items()))
    return int(totals["sequences failed"] > 0)


if __name__ == "__main__":
    sys.exit(main())
