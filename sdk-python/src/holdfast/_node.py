"""The connections to one node, and what the client knows about it."""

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

DISTRUST = 10 * 10**9  # how long the address of a leader that failed is not followed, ns
REDIAL_FIRST, REDIAL_MOST = (
    10**9,
    30 * 10**9,
)  # how often an endpoint's connections are given up, ns
RESPONSE_BYTES = 64 << 20


class Clients:
    """The services of one node over connections of their own."""

    def __init__(self, base: str, tls: ssl.SSLContext | None) -> None:
        self.http = _http.Transport(base, tls)
        self.redialled: int | None = None  # when its connections were last given up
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
    """One endpoint: its breaker and its connections."""

    def __init__(self, base: str, breaker: Breaker, tls: ssl.SSLContext | None) -> None:
        self.base, self.breaker = base, breaker
        self.control, self.data = Clients(base, tls), Clients(base, tls)
        self.draws_at = 0  # when it may draw the events again
        self.reachable = False  # it was given or has answered, and has not failed since
        self.term = 0  # the highest Raft term that it is known to have reached
        self.check_at = 0  # when it may be checked again
        self.cuts: set[asyncio.Future[None]] = set()  # what ends each long attempt that is here
        self._redial_after = REDIAL_FIRST
        self._in_vain = False  # it has answered nothing since
        self._distrusted = 0

    def clients(self, control: bool) -> Clients:
        return self.control if control else self.data

    def failed(self, now: int, control: bool) -> None:
        """Note a failure on the way: the name is resolved again before the next call of this kind (what
        was late for one may be on time for the other), but ever more rarely while the node answers
        nothing, since it may have too much to do."""
        self._distrusted, self.reachable = now + DISTRUST, False
        late = self.clients(control)
        if late.redialled is None or now - late.redialled >= self._redial_after:
            if self._in_vain:
                self._redial_after = min(2 * self._redial_after, REDIAL_MOST)
            late.redialled, self._in_vain = now, True
            late.http.redial()

    def answered(self) -> None:
        """Note that it answers."""
        self._redial_after, self._in_vain = REDIAL_FIRST, False

    def observe(self, term: int) -> None:
        self.term = max(self.term, term)

    def trusted(self, now: int) -> bool:
        return now >= self._distrusted

    def close(self) -> None:
        self.control.http.close()
        self.data.http.close()
