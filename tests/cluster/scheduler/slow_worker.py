"""A plugin worker whose work takes virtual time."""

import asyncio
from collections import Counter

from virtual.time import InlinePlanner

from kruntimes_core.engine.plugin_work import PluginWork, profile_of
from kruntimes_core.plugin_execution.worker_and_watchdog import Done

ALMOST_THE_LIMIT = 4.9


class SlowWorker(InlinePlanner):
    """Work in which a plugin calls `dawdle` takes `seconds`; all other work takes `usual`."""

    def __init__(self, seconds: float = ALMOST_THE_LIMIT, usual: float = 0.001) -> None:
        super().__init__()
        self.seconds, self.usual = seconds, usual
        self.slow_works: Counter[type] = Counter()
        self._dawdled = False

    def dawdle(self) -> None:
        self._dawdled = True

    def submit(self, work: PluginWork, done: Done) -> None:
        name, self._dawdled = profile_of(work).name, False
        assert name not in self.busy
        result = work.execute(self._runners)
        self.busy |= {name}
        self.slow_works[type(work)] += self._dawdled

        def tell() -> None:
            self.busy -= {name}
            done(result)

        asyncio.get_running_loop().call_later(self.seconds if self._dawdled else self.usual, tell)
