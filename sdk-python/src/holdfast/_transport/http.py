"""A fork-safe HTTP/1.1 connection pool.

Native HTTP engines use process-wide threads. A forked child does not inherit them, so its first call
would hang. This pool belongs to one client, and a child simply creates a new one.
"""

import asyncio
import contextlib
import ssl
from collections import deque
from collections.abc import Awaitable, Callable
from urllib.parse import urlsplit

from .._runtime.engine import with_timeout
from .connection import Connection
from .credentials import Credential, Credentials

CONNECT_TIMEOUT = 12.0  # seconds; equals the max attempt timeout
MAX_IDLE_CONNECTIONS = 4
IDLE_TRIM_DELAY = 1.0  # seconds for which extra idle connections are kept for the next burst

Locate = Callable[[], Awaitable[str]]


class ConnectionPool:
    """The connections to one endpoint. Each call in flight has its own connection.

    `locate` returns the address to connect to. The URL's host stays in the Host header and in TLS.
    Any thread may call `borrow`, `give_back` and `post`. The other methods must run on the engine.
    """

    def __init__(self, base_url: str, credentials: Credentials, locate: Locate | None) -> None:
        url = urlsplit(base_url)
        self._host = url.hostname or ""
        self._secure = url.scheme == "https"
        self._port = url.port or (443 if self._secure else 80)
        self._authority, self._prefix = url.netloc, url.path
        self.credentials = credentials
        self._context: ssl.SSLContext | None = None
        self._idle: deque[Connection] = deque()  # The thread that pops a connection owns it.
        self._all: set[Connection] = set()
        self._generation = 0
        self._draining = False
        self._locate = locate
        self._trim_timer: asyncio.TimerHandle | None = None

    def post(self, path: str, headers: str, body: bytes, credential: Credential) -> bytes:
        """Return the bytes of a request. Each line of `headers` ends with CRLF."""
        if credential.token:
            headers += f"authorization: Bearer {credential.token}\r\n"
        if epoch := self.credentials.incarnation.epoch:
            headers += f"holdfast-min-epoch: {epoch}\r\n"  # HF-11.21
        return (
            f"POST {self._prefix}{path} HTTP/1.1\r\nhost: {self._authority}\r\n"
            f"{headers}content-length: {len(body)}\r\n\r\n"
        ).encode() + body

    async def checkout(self) -> Connection:
        """Return an idle or new connection, which must be passed to `checkin`."""
        tls = self.credentials.cached().tls
        if tls is not None and tls is not self._context:
            self.redial()  # A connection keeps the certificate of its handshake (HF-11.15).
            self._context = tls
        if (connection := self.borrow(tls)) is not None:
            return connection
        try:
            return await with_timeout(self._connect(), CONNECT_TIMEOUT)
        except TimeoutError:
            raise ConnectionError(f"timed out connecting to {self._authority}") from None

    def borrow(self, tls: ssl.SSLContext | None) -> Connection | None:
        """Return an idle connection that was made with these TLS settings, if there is one."""
        while tls is None or tls is self._context:
            try:
                connection = self._idle.pop()
            except IndexError:
                break
            if connection.generation == self._generation and connection.is_quiet():
                return connection
            self.drop(connection)
        return None

    async def _connect(self) -> Connection:
        address = self._host if self._locate is None else await self._locate()
        if self._secure and self._context is None:
            self._context = ssl.create_default_context()
        connection = Connection(address, self._generation)
        try:
            await connection.open(
                address, self._port, self._context if self._secure else None, self._host
            )
        except BaseException:
            connection.close()
            raise
        self._all.add(connection)
        return connection

    def checkin(self, connection: Connection) -> None:
        """End a call. The connection is reused only if its response was read completely."""
        self.give_back(connection)
        if len(self._idle) > MAX_IDLE_CONNECTIONS and self._trim_timer is None:
            self._trim_timer = asyncio.get_running_loop().call_later(IDLE_TRIM_DELAY, self._trim)

    def give_back(self, connection: Connection) -> None:
        current = connection.generation == self._generation and not self._draining
        if current and connection.is_reusable():
            connection.response.body = bytearray()  # A listing can be megabytes long.
            self._idle.append(connection)
        else:
            self.drop(connection)

    def _trim(self, keep: int = MAX_IDLE_CONNECTIONS) -> None:
        if self._trim_timer is not None:
            self._trim_timer.cancel()
            self._trim_timer = None
        with contextlib.suppress(IndexError):  # Another thread has borrowed the last one.
            while len(self._idle) > keep:
                self.drop(self._idle.popleft())

    def drop(self, connection: Connection) -> None:
        connection.close()
        self._all.discard(connection)

    def redial(self) -> None:
        """Make future calls connect again. Calls in flight are unaffected."""
        self._generation += 1
        self._trim(keep=0)

    def drain(self) -> None:
        """Close the idle connections, and from now on every other one when its call ends."""
        self._draining = True
        self.redial()

    def close(self) -> None:
        """Close every connection."""
        self._trim(keep=0)
        for connection in list(self._all):
            self.drop(connection)
