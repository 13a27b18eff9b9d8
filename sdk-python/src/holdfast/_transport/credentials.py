"""A client's token and TLS settings, and their refresh after a rejection (HF-11.14 to HF-11.16)."""

import codecs
import contextlib
import ipaddress
import json
import os
import re
import ssl
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from .._errors import HoldfastError, InvalidArgumentError, Reason
from .._runtime import clock
from .incarnation import Incarnation
from .token_sources import CallbackToken, FilePath, TokenCallback, WatchedFiles, parse_token

MAX_TOKEN_WAIT = 5.0  # seconds for which a call waits for a token callback
MIN_BLOCKED_TIME = 1.0  # seconds after which a blocking call is taken to have been accepted

# Matches an admin token, an API token, a JWT or a PEM-encoded private key.
_SECRET = re.compile(r"hf[at]_[0-9a-f_]{64}|eyJ[\w-]+\.eyJ|PRIVATE KEY-----")


@dataclass(frozen=True)
class TLSFiles:
    """Paths of PEM files. When they change, the client reconnects and keeps its locks (HF-11.15)."""

    ca: FilePath | None = None
    """The CA bundle used to verify the server. Default: system roots."""
    cert: FilePath | None = None
    """The client certificate. Default: none."""
    key: FilePath | None = None
    """Its unencrypted private key. Default: in `cert`."""


@dataclass(frozen=True)
class Credential:
    """What one attempt authenticates with."""

    token: str = field(repr=False)
    tls: ssl.SSLContext | None


class Credentials:
    """Provides the current credential. Its coroutines run on the engine thread."""

    def __init__(
        self,
        token: str | WatchedFiles[str] | CallbackToken = "",
        tls: ssl.SSLContext | WatchedFiles[ssl.SSLContext] | None = None,
        insecure: bool = False,
    ) -> None:
        self._token, self._tls, self._insecure = token, tls, insecure
        self.callback = token if isinstance(token, CallbackToken) else None
        self.incarnation = Incarnation()  # Like the token, its epoch goes with every request.
        self.has_token = bool(token)

    def for_cluster(self, cluster_id: str) -> Credentials:
        """Return the same credentials with the incarnation of another cluster."""
        other = Credentials(self._token, self._tls, self._insecure)
        other.incarnation.cluster_id = cluster_id
        return other

    def check_endpoint(self, base: str) -> str:
        """Return a base URL, or raise `InvalidArgumentError` if it must not be used."""
        if base.startswith("https://"):
            return base
        if self._tls is not None:
            raise InvalidArgumentError(
                f"endpoints: {base!r} would connect in plaintext although tls is set",
                field="endpoints",
                hint="start every endpoint with https://",
            )
        if self._token and not self._insecure and not _is_loopback(base):
            raise InvalidArgumentError(
                f"endpoints: {base!r} would receive the auth token in plaintext",
                field="endpoints",
                hint="use https://, or pass insecure_auth=True if the network encrypts the traffic",
            )
        return base

    def cached(self, reload: bool = False) -> Credential:
        """Return the credential without waiting for a callback."""
        token, tls = self._token, self._tls
        if not isinstance(token, str):
            token = token.get(reload) if isinstance(token, WatchedFiles) else token.token
        return Credential(token, tls.get(reload) if isinstance(tls, WatchedFiles) else tls)

    def peek(self) -> Credential | None:
        """Return the credential, or None if a refresh is due. Any thread may call this."""
        token, tls = self._token, self._tls
        if not isinstance(token, str):
            if token.is_due():
                return None
            token = token.value if isinstance(token, WatchedFiles) else token.token
        if isinstance(tls, WatchedFiles):
            return None if tls.is_due() else Credential(token, tls.value)
        return Credential(token, tls)

    async def get(
        self, timeout: float = MAX_TOKEN_WAIT, rejected: Credential | None = None
    ) -> Credential:
        """Return the cached credential, or the newest one if the server has `rejected` one."""
        if self.callback is not None:
            await self.callback.ensure(
                min(timeout, MAX_TOKEN_WAIT), rejected.token if rejected else ""
            )
        return self.cached(reload=rejected is not None)

    async def call[T](
        self,
        send: Callable[[], Awaitable[T]],
        timeout: float = MAX_TOKEN_WAIT,
        blocking: bool = False,
        used: Credential | None = None,
    ) -> T:
        """Call `send`, and once more if it is rejected and a refresh changes the credential.

        The wait for a token is not part of `send`, so it never counts against an endpoint. `used` is
        the credential of a request that is already under way.
        """
        used, retried = used or await self.get(timeout), False
        while True:
            started = clock.monotonic()
            try:
                return await send()
            except HoldfastError as e:
                if e.reason is not Reason.UNAUTHENTICATED:
                    raise
                # A call that blocked may outlive any number of credentials.
                if retried and not (blocking and clock.monotonic() - started >= MIN_BLOCKED_TIME):
                    raise
                rejected, used, retried = used, await self.get(timeout, used), True
                if used == rejected:
                    raise


