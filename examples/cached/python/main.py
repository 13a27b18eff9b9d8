"""Cached locks: take one lock 1,000 times with hardly any requests, then let another client have it.

Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:

    python cached/python/main.py
"""

import os

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")


def main() -> None:
    with holdfast.Client(*ENDPOINTS) as client, holdfast.Client(*ENDPOINTS) as other:
        # Reuse repeats the fencing token, and a crash would block the name for the session's TTL.
        account = client.lock("accounts/7", cached=True)
        balance = 0
        for _ in range(1000):
            with account:
                balance += 1
        print("balance:", balance)

        # The first client still keeps the grant, which the server now recalls.
        with other.lock("accounts/7"):
            print("another client has the lock")


if __name__ == "__main__":
    main()
