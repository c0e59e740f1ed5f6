"""`python -m competition`: checks seeded workloads, prints each one that fails, and what was excused."""

import argparse
import gc
import logging
import sys
from collections import Counter
from collections.abc import Iterator

from competition import tenants
from competition.checks import judge
from competition.workloads import draw


def _shares(waited: Counter[tuple[str, bool]]) -> Iterator[str]:
    everyone = Counter({why: waited[why, False] + waited[why, True] for why, _ in waited})
    large = Counter({why: waited[why, True] for why in everyone})
    yield "Share of the waiting time of all Runs, and of large Runs with Backfill:\n"
    for why, _ in everyone.most_common():
        shares = "".join(f"{one[why] / (one.total() or 1):7.1%}" for one in (everyone, large))
        yield f"{shares}  {why}\n"


def main() -> int:
    """Return 1 if a seed failed."""
    parser = argparse.ArgumentParser(prog="python -m competition", description=__doc__)
    parser.add_argument("--seeds", type=int, default=2000, help="how many workloads to check")
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    options = parser.parse_args()
    gc.set_threshold(50_000)
    logging.disable(logging.WARNING)  # some workloads have a configuration that the scheduler warns of
    totals: Counter[str] = Counter()
    waited: Counter[tuple[str, bool]] = Counter()
    for seed in range(options.first, options.first + options.seeds):
        verdict = judge(seed)
        shown: list[object] = [draw(seed)] if verdict.faults else []
        if (case := tenants.draw(seed)) is not None:
            verdict.reached[case.ABOUT] += 1
            if faults := case.faults():
                verdict.faults += faults
                shown.append(case)
        totals.update(["failed" if verdict.faults else "passed", *verdict.reached.keys()])
        waited.update(verdict.waited)
        if verdict.faults:
            sys.stdout.writelines(
                [*(f"seed {seed}: {fault}\n" for fault in verdict.faults), *(f"{one}\n" for one in shown)]
            )
            sys.stdout.flush()
    sys.stdout.writelines(f"{number:6} seeds: {what}\n" for what, number in sorted(totals.items()))
    sys.stdout.writelines(_shares(waited))
    return int(totals["failed"] > 0)


if __name__ == "__main__":
    sys.exit(main())
