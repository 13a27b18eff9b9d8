"""Helpers that validate fencing tokens at the resource that a lock protects.

A paused process can resume and write after its lock has been granted to another holder. Only the
resource can prevent this. Every grant has a higher token than all earlier grants, and clients send
the token with each access. The resource rejects a write below the highest token it has seen, and a
read below the highest token it has seen on a write (HF-6.4).

`Guard` stores these two numbers in memory, `SQL` in a database table, and `compare_and_set` in a
key-value store. The check and the access must be atomic: use one transaction, one mutex or one
stored value. Otherwise a later holder can write between them.
"""

import enum
import inspect
import threading
from collections.abc import Callable, Iterable, MutableMapping
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

from ._errors import InvalidArgumentError

HEADER = "Holdfast-Token"
"""The HTTP header that carries a fencing token as a decimal number."""
_PQTRANS_IDLE = 0  # the status of a libpq connection outside a transaction


class StaleError(Exception):
    """The token is too old: the lock has been granted again since."""

    def __init__(self, resource: str, token: int, newer: int = 0) -> None:
        super().__init__(resource, token, newer)  # pickle passes these to __init__
        self.resource, self.token, self.newer = resource, token, newer

    def __str__(self) -> str:
        text = f"{self.resource}: token {self.token} is stale"
        return f"{text} (highest token seen: {self.newer})" if self.newer else text


class Access(enum.Enum):
    """The type of access to a resource."""

    WRITE = "write"
    READ = "read"


class Mark(NamedTuple):
    """A resource's high-water marks: the highest token of any access, and of any write."""

    seen: int = 0
    written: int = 0

    def admit(self, token: int, access: Access = Access.WRITE) -> Mark | None:
        """Return the updated mark, or None if the token is stale or not positive."""
        if token <= 0:
            return None
        if access is Access.WRITE and token >= self.seen:
            return Mark(token, token)
        if access is Access.READ and token >= self.written:
            return Mark(max(self.seen, token), self.written)
        return None

    def __str__(self) -> str:
        return f"{self.seen} {self.written}"

    @staticmethod
    def parse(text: str) -> Mark:
        """Parse the output of `str(mark)`, or raise `ValueError`. An empty string is the zero mark."""
        if not text:
            return Mark()
        parts = text.split(" ")
        if len(parts) != 2 or not all(part.isdecimal() for part in parts):
            raise ValueError(f"{text!r} is not a fence mark")
        return Mark(int(parts[0]), int(parts[1]))


