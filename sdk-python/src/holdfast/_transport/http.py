"""A fork-safe HTTP/1.1 connection pool for the Connect client, built on asyncio and h11.

Connect's default HTTP engine uses process-wide threads. A forked child does not inherit them, so
its first call would hang. This pool belongs to one client, and a child simply creates a new one.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import ssl
from collections.abc import AsyncGenerator, Awaitable, Callable
from urllib.parse import urlsplit

import h11
from pyqwest import Headers, Request, Response

from .._runtime.engine import with_timeout
from .command import before_send
from .credentials import Credentials

CONNECT_TIMEOUT = 12.0  # seconds; equals the max attempt timeout
MAX_UNREAD_BYTES = 256 << 10  # unread bytes at which a connection applies backpressure
MAX_IDLE_CONNECTIONS = 4
IDLE_TRIM_DELAY = 1.0  # seconds for which extra idle connections are kept for the next burst
MAX_HEADER_BYTES = 64 << 10
KEEP_ALIVE_AFTER = 5  # idle seconds before and between TCP keepalive probes

Locate = Callable[[], Awaitable[str]]


class ConnectionPool:
    """The connections to one endpoint. Each call in flight has its own connection.

    `locate` returns the address to connect to. The URL's host stays in the Host header and in TLS.
    """

    def __init__(self, base_url: str, credentials: Credentials, locate: Locate | None) -> None:
        url = urlsplit(base_url)
        self._host = url.hostname or ""
        self._secure = url.scheme == "https"
        self._port = url.port or (443 if self._secure else 80)
        self._authority = url.netloc
        self._credentials = credentials
        self._context: ssl.SSLContext | None = None
        self._idle: list[_Connection] = []
        self._all: set[_Connection] = set()
        self._generation = 0
        self._draining = False
        self._locate = locate
        self._trim_timer: asyncio.TimerHandle | None = None

    async def execute(self, request: Request) -> Response:
        """Send a request and return its streaming response. Implements pyqwest's transport."""
        tls = self._credentials.cached().tls
        if tls is not None and tls is not self._context:
            self._context = tls
            self.redial()  # A connection keeps the certificate of its handshake (HF-11.15).
        connection = await self._checkout()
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
        if token := self._credentials.cached().token:
            headers.append(("authorization", f"Bearer {token}"))
        if epoch := self._credentials.incarnation.epoch:
            headers.append(("holdfast-min-epoch", str(epoch)))  # HF-11.21
        before_send()
        response = await connection.send_request(request.method, url.path, headers, body)
        response_headers = Headers(
            [(n.decode("ascii"), v.decode("latin-1")) for n, v in response.headers]
        )
        content = self._read_body(connection)
        await content.__anext__()
        return Response(status=response.status_code, headers=response_headers, content=content)

    async def _read_body(self, connection: _Connection) -> AsyncGenerator[bytes, None]:
        """Yield the response body. The connection is reused only if the body is read completely."""
        try:
            # _exchange consumes this item. Closing an unstarted generator would skip the cleanup.
            yield b""
            while (chunk := await connection.read_chunk()) is not None:
                yield chunk
        except BaseException:
            self._drop(connection)
            raise
        self._checkin(connection)

    async def _checkout(self) -> _Connection:
        while self._idle:
            connection = self._idle.pop()
            if connection.is_open():
                return connection
            self._drop(connection)
        try:
            return await with_timeout(self._connect(), CONNECT_TIMEOUT)
        except asyncio.TimeoutError:
            raise ConnectionError(f"timed out connecting to {self._authority}") from None

    async def _connect(self) -> _Connection:
        address = self._host if self._locate is None else await self._locate()
        if self._secure and self._context is None:
            self._context = ssl.create_default_context()
        connection = _Connection(self._generation)
        self._all.add(connection)
        connecting = asyncio.get_running_loop().create_connection(
            lambda: connection,
            address,
            self._port,
            ssl=self._context if self._secure else None,
            server_hostname=self._host if self._secure else None,
        )
        try:
            await connecting
        except BaseException:
            self._drop(connection)
            raise
        return connection

    def _checkin(self, connection: _Connection) -> None:
        current = connection.generation == self._generation and not self._draining
        if current and connection.reset_for_reuse():
            self._idle.append(connection)
        else:
            self._drop(connection)
        if len(self._idle) > MAX_IDLE_CONNECTIONS and self._trim_timer is None:
            self._trim_timer = asyncio.get_running_loop().call_later(IDLE_TRIM_DELAY, self._trim)

    def _trim(self) -> None:
        self._trim_timer = None
        for connection in self._idle[:-MAX_IDLE_CONNECTIONS]:
            self._drop(connection)
        del self._idle[:-MAX_IDLE_CONNECTIONS]

    def _drop(self, connection: _Connection) -> None:
        self._all.discard(connection)
        connection.close()

    def redial(self) -> None:
        """Make future calls connect again. Calls in flight are unaffected."""
        self._generation += 1
        for connection in self._idle:
            self._drop(connection)
        self._idle.clear()

    def drain(self) -> None:
        """Close the idle connections, and from now on every other one when its call ends."""
        self._draining = True
        self.redial()

    def close(self) -> None:
        """Close every connection."""
        if self._trim_timer is not None:
            self._trim_timer.cancel()
        self._idle.clear()
        for connection in list(self._all):
            self._drop(connection)


class _Connection(asyncio.Protocol):
    """One HTTP/1.1 connection.

    It avoids asyncio streams, whose destructors would touch the parent's event loop in a forked
    child.
    """

    def __init__(self, generation: int) -> None:
        self.generation = generation
        self._pid = os.getpid()
        self._http = h11.Connection(h11.CLIENT, max_incomplete_event_size=MAX_HEADER_BYTES)
        self._transport: asyncio.Transport | None = None
        self._readable: asyncio.Future[None] | None = None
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
        if self._unread > MAX_UNREAD_BYTES and self._transport is not None:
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
        if self._readable is not None and not self._readable.done():
            self._readable.set_result(None)

    async def send_request(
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
            event = await self._next_event()
            if isinstance(event, h11.Response):
                return event

    async def read_chunk(self) -> bytes | None:
        """Return the next chunk of the body, or None at its end."""
        while True:
            event = await self._next_event()
            if isinstance(event, h11.Data):
                return bytes(event.data)
            if isinstance(event, h11.EndOfMessage):
                return None

    async def _next_event(self) -> object:
        while True:
            try:
                event = self._http.next_event()
            except h11.RemoteProtocolError as e:
                raise ConnectionError(f"connection lost: {e}") from e
            if event is not h11.NEED_DATA:
                if isinstance(event, h11.ConnectionClosed) or event is h11.PAUSED:
                    raise ConnectionError("the connection was closed before the response")
                return event
            if self._ended:
                raise ConnectionError("connection lost") from self._error
            self._unread = 0
            if self._transport is not None:
                self._transport.resume_reading()
            self._readable = asyncio.get_running_loop().create_future()
            await self._readable

    def is_open(self) -> bool:
        return not self._ended and self._transport is not None and not self._transport.is_closing()

    def reset_for_reuse(self) -> bool:
        if self._http.our_state is h11.DONE and self._http.their_state is h11.DONE:
            self._http.start_next_cycle()
            return self.is_open()
        return False

    def close(self) -> None:
        if self._transport is None:
            return
        raw = self._transport.get_extra_info("socket")
        if raw is not None and self._pid == os.getpid():
            with contextlib.suppress(OSError):
                raw.shutdown(socket.SHUT_RDWR)  # A forked child may also have the socket open.
        self._transport.abort()