def load_token(
    token: str | TokenCallback | None, path: FilePath | None
) -> str | WatchedFiles[str] | CallbackToken:
    """Return the token source for the client's options or, without any, for the environment."""
    token_name, path_name = "auth_token", "auth_token_file"
    if token is None and path is None:
        token_name, path_name = "HOLDFAST_AUTH_TOKEN", "HOLDFAST_AUTH_TOKEN_FILE"
        token, path = os.environ.get(token_name), os.environ.get(path_name) or None
    if path is not None:
        with _validating(path_name):
            if token:
                raise ValueError(f"cannot be combined with {token_name}")
            paths: list[FilePath] = [_absolute(path)]
            return WatchedFiles(paths, lambda data: parse_token(_decode(data[0])))
    if callable(token):
        return CallbackToken(token)
    with _validating(token_name):
        return parse_token(token) if token else ""


def tls_option(
    tls: ssl.SSLContext | TLSFiles | None, bases: list[str]
) -> ssl.SSLContext | TLSFiles | None:
    """Return the client's option or, without it, the files that the environment names."""
    if tls is None and not all(b.startswith("http://") and _is_loopback(b) for b in bases):
        tls = TLSFiles(*(os.environ.get(f"HOLDFAST_{n}") for n in ("CACERT", "CERT", "KEY")))
    return tls


def load_tls(
    tls: ssl.SSLContext | TLSFiles | None,
) -> ssl.SSLContext | WatchedFiles[ssl.SSLContext] | None:
    """Return the TLS source for the result of `tls_option`."""
    if tls is None or isinstance(tls, ssl.SSLContext):
        return tls
    with _validating("tls"):
        if not isinstance(tls, TLSFiles):
            raise ValueError("must be an ssl.SSLContext or TLSFiles, such as TLSFiles(ca=path)")
        ca, cert, key = (_absolute(p) if p else None for p in (tls.ca, tls.cert, tls.key))

    paths: list[FilePath] = [path for path in (ca, cert, key) if path]

    def parse(contents: list[bytes]) -> ssl.SSLContext:
        for path, data in zip(paths, contents, strict=True):
            # OpenSSL opens the files itself, and skips only the byte order mark of UTF-8.
            if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
                raise ValueError(f"{path} is encoded in UTF-16; save it as UTF-8")
        context = ssl.create_default_context(cafile=ca)
        if cert:
            context.load_cert_chain(cert, key, password="")  # Never prompt on the terminal.
        elif key:
            raise ValueError("a private key requires a client certificate")
        return context

    with _validating("tls"):
        return WatchedFiles(paths, parse) if paths else None


def _decode(data: bytes) -> str:
    """Decode a file that may have a byte order mark, as Windows editors and shells add."""
    return data.decode(json.detect_encoding(data), "replace")


def _absolute(path: FilePath) -> str:
    if _SECRET.search(os.fsdecode(path)):  # The error from opening it would reveal it.
        raise ValueError("expected the path of a file, not the token or key itself")
    return os.path.abspath(path)


@contextlib.contextmanager
def _validating(option: str) -> Iterator[None]:
    try:
        yield
    except (OSError, ValueError) as e:
        raise InvalidArgumentError(f"{option}: {e}", field=option) from None


def _is_loopback(base: str) -> bool:
    host = urlsplit(base).hostname or ""
    try:
        return host in ("localhost", "::1") or ipaddress.IPv4Address(host).is_loopback
    except ValueError:
        return False
