"""The connections and health state of one endpoint."""

from __future__ import annotations

import asyncio
import ssl
from typing import Any

from pyqwest import Client as HTTPClient

from . import _http
from ._breaker import Breaker
from ._services import (
    AdminServiceClient,
    ClusterServiceClient,
    LockServiceClient,
    SessionServiceClient,
)

DISTRUST = 10 * 10**9  # ns for which a failed endpoint is not followed as the leader
REDIAL_FIRST = 10**9  # ns
REDIAL_MOST = 30 * 10**9  # ns
RESPONSE_BYTES = 64 << 20


class Clients:
    """The service stubs of one endpoint, which share a connection pool."""

    def __init__(self, base: str, tls: ssl.SSLContext | None) -> None:
        self.http = _http.Transport(base, tls)
        self.redialled: int | None = None  # when the pool was last reset, ns
        options: dict[str, Any] = {
            "http_client": HTTPClient(self.http),
            "send_compression": None,  # messages are small
            "accept_compression": (),
            "read_max_bytes": RESPONSE_BYTES,
        }
        self.lock = LockServiceClient(base, **options)
        self.session = SessionServiceClient(base, **options)
        self.cluster = ClusterServiceClient(base, **options)
        self.admin = AdminServiceClient(base, **options)


class Node:
    """One node's address, with its circuit breaker and separate control and data connections."""

    def __init__(self, base: str, breaker: Breaker, tls: ssl.SSLContext | None) -> None:
        self.base, self.breaker = base, breaker
        self.control, self.data = Clients(base, tls), Clients(base, tls)
        self.draws_at = 0  # earliest time at which the event stream may move here, ns
        self.reachable = False  # configured or has responded, and has not failed since
        self.term = 0  # the highest Raft term that it is known to have reached
        self.check_at = 0  # earliest time of the next probe, ns
        self.cuts: set[asyncio.Future[None]] = set()  # one per long-running attempt in flight
        self._redial_after = REDIAL_FIRST
        self._in_vain = False  # no response since the last redial
        self._distrusted = 0

    def clients(self, control: bool) -> Clients:
        return self.control if control else self.data

    def failed(self, now: int, control: bool) -> None:
        """Record a network failure, and reset the affected pool so that it resolves the host again.

        The other pool may still be healthy. Resets back off from 1 s to 30 s while the node stays
        silent, because it may be overloaded.
        """
        self._distrusted, self.reachable = now + DISTRUST, False
        late = self.clients(control)
        if late.redialled is None or now - late.redialled >= self._redial_after:
            if self._in_vain:
                self._redial_after = min(2 * self._redial_after, REDIAL_MOST)
            late.redialled, self._in_vain = now, True
            late.http.redial()

    def answered(self) -> None:
        """Reset the redial backoff."""
        self._redial_after, self._in_vain = REDIAL_FIRST, False

    def observe(self, term: int) -> None:
        self.term = max(self.term, term)

    def trusted(self, now: int) -> bool:
        return now >= self._distrusted

    def close(self) -> None:
        self.control.http.close()
        self.data.http.close()
