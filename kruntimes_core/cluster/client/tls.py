"""The TLS context for the API server. It trusts what Go trusts, and follows files that are replaced."""

import os
import ssl
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass

from kruntimes_core.cluster.client.scratch_file import scratch_file
from kruntimes_core.cluster.client.tls_context import StandardContext, system_context
from kruntimes_core.cluster.clock import Clock
from kruntimes_core.engine.clock import SECOND
from kruntimes_core.model.messages import InputError
from kruntimes_core.model.yaml_files import SETTINGS_BYTES, read_file

REREAD_TICKS = 10 * SECOND
"""How often the files of tokens, certificates and authorities are read."""

Pem = bytes | str | None
"""PEM data, or the path of a file with it."""


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class TlsSettings:
    """Whom the client trusts, and who it is."""

    authorities: Pem = None
    """The trusted certificate authorities, or None for those of the system."""
    certificate: Pem = None
    key: Pem = None
    verified: bool = True
    """False only with `insecure-skip-tls-verify`."""


class RotatingTls:
    """Makes a new context when the content of the settings changes. Raises `InputError`."""

    def __init__(self, settings: TlsSettings, origin: str, clock: Clock) -> None:
        """Create the first context.

        origin: where the settings come from, for error messages.
        """
        self._origin = origin
        self._clock = clock
        self._contents: object = None
        self._read_at = clock.now().ticks
        self.use(settings)

    def current(self) -> ssl.SSLContext:
        """Return the current context, after reading the files again if 10 s have passed.

        If the files cannot be used, the last context stays.
        """
        now = self._clock.now().ticks
        if now - self._read_at >= REREAD_TICKS:
            self._read_at = now
            # A certificate and its key are replaced one after the other.
            with suppress(InputError):
                self.use(self._settings)
        return self._contexts[0]

    def others(self, failed: ssl.SSLContext) -> list[ssl.SSLContext]:
        """Return the contexts to try if `failed` does not trust the server. Most bundles have none."""
        return [context for context in self._contexts if context is not failed]

    def prefer(self, context: ssl.SSLContext) -> None:
        """Make one of `others` the current context, because it trusts the server."""
        self._contexts.sort(key=lambda candidate: candidate is not context)

    def use(self, settings: TlsSettings) -> None:
        """Read these settings now. After an `InputError`, the last ones stay."""
        try:
            problem = "the certificate authority cannot be read"
            authorities = _content(settings.authorities)
            problem = "the client certificate cannot be used"
            pair = _content(settings.certificate), _content(settings.key)
            contents = authorities, pair, settings.verified
            if contents != self._contents:
                whole = self._trusting(authorities, verified=settings.verified)
                same_subject = _sharing_a_subject(whole) if authorities is not None else []
                contexts = [whole, *(self._trusting(authority, verified=True) for authority in same_subject)]
                if pair[0] is not None:
                    for context in contexts:
                        _load_client_certificate(context, pair[0], pair[1] or b"")
                self._contexts = contexts
                self._contents = contents
        except (OSError, ValueError) as error:
            raise InputError(f"{self._origin}: {problem}: {error}: correct it") from error
        self._settings = settings

    def _trusting(self, authorities: bytes | None, *, verified: bool) -> ssl.SSLContext:
        """Create a context that trusts these CAs, or the system's for None, or anyone if not `verified`."""
        if not verified:
            context: ssl.SSLContext = StandardContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        elif authorities is None:
            context = system_context()
        else:
            context = self._trusting_only(authorities)
        # As in Go: an intermediate CA is an anchor too, and only alternative names count.
        # `create_default_context` would demand key identifiers.
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        context.hostname_checks_common_name = False
        return context

    def _trusting_only(self, authorities: bytes) -> ssl.SSLContext:
        context = StandardContext(ssl.PROTOCOL_TLS_CLIENT)
        try:
            context.load_verify_locations(cadata=authorities.decode("ascii", "ignore"))
        except (ssl.SSLError, ValueError) as error:
            raise InputError(
                f"{self._origin}: the certificate authority cannot be read: it is not PEM: correct it"
            ) from error
        return context


def _sharing_a_subject(context: ssl.SSLContext) -> list[bytes]:
    """Return the trusted CAs that have the same subject as another one, each as PEM.

    Unless key identifiers tell such CAs apart, OpenSSL checks the signature of only the first, where Go tries
    them all. No order of the bundle suits every server, so each of them also gets a context of its own.
    """
    subjects = [repr(authority.get("subject")) for authority in context.get_ca_certs()]
    counts = Counter(subjects)
    return [
        ssl.DER_cert_to_PEM_cert(certificate).encode()
        for subject, certificate in zip(subjects, context.get_ca_certs(binary_form=True), strict=True)
        if counts[subject] > 1
    ]


def read_regular_file(path: str) -> bytes:
    """Return the content of a small file, and never wait for a pipe.

    Raises `OSError`, `ValueError` or `InputError` if it cannot be read.
    """
    if os.path.exists(path) and not os.path.isfile(path):
        raise OSError(f"{path} is not a file")
    return read_file(path, SETTINGS_BYTES)


def _content(pem: Pem) -> bytes | None:
    return read_regular_file(pem) if isinstance(pem, str) else pem


def _load_client_certificate(context: ssl.SSLContext, certificate: bytes, key: bytes) -> None:
    # `ssl` reads keys from files only. The empty password keeps OpenSSL from prompting for one.
    with scratch_file() as (file, path):
        file.write(certificate + b"\n" + key)
        context.load_cert_chain(path, password="")
