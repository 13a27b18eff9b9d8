"""Locks an account in PostgreSQL, and fences every access to it.

Each line of input is an amount to deposit, and 0 reads the balance. See docs/guides/fencing.md.
"""

import os
import sys

import psycopg

import holdfast
from holdfast import fence

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")
RESOURCE = "accounts/7"
GUARD = fence.SQL(placeholder="%s")


def transact(db: psycopg.Connection, token: int, amount: int) -> int:
    """Check the token and access the account in one transaction."""
    with db.transaction(), db.cursor() as cursor:
        GUARD.check(cursor, RESOURCE, token, fence.Access.WRITE if amount else fence.Access.READ)
        if amount:
            cursor.execute("UPDATE accounts SET balance = balance + %s WHERE id = 7", (amount,))
        return cursor.execute("SELECT balance FROM accounts WHERE id = 7").fetchone()[0]


with psycopg.connect(os.environ["DATABASE_URL"]) as db, holdfast.Client(ENDPOINTS, ttl=5) as client:
    db.execute(GUARD.schema)
    db.commit()
    # Not a `with` block, which would raise LostError: the database rejects a stale holder itself.
    handle = client.lock(RESOURCE).acquire()
    print("token", handle.token, flush=True)
    for line in sys.stdin:
        try:
            print("balance", transact(db, handle.token, int(line)), flush=True)
        except fence.StaleError:
            print("rejected: stale token", flush=True)
    handle.release()
