"""Reads the two files of a comparison, which are both configurations or both results of simulations."""

from collections.abc import Sequence
from typing import Annotated, cast

from pydantic import BaseModel, ConfigDict, Field, ValidationError
from pydantic.alias_generators import to_camel

from kruntimes_core.framework.configuration import Configuration
from kruntimes_core.framework.configuration.files import load_configuration_or_values, worded
from kruntimes_core.framework.plugin_registry import PluginFile
from kruntimes_core.model.fields import members
from kruntimes_core.model.messages import InputError, dotted, other_format, quoted
from kruntimes_core.model.yaml_files import SETTINGS_BYTES, load_documents, read_file
from kruntimes_core.simulation.simulation_format import SIMULATION_API_VERSION, Simulation

_Number = Annotated[float, Field(ge=0, le=1e18)]
_Amount = Annotated[int, Field(ge=0, le=10**100)]


class _Part(BaseModel):
    """What a comparison reads of a result. Later releases may add keys."""

    model_config = ConfigDict(alias_generator=to_camel, strict=True)


class _Runs(_Part):
    total: _Number
    placed: _Number
    unplaced: _Number


class _Mean(_Part):
    mean: _Number | None


class _Waits(_Mean):
    p50: _Number | None
    p95: _Number | None
    p99: _Number | None
    max: _Number | None


class _OfRuns(_Part):
    runs: _Runs
    wait_seconds: _Waits
    bounded_slowdown: _Mean


class _KnownWaits(_Part):
    mean: _Number
    p50: _Number
    p95: _Number
    p99: _Number
    max: _Number


class _RealWaits(_Part):
    runs: Annotated[_Number, Field(ge=1)]
    real: _KnownWaits
    simulated: _KnownWaits


class _OfRuntime(_OfRuns):
    namespace: str = ""
    runtime: str


class _OfTenant(_OfRuns):
    tenant: str | None
    real_waits: _RealWaits | None = None


class _OfSize(_OfRuns):
    request: str


class _OfLabel(_OfRuns):
    label: str
    value: str


class _Use(_Mean):
    namespace: str = ""
    runtime: str
    resource: str


class _LimitUse(_Part):
    plugin: str
    label: str
    value: str
    namespace: str | None
    resource: str
    limit: _Amount
    peak: _Amount
    not_in_profiles: list[str]


class _Unplaced(_Part):
    plugin: str
    message: str


class _WithoutEffect(_Part):
    profile: str
    plugin: str | None
    arguments: list[str]
    message: str


class _Result(_OfRuns):
    seconds: _Number = 0
    start_time: str = ""
    workload: dict[str, str] = {}
    by_runtime: list[_OfRuntime] = []
    by_tenant: list[_OfTenant] = []
    by_size: list[_OfSize] = []
    by_label: list[_OfLabel] = []
    utilization: list[_Use] = []
    limit_use: list[_LimitUse] = []
    unplaced: list[_Unplaced] = []
    real_waits: _RealWaits | None = None
    tenant_label: str = ""
    settings_without_effect: list[_WithoutEffect] = []


def read_compared(path: str, plugin_files: Sequence[PluginFile]) -> Configuration | Simulation:
    """Read a file as a configuration or as the result of a simulation, depending on its `apiVersion`.

    plugin_files: the command's files, which must include those that the chart's values ship.
    Raises: `InputError` if the file is invalid, and `OSError` if it cannot be read.
    """
    if not path:
        raise InputError("a file's name is empty: name a configuration, or the result of a simulation")
    text = read_file(path, SETTINGS_BYTES)
    documents = [document for _, document in load_documents(text, path)]
    # Empty YAML means the default configuration; this is what a failed `simulate > FILE.json` leaves.
    if not documents and path.lower().endswith(".json"):
        raise InputError(f"{path} is empty: simulate again")
    version = members(documents[0] if documents else None).get("apiVersion")
    version_problem = other_format(version, SIMULATION_API_VERSION)
    if version_problem:
        raise InputError(f"{path}: {version_problem}")
    if version == SIMULATION_API_VERSION:
        if any(other is not None for other in documents[1:]):
            raise InputError(f"{path} has several documents: give a file with one result")
        return _validate_result(documents[0], path)
    config_version = Configuration().api_version
    if isinstance(version, str) and version != config_version and not other_format(version, config_version):
        raise InputError(
            f"{path} is {quoted(version)}: give a configuration, or what `simulate -o json` has written"
        )
    return load_configuration_or_values(text, path, plugin_files)


def _validate_result(document: object, path: str) -> Simulation:
    """Return the document if it has what a comparison reads of a result, or else raise `InputError`."""
    try:
        _Result.model_validate(document)
    except ValidationError as error:
        first = error.errors(include_url=False)[0]
        problem = {"missing": "is missing", "model_type": "must be a mapping"}.get(first["type"])
        problem = problem or worded(first["msg"], first["input"], first["type"])
        raise InputError(f"{path}: {dotted(first['loc'])} {problem}: simulate again") from error
    return cast("Simulation", document)
