"""A fork-safe HTTP/1.1 connection pool for the Connect client, built on asyncio and h11.

Connect's default HTTP engine uses process-wide threads. A forked child does not inherit them, so
its first call would hang. This pool belongs to one client, and a child simply creates a new one
(ADR 14).
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import os
import random
import socket
import ssl
from collections.abc import AsyncGenerator
from urllib.parse import urlsplit

import h11
from pyqwest import Headers, Request, Response

from ._engine import Awaiting, Latch, within
from ._threads import start_thread, unpatched

CONNECT_TIMEOUT = 12.0  # seconds; equals the max attempt timeout (ADR 36)
ROUND = 2.0  # seconds within which every address of a host is tried
UNREAD_MOST = 256 << 10  # unread bytes at which a connection applies backpressure
IDLE_MOST = 4
SURPLUS_FOR = 1.0  # seconds for which extra idle connections are kept for the next burst
HEADER_BYTES_MOST = 64 << 10
KEEP_ALIVE_AFTER = 5  # idle seconds before and between TCP keepalive probes


class Transport:
    """The connections to one endpoint. Each call in flight has its own connection."""

    def __init__(self, base_url: str, tls: ssl.SSLContext | None = None) -> None:
        url = urlsplit(base_url)
        self._host = url.hostname or ""
        self._secure = url.scheme == "https"
        self._port = url.port or (443 if self._secure else 80)
        self._authority = url.netloc
        self._context = tls
        self._idle: list[_Connection] = []
        self._all: set[_Connection] = set()
        self._generation = 0
        self._lookup: _Lookup | None = None  # the latest lookup, shared by concurrent calls
        self._trimming: asyncio.TimerHandle | None = None

    async def execute(self, request: Request) -> Response:
        """Send a request and return its streaming response. Implements pyqwest's transport."""
        connection = await self._take()
        try:
            return await self._exchange(connection, request)
        except BaseException:
            self._drop(connection)
            raise

    async def _exchange(self, connection: _Connection, request: Request) -> Response:
        body = request.content
        if not isinstance(body, bytes):
            body = b"".join([bytes(part) async for part in body])
        url = urlsplit(request.url)
        headers = [(name, value) for name, value in request.headers.items()]
        headers.append(("host", self._authority))
        headers.append(("content-length", str(len(body))))
        head = await connection.ask(request.method, url.path, headers, body)
        answer = Headers([(n.decode("ascii"), v.decode("latin-1")) for n, v in head.headers])
        content = self._content(connection)
        await content.__anext__()
        return Response(status=head.status_code, headers=answer, content=content)

    async def _content(self, connection: _Connection) -> AsyncGenerator[bytes, None]:
        """Yield the response body. The connection is reused only if the body is read completely."""
        try:
            # _exchange consumes this item. Closing an unstarted generator would skip the cleanup.
            yield b""
            while (chunk := await connection.chunk()) is not None:
                yield chunk
        except BaseException:
            self._drop(connection)
            raise
        self._give_back(connection)

    async def _take(self) -> _Connection:
        while self._idle:
            connection = self._idle.pop()
            if connection.usable():
                return connection
            self._drop(connection)
        try:
            return await within(self._connect(), CONNECT_TIMEOUT)
        except asyncio.TimeoutError:
            raise ConnectionError(f"no connection to {self._authority} in time") from None

    async def _connect(self) -> _Connection:
        """Try each address with a short timeout, so that a blackholed one cannot hide the others.

        The last address gets all the remaining time.
        """
        addresses = await self._addresses()
        if not addresses:
            raise ConnectionError(f"{self._host} has no address")
        for address in addresses[:-1]:
            with contextlib.suppress(OSError, asyncio.TimeoutError):
                return await self._connect_to(address, ROUND / len(addresses))
        return await self._connect_to(addresses[-1], None)

    async def _addresses(self) -> list[str]:
        with contextlib.suppress(ValueError):
            ipaddress.ip_address(self._host)
            return [self._host]
        lookup = self._lookup
        if lookup is None or lookup.done.is_set():
            lookup = self._lookup = _Lookup(self._host, self._port)
        await Awaiting().wait(lookup.done)
        if lookup.error is not None:
            raise lookup.error
        return _shuffled(lookup.found)

    async def _connect_to(self, address: str, share: float | None) -> _Connection:
        if self._secure and self._context is None:
            self._context = ssl.create_default_context()
        connection = _Connection(self._generation)
        self._all.add(connection)
        opening = asyncio.get_running_loop().create_connection(
            lambda: connection,
            address,
            self._port,
            ssl=self._context if self._secure else None,
            server_hostname=self._host if self._secure else None,
        )
        try:
            await within(opening, share)
        except BaseException:
            self._drop(connection)
            raise
        return connection

    def _give_back(self, connection: _Connection) -> None:
        current = connection.generation == self._generation
        if current and connection.again():
            self._idle.append(connection)
        else:
            self._drop(connection)
        if len(self._idle) > IDLE_MOST and self._trimming is None:
            self._trimming = asyncio.get_running_loop().call_later(SURPLUS_FOR, self._trim)

    def _trim(self) -> None:
        self._trimming = None
        for connection in self._idle[:-IDLE_MOST]:
            self._drop(connection)
        del self._idle[:-IDLE_MOST]

    def _drop(self, connection: _Connection) -> None:
        self._all.discard(connection)
        connection.close()

    def redial(self) -> None:
        """Make future calls resolve the host and connect again. Calls in flight are unaffected."""
        self._generation += 1
        for connection in self._idle:
            self._drop(connection)
        self._idle.clear()

    def close(self) -> None:
        """Close every connection."""
        if self._trimming is not None:
            self._trimming.cancel()
        self._idle.clear()
        for connection in list(self._all):
            self._drop(connection)