class Guard:
    """Stores marks in memory, for resources that do not outlive this process. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._marks: dict[str, Mark] = {}

    def check(self, resource: str, token: int, access: Access = Access.WRITE) -> None:
        """Admit an access, or raise `StaleError`."""
        with self._lock:
            old = self._marks.get(resource, Mark())
            new = old.admit(token, access)
            if new is None:
                raise StaleError(resource, token, old.seen)
            self._marks[resource] = new


class Store(Protocol):
    """A key-value store with compare-and-set."""

    def get(self, key: str) -> tuple[str, Any]:
        """Return the value and version of a key. A missing key has an empty value."""
        ...

    def put(self, key: str, value: str, version: Any) -> bool:
        """Store the value if the key is still at `version`. Returns whether it was stored."""
        ...


def compare_and_set(store: Store, key: str, token: int, access: Access = Access.WRITE) -> None:
    """Check a token against the mark stored under `key` and update it, or raise `StaleError`.

    This is not atomic with a write to another key. To fence a write to the same store, embed the
    mark in the written value and call `Mark.admit` yourself.
    """
    while True:
        text, version = store.get(key)
        old = Mark.parse(text)
        new = old.admit(token, access)
        if new is None:
            raise StaleError(key, token, old.seen)
        if new == old or store.put(key, str(new), version):
            return


class Cursor(Protocol):
    """A PEP 249 database cursor."""

    @property
    def rowcount(self) -> int: ...

    def execute(self, query: str, params: Any, /) -> Any: ...


@dataclass(frozen=True)
class SQL:
    """Stores marks in a SQLite or PostgreSQL table, in the same database as the protected data.

    Call `check` first and then write in the same transaction.
    """

    table: str = "holdfast_fence"
    """The table name. It is not escaped, so it must not come from untrusted input."""
    placeholder: str = "?"
    """`?` (sqlite3), `%s` (psycopg), or `$` for `$1, $2, $3` (asyncpg)."""

    @property
    def schema(self) -> str:
        """The statement that creates the table if it does not exist."""
        return (
            f"CREATE TABLE IF NOT EXISTS {self.table} ("
            "resource TEXT PRIMARY KEY, seen BIGINT NOT NULL, written BIGINT NOT NULL)"
        )

    def check(
        self, cursor: Cursor, resource: str, token: int, access: Access = Access.WRITE
    ) -> None:
        """Admit an access, or raise `StaleError`, after which the caller must roll back.

        Raises `InvalidArgumentError` if the cursor's connection is in autocommit mode and outside a
        transaction (HF-11.4), and `TypeError` if the cursor is asynchronous or reports a row count
        other than 0 or 1.
        """
        if inspect.iscoroutinefunction(cursor.execute):
            raise TypeError(f"fence {resource}: the cursor is asynchronous; execute `statement`")
        _require_transaction(cursor, resource)
        if token > 0:
            cursor.execute(self.statement(access), self.parameters(resource, token, access))
            if cursor.rowcount == 1:
                return
            if cursor.rowcount != 0:
                raise TypeError(
                    f"fence {resource}: the cursor reported {cursor.rowcount!r} rows, expected 0 or 1"
                )
        raise StaleError(resource, token)

    def statement(self, access: Access = Access.WRITE) -> str:
        """Return the upsert that `check` runs, for drivers that do not follow PEP 249.

        It changes no row if the token is stale. The caller must run it in the transaction of the
        access, and reject tokens that are not positive.
        """
        t = self.table
        insert = (
            f"INSERT INTO {t} (resource, seen, written) VALUES ({self._values()}) "
            "ON CONFLICT (resource) DO UPDATE SET "
        )
        if access is Access.WRITE:
            return (
                insert + "seen = excluded.seen, written = excluded.written "
                f"WHERE {t}.seen <= excluded.seen"
            )
        return (
            insert + f"seen = CASE WHEN {t}.seen < excluded.seen THEN excluded.seen "
            f"ELSE {t}.seen END WHERE {t}.written <= excluded.seen"
        )

    def parameters(
        self, resource: str, token: int, access: Access = Access.WRITE
    ) -> tuple[str, int, int]:
        """Return the parameters for `statement`."""
        return resource, token, token if access is Access.WRITE else 0

    def _values(self) -> str:
        if self.placeholder == "$":
            return "$1, $2, $3"
        return ", ".join([self.placeholder] * 3)


def _require_transaction(cursor: Cursor, resource: str) -> None:
    connection = getattr(cursor, "connection", None)
    if not _commits_each_statement(connection):
        return
    cursor.execute("SELECT 1", ())  # psycopg2 begins a `with` block's transaction only now.
    if _commits_each_statement(connection):
        raise InvalidArgumentError(
            f"fence {resource}: the connection is in autocommit mode, so a later holder could write "
            "between the check and the access",
            field="cursor",
            hint="run both in one transaction, such as connection.transaction() in psycopg, "
            "transaction.atomic() in Django, or after BEGIN",
        )


def _commits_each_statement(connection: Any) -> bool:
    """Report whether a connection is known to be in autocommit mode and outside a transaction."""
    autocommit = getattr(connection, "autocommit", None)
    if hasattr(connection, "in_transaction"):  # sqlite3
        if not isinstance(autocommit, bool):  # its legacy transaction control
            autocommit = getattr(connection, "isolation_level", "") is None
        return autocommit and not connection.in_transaction
    status = getattr(getattr(connection, "info", None), "transaction_status", None)  # psycopg
    return autocommit is True and status in (None, _PQTRANS_IDLE)


def set_header(headers: MutableMapping[str, str], token: int) -> None:
    """Add a fencing token to the headers of a request."""
    headers[HEADER] = str(token)


def from_header(text: str | None) -> int:
    """Parse the value of `HEADER`. Raises `ValueError` if it is missing or not a positive integer."""
    if text is None or not (text.isascii() and text.isdecimal()) or int(text) <= 0:
        raise ValueError(f"header {HEADER}: {text!r} is not a token")
    return int(text)


class Checker(Protocol):
    """A token validator for `wsgi`, such as `Guard`."""

    def check(self, resource: str, token: int, access: Access) -> None: ...


WSGI = Callable[[dict[str, Any], Callable[..., Any]], Iterable[bytes]]


def wsgi(guard: Checker, resource: Callable[[dict[str, Any]], str], app: WSGI) -> WSGI:
    """Wrap a WSGI application in middleware that rejects stale fencing tokens.

    `resource` maps a request's environ to a resource name. GET, HEAD and OPTIONS are reads, and all
    other methods are writes. A missing token yields 428 Precondition Required, and a stale one 412
    Precondition Failed.

    The check runs when a request starts, so the next holder can overtake a request with a slow
    body. `app` must therefore check again before it writes, and hold a mutex from that check until
    the write completes.
    """

    def reject(start: Callable[..., Any], status: str, cause: Exception) -> Iterable[bytes]:
        start(status, [("Content-Type", "text/plain; charset=utf-8")])
        return [f"{cause}\n".encode()]

    def guarded(environ: dict[str, Any], start: Callable[..., Any]) -> Iterable[bytes]:
        try:
            token = from_header(environ.get("HTTP_HOLDFAST_TOKEN"))
        except ValueError as e:
            return reject(start, "428 Precondition Required", e)
        reads = environ["REQUEST_METHOD"] in ("GET", "HEAD", "OPTIONS")
        try:
            guard.check(resource(environ), token, Access.READ if reads else Access.WRITE)
        except StaleError as e:
            return reject(start, "412 Precondition Failed", e)
        return app(environ, start)

    return guarded
