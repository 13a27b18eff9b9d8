"""The fencing token helpers."""

import contextlib
import sqlite3

import pytest

from holdfast import InvalidArgumentError, fence

W, R = fence.Access.WRITE, fence.Access.READ
ACCESSES = [
    (5, W, True),
    (5, W, True),  # the same holder
    (4, W, False),  # an earlier holder
    (4, R, False),
    (6, R, True),  # a reader that was granted later
    (5, W, False),  # the writer predates that reader
    (5, R, True),  # but may still read its own write
    (7, W, True),
    (6, R, False),
    (0, W, False),  # invalid token
    (-1, R, False),
]


class MemoryStore:
    def __init__(self) -> None:
        self.value, self.version, self.conflicts = "", 0, 3

    def get(self, key: str) -> tuple[str, int]:
        return self.value, self.version

    def put(self, key: str, value: str, version: int) -> bool:
        if self.conflicts:
            self.conflicts -= 1
            self.version += 1
            return False
        if version != self.version:
            return False
        self.value, self.version = value, version + 1
        return True


@pytest.mark.parametrize("kind", ["guard", "store", "sqlite"])
def test_stale_tokens_are_rejected(kind: str) -> None:
    """HF-6.4, HF-11.4."""
    guard, store, sql = fence.Guard(), MemoryStore(), fence.SQL()
    db = sqlite3.connect(":memory:")
    cursor = db.cursor()
    cursor.execute(sql.schema)
    for token, access, admitted in ACCESSES:
        try:
            if kind == "guard":
                guard.check("r", token, access)
            elif kind == "store":
                fence.compare_and_set(store, "r", token, access)
            else:
                sql.check(cursor, "r", token, access)
            assert admitted, (token, access)
        except fence.StaleError as e:
            assert not admitted, (token, access)
            assert e.token == token
    cursor.close()
    db.close()


def test_mark_parsing_and_sql_placeholders() -> None:
    mark = fence.Mark(2**63 - 1, 7)
    assert fence.Mark.parse(str(mark)) == mark
    assert fence.Mark.parse("") == fence.Mark()
    for bad in ("7", "a b", "1 2 3", "-1 2"):
        with pytest.raises(ValueError, match="not a fence mark"):
            fence.Mark.parse(bad)
    assert "$1, $2, $3" in fence.SQL(placeholder="$").statement()
    assert "%s, %s, %s" in fence.SQL(placeholder="%s").statement(R)


def test_wsgi_middleware() -> None:
    guard = fence.Guard()

    def app(environ, start):
        start("200 OK", [])
        return [b""]

    guarded = fence.wsgi(guard, lambda e: e["PATH_INFO"], app)
    statuses: list[str] = []

    def request(method: str, token: str) -> str:
        environ = {"REQUEST_METHOD": method, "PATH_INFO": "/orders/42"}
        if token:
            headers: dict[str, str] = {}
            if token.isdecimal():
                fence.set_header(headers, int(token))
            environ["HTTP_HOLDFAST_TOKEN"] = headers.get(fence.HEADER, token)
        list(guarded(environ, lambda status, headers: statuses.append(status)))
        return statuses[-1][:3]

    for method, token, want in [
        ("PUT", "", "428"),
        ("PUT", "x", "428"),
        ("PUT", "-1", "428"),
        ("PUT", "7", "200"),
        ("PUT", "6", "412"),
        ("GET", "6", "412"),
        ("GET", "8", "200"),
        ("PUT", "7", "412"),
    ]:
        assert request(method, token) == want


def test_sql_check_rejects_unknown_row_count() -> None:
    class UnknownRowCount:
        rowcount = -1

        def execute(self, query: str, params: object, /) -> None:
            pass

    with pytest.raises(TypeError, match="-1 rows"):
        fence.SQL().check(UnknownRowCount(), "r", 1)


def test_sql_check_needs_a_transaction() -> None:
    """HF-11.4. The tests of the integrations cover psycopg."""
    sql = fence.SQL()
    with contextlib.closing(sqlite3.connect(":memory:", isolation_level=None)) as db:
        db.execute(sql.schema)
        with pytest.raises(InvalidArgumentError, match="autocommit"), db:
            sql.check(db.cursor(), "r", 7)
        db.execute("BEGIN")
        sql.check(db.cursor(), "r", 6)  # The refused check has left no mark.


def test_sql_check_rejects_an_asynchronous_cursor() -> None:
    class Asynchronous:
        rowcount = 1  # of an earlier statement

        async def execute(self, query: str, params: object, /) -> None:
            pass

    with pytest.raises(TypeError, match="asynchronous"):
        fence.SQL().check(Asynchronous(), "r", 1)
