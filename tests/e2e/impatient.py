"""`kruntimes` with watches of two seconds, so that tests need not wait most of a minute."""

import sys

from kruntimes_core.cli.main import main
from kruntimes_core.cluster.informers import lister_watcher

IMPATIENT = (sys.executable, __file__)
"""The command that starts this program."""
SECONDS = 2
"""How long a watch is asked for, and how much longer it may last."""

if __name__ == "__main__":
    lister_watcher.STREAM_SECONDS = lister_watcher.OVERDUE_SECONDS = SECONDS
    # The default of `seconds` was taken when the method was defined.
    lister_watcher.ListerWatcher.watch.__defaults__ = (SECONDS,)
    sys.exit(main())
