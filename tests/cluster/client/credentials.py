"""A fixed token, and a TLS context that trusts a test's authority."""

import ssl

import trustme


class Token:
    """Credentials with this token."""

    def __init__(self, token: str) -> None:
        self._token = token

    async def authorization(self) -> str | None:
        return f"Bearer {self._token}"

    async def renew(self) -> None:
        """Do nothing, because the token is fixed."""


def trusting(authority: trustme.CA) -> ssl.SSLContext:
    context = ssl.create_default_context()
    authority.configure_trust(context)
    return context
