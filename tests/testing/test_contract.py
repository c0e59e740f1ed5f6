"""`PluginContract` fails the test of the check that a plugin fails, and no other."""

import time
from typing import Any

import pytest
from pydantic import BaseModel, Field, SecretStr

from kruntimes_core import RuntimePod, hookimpl
from kruntimes_core.testing import InputError, PluginContract
from kruntimes_core.testing.conformance import Check

TESTS = [name for name in vars(PluginContract) if name.startswith("test_")]


class Clocked:
    @hookimpl
    def score(self) -> int:
        return int(time.time()) % 100


def failures(**attributes: Any) -> dict[str, str]:
    contract, failed = type("TestIt", (PluginContract,), attributes)(), {}
    for name in TESTS:
        try:
            getattr(contract, name)()
        except (AssertionError, InputError) as error:
            failed[name] = str(error)
    return failed


def test_it_has_a_test_for_each_check() -> None:
    assert ["test_host_api", *(f"test_{check}" for check in Check)] == TESTS


@pytest.mark.heavy
def test_a_failure_fails_its_test_and_a_warning_only_if_strict() -> None:
    failed = failures(plugin=Clocked)
    assert list(failed) == ["test_purity"]
    assert "test_contract.py:19: failed (purity): score reads the clock" in failed["test_purity"]
    assert "which host API" in failures(plugin=Clocked, strict=True)["test_load"]


class Unbuildable(Clocked):
    def __init__(self) -> None:
        raise OSError("no licence")


@pytest.mark.parametrize("plugin", ["NotInstalled", object, Unbuildable])
def test_a_plugin_that_cannot_be_loaded_passes_no_check(plugin: object) -> None:
    assert list(failures(plugin=plugin)) == TESTS[1:]


@pytest.mark.parametrize("version", ["0.9", "1.99", "2.0"])
def test_the_contract_fails_for_a_host_api_that_the_kit_does_not_support(version: str) -> None:
    assert f"are for host API {version}" in failures(plugin=object, host_api=version)["test_host_api"]


class Guarded:
    class Arguments(BaseModel):
        zone: str
        token: SecretStr

    def __init__(self, arguments: Arguments) -> None:
        self._wrong = {arguments.token.get_secret_value(), arguments.zone}

    @hookimpl
    def score(self, pod: RuntimePod) -> int:
        return -1 if pod.labels.get("zone") in self._wrong else 0


@pytest.mark.heavy
def test_arguments_become_values_of_labels_unless_they_are_secret() -> None:
    failed = failures(plugin=Guarded, arguments={"token": "hunter2", "zone": "west"})
    assert "a Pod with the labels {'zone': 'west'}" in failed["test_answers"]


@pytest.mark.heavy
def test_a_default_is_plain_or_secret_by_its_field_and_not_by_an_equal_alias():
    seen = set()

    class Swapped:
        class Arguments(BaseModel):
            # These are computed, because the checks also try the literals of the source.
            token: SecretStr = Field("SWAPPED-TOKEN".lower(), alias="zone")
            zone: str = Field("SWAPPED-ZONE".lower(), alias="token")

        def __init__(self, arguments):
            pass

        @hookimpl
        def score(self, pod):
            seen.add(pod.labels.get("zone"))
            return 0

    failures(plugin=Swapped)
    assert ("swapped-zone" in seen, "swapped-token" in seen) == (True, False)
