"""Fencing tokens: a database rejects the write of a worker whose lock expired while it was paused.

Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:

    python fencing/python/main.py
"""

import os
import sqlite3
import tempfile
from contextlib import closing
from pathlib import Path

import holdfast
from holdfast import fence

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")
RESOURCE = "accounts/7"
GUARD = fence.SQL()


def main() -> None:
    with (
        tempfile.TemporaryDirectory(prefix="holdfast-fencing-") as directory,
        closing(open_database(Path(directory) / "bank.db")) as db,
        holdfast.Client(*ENDPOINTS) as worker_a,
        holdfast.Client(*ENDPOINTS) as worker_b,
    ):
        # The short lease simulates a pause that outlasts the session.
        paused = worker_a.lock(RESOURCE).acquire(lease=0.3)
        print("worker A acquired the lock and paused")

        with worker_b.lock(RESOURCE) as handle:
            deposit(db, handle.token, 100)
            print("worker B acquired the lock and deposited 100")

            # Worker A resumes in the middle of a write, too late to call paused.check().
            # Only the database's token check can stop it.
            try:
                deposit(db, paused.token, 999)
            except fence.StaleError:
                print("worker A's deposit of 999 was rejected: stale token")

        (balance,) = db.execute("SELECT balance FROM accounts WHERE id = 7").fetchone()
        print(f"balance: {balance}")


def deposit(db: sqlite3.Connection, token: int, amount: int) -> None:
    """Check the token and write in one transaction."""
    with db:  # commits, or rolls back on an error
        cursor = db.cursor()
        GUARD.check(cursor, RESOURCE, token)
        cursor.execute("UPDATE accounts SET balance = balance + ? WHERE id = 7", (amount,))


def open_database(path: Path) -> sqlite3.Connection:
    db = sqlite3.connect(path)
    with db:
        db.execute(GUARD.schema)
        db.execute("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)")
        db.execute("INSERT INTO accounts VALUES (7, 0)")
    return db


if __name__ == "__main__":
    main()
