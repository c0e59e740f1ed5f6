"""Programs that tests take from the machine: the one that a variable names, or the one on the PATH."""

import os
from dataclasses import dataclass
from shutil import which

import pytest


@dataclass(frozen=True)
class Program:
    """name: on the PATH; variable: may name its file instead; tests: what does not run without it."""

    name: str
    variable: str
    tests: str

    @property
    def advice(self) -> str:
        return f"{self.tests}: install {self.name}, or set {self.variable}"

    def find(self) -> str | None:
        return os.environ.get(self.variable) or which(self.name)

    def need(self) -> str:
        """Its path. Without it the test is skipped, and under CI it fails."""
        if path := self.find():
            return path
        if os.environ.get("CI"):
            pytest.fail(self.advice)
        pytest.skip(self.advice, allow_module_level=True)


HELM = Program("helm", "TEST_ASSET_HELM", "the tests of the chart")
OLDEST_SERVER = Program(
    "kube-apiserver-1.30", "TEST_ASSET_OLDEST_KUBE_APISERVER", "the tests on the oldest Kubernetes"
)
CONTROLLER_MANAGER = Program(
    "kube-controller-manager", "TEST_ASSET_KUBE_CONTROLLER_MANAGER", "the checks on the platform"
)
