"""`python -m soak [--minutes N] [--seed N] [--slower N]`: prints its progress, and its figures as JSON.

Exit 1 where a rule was broken. The same seed draws the same faults in the same order.
"""

import argparse
import json
import sys
import tempfile
from dataclasses import asdict
from functools import partial
from pathlib import Path

from soak.soak import Soak, soak


def main() -> int:
    """Run it."""
    parser = argparse.ArgumentParser(prog="python -m soak", description=__doc__)
    parser.add_argument("--minutes", type=float, default=60.0)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--slower", type=float, default=1.0, help="stretch the pauses of faults and load")
    asked = parser.parse_args()
    plan = partial(Soak.run, seconds=asked.minutes * 60, slower=asked.slower)
    with tempfile.TemporaryDirectory(prefix="kruntimes-soak-") as folder:
        figures = soak(plan, asked.seed, _say, Path(folder), asked.slower)
    sys.stdout.write(f"{json.dumps(asdict(figures), indent=2)}\n")
    return 1 if figures.broken else 0


def _say(line: str) -> None:
    sys.stderr.write(f"{line}\n")
    sys.stderr.flush()


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
