"""Starts kube-controller-manager, for the tests that need Kubernetes' own controllers."""

from pathlib import Path

from programs import CONTROLLER_MANAGER
from realcluster.processes import ServerProcess
from realcluster.servers import Cluster


def controller_manager(cluster: Cluster, folder: Path, controllers: str, *flags: str) -> ServerProcess:
    """Start the controllers of a comma-separated list. The log stays in `folder`.

    flags: further ones, which override those below.
    """
    command = [
        CONTROLLER_MANAGER.need(),
        f"--kubeconfig={cluster.kubeconfig}",
        f"--controllers={controllers}",
        # As in a real cluster. The guard and its webhook configuration know the controllers by these names.
        "--use-service-account-credentials",
        "--leader-elect=false",
        "--secure-port=0",
        # With the default of 20, tests that share the controllers would wait for each other.
        "--kube-api-qps=200",
        *flags,
    ]
    return ServerProcess(CONTROLLER_MANAGER.name, command, folder / f"{CONTROLLER_MANAGER.name}.log")
