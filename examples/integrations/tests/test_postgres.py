"""Runs the SQL fencing helper of each SDK against PostgreSQL (HF-6.3, HF-6.4, HF-11.4)."""

import os
import pwd
import secrets
import shutil
import signal
import sys
import tempfile
from contextlib import ExitStack
from glob import glob
from pathlib import Path

import psycopg
import pytest

from conftest import EXAMPLES, ROOT, Process, eventually, free_port
from holdfast import InvalidArgumentError, fence

SOURCE = EXAMPLES / "postgres"
CLASSPATH = f"{ROOT}/conformance/drivers/java/target/lib/*:{ROOT}/.cache/postgres/java/*"
PROGRAMS = {
    "go": [ROOT / ".cache/postgres/account"],
    "python": [sys.executable, SOURCE / "python/main.py"],
    "java": ["java", "-XX:TieredStopAtLevel=1", "-cp", CLASSPATH, SOURCE / "java/Account.java"],
    "ts": ["node", SOURCE / "node/main.js"],
}
READ = 0
REJECTED = "rejected: stale token"


@pytest.fixture(scope="module")
def database_url():
    found = shutil.which("postgres") or max(glob("/usr/lib/postgresql/*/bin/postgres"), default=None)
    assert found, "install PostgreSQL (Debian: postgresql), or put `postgres` on PATH"
    postgres, password = Path(found).resolve(), secrets.token_hex()
    with tempfile.TemporaryDirectory(prefix="holdfast-postgres-") as directory:
        options, password_file = {"cwd": directory}, Path(directory, "password")
        password_file.write_text(password)
        if os.geteuid() == 0:  # PostgreSQL refuses to run as root.
            nobody = pwd.getpwnam("nobody")
            options.update(user=nobody.pw_uid, group=nobody.pw_gid, extra_groups=[])
            for path in (directory, password_file):
                os.chown(path, nobody.pw_uid, nobody.pw_gid)
        flags = ["--no-sync", "--no-locale", "-EUTF8", "-Utest", "-Ascram-sha-256", "--pwfile=password"]
        with Process(postgres.with_name("initdb"), *flags, "data", **options) as initdb:
            initdb.output()

        port = free_port()
        url = f"postgresql://127.0.0.1:{port}/postgres?user=test&password={password}"
        flags = ["-Ddata", "-h127.0.0.1", f"-p{port}", "--unix_socket_directories=", "--fsync=off"]
        with Process(postgres, *flags, stop=signal.SIGINT, **options) as server:

            def ready():
                assert server.child.poll() is None, "PostgreSQL exited"
                try:
                    with psycopg.connect(url):
                        return True
                except psycopg.OperationalError:
                    return False

            eventually(ready)
            yield url


@pytest.fixture
def db(database_url):
    with psycopg.connect(database_url, autocommit=True) as connection:
        connection.execute("ALTER ROLE test RESET ALL; DROP TABLE IF EXISTS accounts, holdfast_fence")
        connection.execute((SOURCE / "schema.sql").read_text())
        yield connection


@pytest.fixture(params=PROGRAMS)
def start_holder(request, url, database_url, db):
    """A function that starts the SDK's example, and returns it once it has the lock."""
    env = {"HOLDFAST_ENDPOINTS": url, "DATABASE_URL": database_url}
    with ExitStack() as processes:

        def start():
            holder = processes.enter_context(Process(*PROGRAMS[request.param], env=env))
            line = holder.readline()
            assert line, "the example exited; see its stderr"
            holder.token = int(line.removeprefix("token "))
            assert len(str(holder.token)) == 16
            return holder

        yield start


def mark(db):
    return db.execute("SELECT seen, written FROM holdfast_fence").fetchone()


def is_blocked(db, statement):
    """Report whether a statement with this prefix is waiting for a database lock."""
    db.execute("SELECT pg_stat_clear_snapshot()")
    rows = db.execute("SELECT query FROM pg_stat_activity WHERE cardinality(pg_blocking_pids(pid)) > 0")
    return any(query.startswith(statement) for (query,) in rows)


def pause_after_check(db, holder, amount):
    """Pause a deposit between its token check and its commit."""
    with db.transaction():
        db.execute("SELECT FROM accounts FOR UPDATE")
        holder.send(amount)
        eventually(lambda: is_blocked(db, "UPDATE accounts"))
        holder.pause()


def test_python_check_needs_a_transaction(db):
    guard = fence.SQL(placeholder="%s")
    db.execute(guard.schema)
    with pytest.raises(InvalidArgumentError, match="autocommit"):
        guard.check(db.cursor(), "accounts/7", 7)
    with db.transaction():
        guard.check(db.cursor(), "accounts/7", 6)
    assert mark(db) == (6, 6)


def test_paused_holder_is_rejected(start_holder, db):
    old = start_holder()
    assert old.ask(1) == "balance 1"
    old.pause()
    new = start_holder()  # waits for the paused session to expire
    assert new.ask(READ) == "balance 1"
    assert mark(db) == (new.token, old.token)

    old.resume()
    assert old.ask(100) == REJECTED
    assert old.ask(READ) == "balance 1"  # still current
    assert mark(db) == (new.token, old.token)
    assert new.ask(10) == "balance 11"
    assert (old.ask(100), old.ask(READ)) == (REJECTED, REJECTED)
    assert new.ask(10) == "balance 21"
    assert mark(db) == (new.token, new.token)
    assert new.output() == []


def test_successor_waits_for_paused_transaction(start_holder, db):
    old = start_holder()
    pause_after_check(db, old, 1)
    new = start_holder()
    new.send(READ)
    eventually(lambda: is_blocked(db, "INSERT INTO holdfast_fence"))
    old.resume()
    assert (old.readline(), new.readline()) == ("balance 1", "balance 1")
    assert old.ask(100) == REJECTED
    assert new.output() == []


@pytest.mark.parametrize("start_holder", ["go"], indirect=True)
def test_idle_timeout_rolls_back_paused_transaction(start_holder, db):
    db.execute("ALTER ROLE test SET idle_in_transaction_session_timeout = '5s'")
    pause_after_check(db, start_holder(), 100)
    new = start_holder()
    assert new.ask(1) == "balance 1"
    assert new.output() == []