def _shuffled(addresses: list[str]) -> list[str]:
    """Shuffle addresses, so that a partitioned node is not always tried first (HF-11.7).

    The system's preferred address family stays in front.
    """
    # SystemRandom is unaffected by an application that calls random.seed().
    mixed = random.SystemRandom().sample(addresses, len(addresses))
    return sorted(mixed, key=lambda address: (":" in address) != (":" in addresses[0]))


class _Lookup:
    """Resolves a host name on a dedicated thread.

    asyncio's executor rejects work after the main thread has returned, although other threads may
    still be using the client.
    """

    def __init__(self, host: str, port: int) -> None:
        self.done = Latch()
        self.found: list[str] = []
        self.error: Exception | None = None
        try:
            start_thread(f"resolve {host}", lambda: self._ask(host, port))
        except RuntimeError:  # Python 3.12 starts no threads during interpreter exit
            self._ask(host, port)

    def _ask(self, host: str, port: int) -> None:
        try:
            found = unpatched("socket", "getaddrinfo")(host, port, type=socket.SOCK_STREAM)
            self.found = list(dict.fromkeys(str(address[0]) for *_, address in found))
        except Exception as e:
            self.error = e
        self.done.set()


class _Connection(asyncio.Protocol):
    """One HTTP/1.1 connection.

    It avoids asyncio streams, whose destructors would touch the parent's event loop in a forked
    child.
    """

    def __init__(self, generation: int) -> None:
        self.generation = generation
        self._pid = os.getpid()
        self._http = h11.Connection(h11.CLIENT, max_incomplete_event_size=HEADER_BYTES_MOST)
        self._transport: asyncio.Transport | None = None
        self._more: asyncio.Future[None] | None = None
        self._unread = 0
        self._ended = False
        self._error: BaseException | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        raw = transport.get_extra_info("socket")
        if raw is None:
            return
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for option in ("TCP_KEEPIDLE", "TCP_KEEPINTVL"):
            if hasattr(socket, option):
                raw.setsockopt(socket.IPPROTO_TCP, getattr(socket, option), KEEP_ALIVE_AFTER)

    def data_received(self, data: bytes) -> None:
        self._http.receive_data(data)
        self._unread += len(data)
        if self._unread > UNREAD_MOST and self._transport is not None:
            self._transport.pause_reading()  # resumed by _next_event
        self._wake()

    def eof_received(self) -> None:
        self._end(None)

    def connection_lost(self, exc: BaseException | None) -> None:
        self._end(exc)

    def _end(self, exc: BaseException | None) -> None:
        if not self._ended:
            self._ended, self._error = True, exc
            if exc is None:
                self._http.receive_data(b"")
        self._wake()

    def _wake(self) -> None:
        if self._more is not None and not self._more.done():
            self._more.set_result(None)

    async def ask(
        self, method: str, path: str, headers: list[tuple[str, str]], body: bytes
    ) -> h11.Response:
        parts = [
            self._http.send(h11.Request(method=method, target=path, headers=headers)),
            self._http.send(h11.Data(data=body)),
            self._http.send(h11.EndOfMessage()),
        ]
        assert self._transport is not None
        self._transport.write(b"".join(part for part in parts if part))
        while True:
            event = await self._next()
            if isinstance(event, h11.Response):
                return event

    async def chunk(self) -> bytes | None:
        """Return the next chunk of the body, or None at its end."""
        while True:
            event = await self._next()
            if isinstance(event, h11.Data):
                return bytes(event.data)
            if isinstance(event, h11.EndOfMessage):
                return None

    async def _next(self) -> object:
        while True:
            try:
                event = self._http.next_event()
            except h11.RemoteProtocolError as e:
                raise ConnectionError(f"the connection broke: {e}") from e
            if event is not h11.NEED_DATA:
                if isinstance(event, h11.ConnectionClosed) or event is h11.PAUSED:
                    raise ConnectionError("the connection was closed before the answer")
                return event
            if self._ended:
                raise ConnectionError("the connection broke") from self._error
            self._unread = 0
            if self._transport is not None:
                self._transport.resume_reading()
            self._more = asyncio.get_running_loop().create_future()
            await self._more

    def usable(self) -> bool:
        return not self._ended and self._transport is not None and not self._transport.is_closing()

    def again(self) -> bool:
        if self._http.our_state is h11.DONE and self._http.their_state is h11.DONE:
            self._http.start_next_cycle()
            return self.usable()
        return False

    def close(self) -> None:
        if self._transport is None:
            return
        raw = self._transport.get_extra_info("socket")
        if raw is not None and self._pid == os.getpid():
            with contextlib.suppress(OSError):
                raw.shutdown(socket.SHUT_RDWR)  # A forked child may also have the socket open.
        self._transport.abort()
