"""One HTTP/1.1 connection: a non-blocking socket, TLS and the httptools parser.

It is not an asyncio transport, which would tie it to the engine's thread. It is registered with the
event loop only while a coroutine waits for it, so any one thread at a time can `send` and `read`.
"""

import asyncio
import contextlib
import os
import socket
import ssl
import traceback

from httptools import (
    HttpParserCallbackError,
    HttpParserError,
    HttpParserUpgrade,
    HttpResponseParser,
)

from .._runtime.threads import unpatched

MAX_HEADER_BYTES = 64 << 10
READ_BYTES = 64 << 10
KEEP_ALIVE_AFTER = 5  # idle seconds before and between TCP keepalive probes


class Response:
    """The response to a connection's latest request, as far as it has arrived."""

    def __init__(self) -> None:
        self._parser = HttpResponseParser(self)
        self.reset()

    def reset(self) -> None:
        self.status = 0  # 0 until the headers are complete
        self.headers: dict[bytes, bytes] = {}  # by lower-case name
        self.body = bytearray()  # The reader of a stream removes what it has consumed.
        self.complete = False
        self.keep_alive = False
        self._header_bytes = 0

    def feed(self, data: bytes) -> None:
        """Parse received bytes. An empty string is the end of the connection."""
        if not data:
            framed = b"content-length" in self.headers or b"transfer-encoding" in self.headers
            self.complete |= self.status != 0 and not framed
            raise ConnectionError("the connection was closed before the end of the response")
        try:
            self._parser.feed_data(data)
        except HttpParserCallbackError as e:  # It may wrap a KeyboardInterrupt.
            raise e.__context__ or e from None
        except (HttpParserError, HttpParserUpgrade) as e:
            raise ConnectionError(f"malformed HTTP response: {e}") from None
        if not self.status:
            self._header_bytes += len(data)
            if self._header_bytes > MAX_HEADER_BYTES:
                raise ConnectionError("the response headers exceed 64 KiB")

    # The parser's callbacks.

    def on_message_begin(self) -> None:
        if self.complete:
            raise ConnectionError("malformed HTTP response: there are two for one request")

    def on_header(self, name: bytes, value: bytes) -> None:
        self.headers[name.lower()] = value

    def on_headers_complete(self) -> None:
        if (status := self._parser.get_status_code()) >= 200:
            self.status, self.keep_alive = status, self._parser.should_keep_alive()

    def on_body(self, data: bytes) -> None:
        self.body += data

    def on_message_complete(self) -> None:
        self.complete = self.status != 0  # Otherwise it was an interim response.


class Connection:
    """Carries one request at a time. `send` and `read` leave a failure for `receive` to raise."""

    def __init__(self, address: str, generation: int) -> None:
        self.generation = generation
        self.response = Response()
        self.error: OSError | None = None
        self._pid = os.getpid()
        self._unsent = b""
        self._tls: ssl.SSLObject | None = None
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._waiter: asyncio.Future[None] | None = None  # present while registered with the loop
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        self.socket: socket.socket = unpatched("socket", "socket")(family)

    async def open(self, address: str, port: int, tls: ssl.SSLContext | None, host: str) -> None:
        """Connect, and verify that the server's certificate is for `host`."""
        self.socket.setblocking(False)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name in ("TCP_KEEPIDLE", "TCP_KEEPINTVL"):
            if hasattr(socket, name):
                self.socket.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), KEEP_ALIVE_AFTER)
        await asyncio.get_running_loop().sock_connect(self.socket, (address, port))
        if tls is not None:
            self._tls = tls.wrap_bio(self._incoming, self._outgoing, server_hostname=host)
            self.read()  # Reading drives the handshake.
            while self._tls.version() is None:
                await self.receive()
            # Some contexts verify the certificate only here, such as truststore's on macOS.
            self._tls.do_handshake()

    def send(self, request: bytes) -> None:
        """Start a request without blocking. `receive` writes what the socket has no room for."""
        self.response.reset()
        if self._tls is None:
            self._unsent = request
        else:
            self._tls.write(request)
        self._flush()

    def read(self) -> None:
        """Add what has arrived to `response`, without blocking."""
        try:
            try:
                data = self.socket.recv(READ_BYTES)
            except BlockingIOError:
                data = None
            if self._tls is not None:
                self._decrypt(self._tls, data or b"")
            elif data:
                self.response.feed(data)
            if data == b"":
                self.response.feed(b"")
        except OSError as e:
            self._fail(e)
        self._flush()

    def _decrypt(self, tls: ssl.SSLObject, data: bytes) -> None:
        self._incoming.write(data)
        try:
            while True:
                self.response.feed(tls.read(READ_BYTES))
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:
            self.response.feed(b"")

    def _flush(self) -> None:
        if self._tls is not None:
            self._unsent += self._outgoing.read()
        try:
            if self._unsent:
                self._unsent = self._unsent[self.socket.send(self._unsent) :]
        except BlockingIOError:
            pass
        except OSError as e:
            self._fail(e)

    def _fail(self, e: OSError) -> None:
        *_, (origin, _) = traceback.walk_tb(e.__traceback__)
        if origin.f_globals.get("__name__") not in (__name__, "ssl"):
            raise e  # A signal handler has raised it, as those that time out a call do.
        self.error = self.error or e

    async def receive(self) -> None:
        """Wait until more of the response may have arrived, and read it. Runs on the engine."""
        if self.error is not None:
            raise self.error
        loop = asyncio.get_running_loop()
        self._waiter = loop.create_future()
        loop.add_reader(self.socket.fileno(), self._wake)
        if self._unsent:
            loop.add_writer(self.socket.fileno(), self._wake)
        try:
            await self._waiter
        finally:
            self._wake()
        self.read()

    def _wake(self) -> None:
        waiter, self._waiter = self._waiter, None
        if waiter is None:
            return
        waiter.get_loop().remove_reader(self.socket.fileno())
        if self._unsent:
            waiter.get_loop().remove_writer(self.socket.fileno())
        if not waiter.done():
            waiter.set_result(None)

    def is_reusable(self) -> bool:
        """Report whether the latest exchange has ended cleanly."""
        response = self.response
        return response.complete and response.keep_alive and not (self._unsent or self.error)

    def is_quiet(self) -> bool:
        """Report whether the server has neither closed nor written to this idle connection."""
        try:
            self.socket.recv(1, socket.MSG_PEEK)
        except BlockingIOError:
            return True
        except OSError as e:
            self._fail(e)
        return False

    def close(self) -> None:
        """Close the socket, and fail a `receive` in progress."""
        self.error = self.error or ConnectionError("the connection was closed")
        if self._pid == os.getpid():
            self._wake()
            with contextlib.suppress(OSError):
                self.socket.shutdown(socket.SHUT_RDWR)  # A forked child may also have it open.
        self.socket.close()
