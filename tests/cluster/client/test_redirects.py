"""The error for a redirect names its target, without the parts of the address that may be secret."""

from datetime import UTC, datetime

import pytest

from kruntimes_core.cluster.client.errors import refused, status_of
from kruntimes_core.cluster.client.transport import Response


@pytest.mark.parametrize(
    ("location", "target"),
    [
        ("https://login.example:8443/start", "https://login.example:8443/start"),
        ("https://me:s3@cret@login.example/start?code=s3cret#s3cret", "https://login.example/start"),
        ("//s3cret@[::1]:8443/", "//[::1]:8443/"),
        ("/login;jsessionid=s3cret", "/login"),
        ("?code=s3cret", "the same path"),
        ("https://me:s3/cret@login.example/", "an address that is not valid"),
        ("https://me:s3cret@[half", "an address that is not valid"),
    ],
)
def test_a_refusal_names_the_target_of_a_redirect(location: str, target: str) -> None:
    response = Response(302, f'<a href="{location}">Found</a>'.encode(), {"location": location})
    failure = refused(status_of(response, datetime(2026, 1, 1, tzinfo=UTC)), "list", "pods")
    assert str(failure) == f"cannot list pods: the API server responded with 302 (a redirect to {target})"
