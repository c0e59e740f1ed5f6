"""The decoder finds the values that the platform cannot read."""

import pytest

from kruntimes_core.model.decode import Decoder
from kruntimes_core.model.encode import encode_run
from kruntimes_core.testing.builders import NOW
from tests.model.platform_values import PATHS, REQUEST, TIMEOUT, TTL, cases, run_with, spec_with


def problem_of(run):
    return Decoder().run(run).platform_problem


@pytest.mark.parametrize("path", PATHS)
def test_only_a_value_that_the_platform_cannot_read_is_a_problem(path):
    for value, readable in cases(path):
        problem = problem_of(run_with(path, value))
        assert (problem and problem.path) == (None if readable else path), value
        assert len(str(problem)) < 250


@pytest.mark.parametrize("path", PATHS)
def test_a_state_dump_invents_no_problem(path):
    for value, _ in cases(path):
        assert problem_of(encode_run(Decoder().run(run_with(path, value)), NOW)) is None, value


@pytest.mark.parametrize("path", [path for path in PATHS if path != TTL])
@pytest.mark.parametrize("ttl", [1, 2**31])
def test_a_field_that_cannot_change_is_reported_whatever_the_other_fields_are(path, ttl):
    run = run_with(TTL, ttl)
    for other in set(PATHS) - {TTL}:
        value = next(value for value, readable in cases(other) if readable == (other != path))
        run["spec"] |= spec_with(other, value)
    assert problem_of(run).path == path


@pytest.mark.parametrize(("path", "value"), [(TIMEOUT, 5), (TTL, "9999999999"), (REQUEST, "1K")])
def test_a_value_that_the_api_server_refuses_never_reaches_the_platform(path, value):
    assert problem_of(run_with(path, value)) is None
