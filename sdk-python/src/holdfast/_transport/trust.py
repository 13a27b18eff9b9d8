"""Decides which endpoints of another cluster a client may use (HF-11.32)."""

import os
import re
import ssl
from collections.abc import Sequence
from urllib.parse import urlsplit

from .._errors import InvalidArgumentError
from .credentials import Credentials, TLSFiles
from .endpoint import parse_endpoint

# Captures the host and the optional port of a trusted host.
_HOST = re.compile(
    r"((?:\*\.)?[a-z0-9_-]+(?:\.[a-z0-9_-]+)*|\[[0-9a-f:]+\])(?::([1-9][0-9]{0,4}))?"
)
# Other characters, such as a backslash, could make the HTTP client see another host than urlsplit.
_AUTHORITY = re.compile(r"https?://(?:[\w.-]+|\[[0-9a-f:.]+\])(?::\d+)?(?:/|\Z)", re.ASCII | re.I)


class RedirectPolicy:
    """Immutable. Creating one with a malformed trusted host raises `InvalidArgumentError`."""

    def __init__(
        self,
        bases: list[str],
        trusted_hosts: Sequence[str],
        credentials: Credentials,
        tls: ssl.SSLContext | TLSFiles | None,
    ) -> None:
        entries = trusted_hosts or os.environ.get("HOLDFAST_TRUSTED_HOSTS", "")
        if isinstance(entries, str):
            entries = entries.replace(",", " ").split()
        self._trusted = [_parse_host(entry) for entry in entries]
        self._configured = {urlsplit(base).hostname for base in bases}
        self._credentials = credentials
        # An SSLContext reveals neither its certificate nor whether it trusts the system's roots.
        certificate = tls.cert if isinstance(tls, TLSFiles) else tls
        self._anonymous = not credentials.has_token and not certificate
        self._own_ca = isinstance(tls, TLSFiles) and bool(tls.ca)

    def refusal(self, target: str, from_tls: bool) -> str:
        """Return why `target` must not be used, or an empty string.

        `from_tls` is true if the cluster that named it is reached over HTTPS.
        """
        try:
            base = parse_endpoint(target if _AUTHORITY.match(target) else "")
        except InvalidArgumentError:
            return f"{target!r} is not a base URL"
        if from_tls and not base.startswith("https://"):
            return f"{target} does not use TLS"
        try:
            self._credentials.check_endpoint(base)
        except InvalidArgumentError:
            return f"{target} would receive the auth token in plaintext"
        return "" if self._trusts(base) else f"{target} is not a trusted host"

    def _trusts(self, base: str) -> bool:
        url = urlsplit(base)
        host, secure = url.hostname or "", url.scheme == "https"
        if not self._trusted:
            return self._anonymous or (secure and self._own_ca) or host in self._configured
        return any(
            host.endswith(name[1:]) if name.startswith("*") else host == name
            for name, port in self._trusted
            if port in (0, url.port or (443 if secure else 80))
        )


def _parse_host(entry: str) -> tuple[str, int]:
    if match := _HOST.fullmatch(str(entry).lower()):
        return match[1].strip("[]"), int(match[2] or 0)
    raise InvalidArgumentError(
        f"trusted_hosts: {entry!r} is not of the form HOST, HOST:PORT or *.DOMAIN",
        field="trusted_hosts",
    )
