"""Runs the command as `python -m kruntimes_core.cli`, which works without a console script."""

import sys

from kruntimes_core.cli.start import start

if __name__ == "__main__":
    sys.exit(start())
