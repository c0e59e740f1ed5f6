"""`python -m realcluster`: downloads the programs that the tests need.

If one is still missing, the tests that need it are skipped. The exit code is then 0, but 1 under CI.

`python -m realcluster serve KUBECONFIG` starts an API server, writes that file, and serves until Ctrl-C.
"""

import os
import signal
import sys
import tempfile
from pathlib import Path

from kruntimes_core.crds import crds
from programs import PROGRAMS
from realcluster.access import install_crds
from realcluster.assets import TOOLS, AssetsError, require
from realcluster.download import ensure
from realcluster.servers import running_cluster

_ENDS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP}


def serve(kubeconfig: Path) -> None:
    """Start the servers, install our CRDs, write an administrator's kubeconfig, and wait for the end."""
    ensure()
    # Before any thread begins: each of them inherits it.
    signal.pthread_sigmask(signal.SIG_BLOCK, _ENDS)
    with tempfile.TemporaryDirectory(prefix="kruntimes-cluster-") as folder:
        with running_cluster(Path(folder)) as cluster:
            install_crds(cluster, crds())
            kubeconfig.touch(mode=0o600)
            kubeconfig.write_text(cluster.kubeconfig.read_text())
            sys.stdout.write(f"serving {cluster.url} until Ctrl-C\n  export KUBECONFIG={kubeconfig}\n")
            sys.stdout.flush()
            signal.sigwait(_ENDS)
        kubeconfig.unlink(missing_ok=True)


def main() -> int:
    """Download or serve, and return the exit code."""
    try:
        if sys.argv[1:2] == ["serve"] and len(sys.argv) == 3:
            serve(Path(sys.argv[2]).absolute())
            return 0
        tools = (*TOOLS, *PROGRAMS)
        ensure(tools)
        if os.environ.get("CI"):
            for tool in tools:
                require(tool)
    except AssetsError as error:
        sys.stderr.write(f"{error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
