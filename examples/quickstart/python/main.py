"""Quickstart: acquire a lock, do some work and release it.

Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:

    python quickstart/python/main.py
"""

import os

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")


def main() -> None:
    with holdfast.Client(*ENDPOINTS) as client, client.lock("orders/42") as handle:
        print(f"holding {handle.name}")
        work(handle)


def work(handle: holdfast.Handle) -> None:
    """Check the lock before each step. The fencing example shows how to use the token."""
    handle.check()
    print(f"has a fencing token: {str(handle.token > 0).lower()}")


if __name__ == "__main__":
    main()
