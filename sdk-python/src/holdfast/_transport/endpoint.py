"""The connections and health state of one endpoint."""

import asyncio
import ipaddress
import re
from urllib.parse import urlsplit

from .._errors import InvalidArgumentError
from .breaker import Breaker
from .credentials import Credentials
from .http import ConnectionPool, Locate
from .resolver import Resolver
from .services import (
    AdminServiceClient,
    ClusterServiceClient,
    LockServiceClient,
    SessionServiceClient,
)

DISTRUST_PERIOD = 10 * 10**9  # ns for which a failed endpoint is not followed as the leader
MIN_REDIAL_INTERVAL = 10**9  # ns
MAX_REDIAL_INTERVAL = 30 * 10**9  # ns


_ENDPOINT = re.compile(
    r"(?:(?P<scheme>https?)://)?"
    r"(?P<host>[\w-]+(?:\.[\w-]+)*\.?|\[(?P<ipv6>[0-9a-f:.]+)\])"
    r"(?P<port>:[0-9]{1,5})?"
    r"(?P<prefix>(?:/[\w.~-]+)*)/*",
    re.ASCII | re.IGNORECASE,
)


def parse_endpoint(text: str) -> str:
    """Normalize an endpoint to a base URL, or raise `InvalidArgumentError` (HF-11.34)."""
    match = _ENDPOINT.fullmatch(text.strip()) if isinstance(text, str) else None
    if match is None or not _is_valid(match):
        # User information and queries may contain secrets.
        shown = re.sub(r"(?s)[?#].*", "?...", re.sub(r"(?s).*@", "...@", str(text)))
        raise InvalidArgumentError(
            f"endpoints: {shown!r} is not of the form [http[s]://]HOST[:PORT][/PREFIX]",
            field="endpoints",
            hint='use a URL such as "http://127.0.0.1:7480"',
        )
    origin = f"{match['scheme'] or 'http'}://{match['host']}{match['port'] or ''}"
    return origin.lower() + match["prefix"]


def _is_valid(match: re.Match[str]) -> bool:
    try:
        ipaddress.IPv6Address(match["ipv6"] or "::")
    except ValueError:
        return False
    port = int((match["port"] or ":80")[1:])
    return 0 < port < 65536 and {".", ".."}.isdisjoint(match["prefix"].split("/"))


class Stubs:
    """The service stubs of one endpoint, which share a connection pool."""

    def __init__(self, base: str, credentials: Credentials, locate: Locate | None = None) -> None:
        self.credentials = credentials
        self.http = ConnectionPool(base, credentials, locate)
        self.redialled_at: int | None = None  # when the pool was last reset, ns
        self.lock = LockServiceClient(self.http)
        self.session = SessionServiceClient(self.http)
        self.cluster = ClusterServiceClient(self.http)
        self.admin = AdminServiceClient(self.http)


class Endpoint:
    """One node's address, with its circuit breaker and separate control and data connections."""

    def __init__(
        self,
        base: str,
        breaker: Breaker,
        credentials: Credentials,
        address: str,
        resolver: Resolver | None,
    ) -> None:
        self.base, self.breaker, self.credentials = base, breaker, credentials
        self.resolver = resolver  # of the host, if that is a name; its endpoints share it
        self.address = ""  # empty until the first lookup of a name has succeeded
        self.address_url = ""  # `base`, with the address as its host
        if address:
            self.bind(address)
        self.control = Stubs(base, credentials, self._locate)
        self.data = Stubs(base, credentials, self._locate)
        self.retired = False  # the name no longer has this address
        self.responding = False  # the latest attempt has had a response
        self.next_stream_move_at = 0  # earliest time at which the event stream may move here, ns
        self.reachable = False  # configured or has responded, and has not failed since
        self.term = 0  # the highest Raft term that it is known to have reached
        self.led = False  # whether it was the leader in that term
        self.next_probe_at = 0  # earliest time of the next probe, ns
        self.aborts: set[asyncio.Future[None]] = set()  # one per long-running attempt in flight
        self._redial_interval = MIN_REDIAL_INTERVAL
        self._silent_since_redial = False  # no response since the last redial
        self._distrusted_until = 0

    def __str__(self) -> str:
        return f"{self.base} ({self.address})" if self.resolver and self.address else self.base

    def bind(self, address: str) -> None:
        url = urlsplit(self.base)
        host = f"[{address}]" if ":" in address else address
        self.address = address
        self.address_url = url._replace(netloc=f"{host}:{url.port}" if url.port else host).geturl()

    async def _locate(self) -> str:
        if self.resolver is not None:
            await self.resolver.ready()
        return self.address

    def refresh_addresses(self) -> None:
        """Resolve the host again in the background, if it is a name."""
        if self.resolver is not None:
            self.resolver.refresh()

    def stubs(self, control: bool) -> Stubs:
        return self.control if control else self.data

    def record_failure(self, now: int, control: bool) -> None:
        """Record a network failure, resolve the host again, and reset the affected pool.

        The other pool may still be healthy. Resets back off from 1 s to 30 s while the node stays
        silent, because it may be overloaded.
        """
        self._distrusted_until, self.reachable = now + DISTRUST_PERIOD, False
        self.responding = False
        self.refresh_addresses()
        stubs = self.stubs(control)
        if stubs.redialled_at is None or now - stubs.redialled_at >= self._redial_interval:
            if self._silent_since_redial:
                self._redial_interval = min(2 * self._redial_interval, MAX_REDIAL_INTERVAL)
            stubs.redialled_at, self._silent_since_redial = now, True
            stubs.http.redial()

    def record_response(self) -> None:
        """Reset the redial backoff."""
        self.responding = True
        self._redial_interval, self._silent_since_redial = MIN_REDIAL_INTERVAL, False

    def observe(self, term: int, *, leads: bool) -> None:
        if term >= self.term:
            self.term, self.led = term, leads

    def trusted(self, now: int) -> bool:
        return now >= self._distrusted_until

    def drain(self) -> None:
        """Close each connection once its call has ended."""
        self.control.http.drain()
        self.data.http.drain()

    def close(self) -> None:
        if self.resolver is not None:
            self.resolver.close()
        self.control.http.close()
        self.data.http.close()
