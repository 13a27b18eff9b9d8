"""The network of a simulated test. Only the test's own listeners and server can be reached."""

import asyncio
import errno
import itertools
import select
import socket
import ssl
from collections.abc import Awaitable, Callable
from typing import Any
from urllib.parse import urlsplit

import pytest

from holdfast._transport.connection import Connection
from holdfast._transport.resolver import is_address

Serve = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]
LONG_CALLS = (b"/Acquire ", b"/AwaitLeader ")  # A node may take any time to answer these.

_open, _send, _getaddrinfo = Connection.open, Connection.send, socket.getaddrinfo


class Network:
    """Connects the SDK to listeners through socket pairs, which deliver without a delay."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, server_url: str = "") -> None:
        self._server = urlsplit(server_url).hostname, urlsplit(server_url).port
        self._listeners: dict[tuple[str, int], Callable[[socket.socket], object]] = {}
        self._ports = itertools.count(1000)
        self._serving: set[asyncio.Task[None]] = set()  # The loop keeps only weak references.
        self._calling: set[Connection] = set()
        monkeypatch.setattr(Connection, "open", lambda *args: self._open(*args))
        monkeypatch.setattr(Connection, "send", lambda *args: self._send(*args))
        monkeypatch.setattr(socket, "getaddrinfo", _look_up)

    def listen(self, serve: Serve, host: str = "127.0.0.1", port: int | None = None) -> str:
        """Serve connections on the running event loop, and return the base URL."""
        loop, port = asyncio.get_running_loop(), port or next(self._ports)

        async def accept(sock: socket.socket) -> None:
            await serve(*await asyncio.open_connection(sock=sock))

        def start(sock: socket.socket) -> None:
            self._serving.add(loop.create_task(accept(sock)))

        self._listeners[host, port] = lambda sock: loop.call_soon_threadsafe(start, sock)
        return f"http://{host}:{port}"

    def refuse(self, url: str) -> None:
        """Stop listening. The open connections stay."""
        del self._listeners[urlsplit(url).hostname, urlsplit(url).port]

    def awaits_response(self) -> bool:
        """Report whether a response, or the start of a stream, has yet to arrive."""
        self._calling = {c for c in self._calling if not _is_answered(c)}
        return any(not select.select([c.socket], [], [], 0)[0] for c in self._calling)

    async def _open(
        self, connection: Connection, address: str, port: int, tls: ssl.SSLContext | None, host: str
    ) -> None:
        if (address, port) == self._server:
            self._calling.add(connection)
            await _open(connection, address, port, tls, host)
        elif accept := self._listeners.get((address, port)):
            connection.socket.close()
            connection.socket, peer = socket.socketpair()
            connection.socket.setblocking(False)
            accept(peer)
        else:
            raise ConnectionRefusedError(errno.ECONNREFUSED, "nothing listens there")

    def _send(self, connection: Connection, request: bytes) -> None:
        _send(connection, request)
        if any(call in request[: request.index(b"\r\n")] for call in LONG_CALLS):
            self._calling.discard(connection)
        else:
            self._calling.add(connection)


def _is_answered(connection: Connection) -> bool:
    response = connection.response
    streaming = response.headers.get(b"content-type") == b"application/connect+proto"
    return bool(response.complete or connection.error or streaming)


def _look_up(host: str, *args: Any, **kwargs: Any) -> list[Any]:
    host = "127.0.0.1" if host == "localhost" else host
    if not is_address(host):
        raise socket.gaierror(socket.EAI_NONAME, f"{host} is unknown")
    return _getaddrinfo(host, *args, **kwargs)
