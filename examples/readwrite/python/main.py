"""Read-write locks: readers share a lock, and a writer holds it exclusively.

Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:

    python readwrite/python/main.py
"""

import os

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")


def main() -> None:
    # Within one client a thread re-enters its own locks, so each participant has its own client.
    with (
        holdfast.Client(*ENDPOINTS) as client_a,
        holdfast.Client(*ENDPOINTS) as client_b,
        holdfast.Client(*ENDPOINTS) as client_c,
    ):
        first = client_a.lock("catalog").shared().acquire()
        second = client_b.lock("catalog").shared().acquire()
        print("two readers share the lock")

        if client_c.lock("catalog").try_acquire() is None:
            print("the readers block a writer")

        second.release()
        first.upgrade()
        print("the remaining reader upgraded to an exclusive lock")

        first.downgrade()
        with client_c.lock("catalog").shared().hold():
            print("after a downgrade, another reader acquired the lock")
        first.release()


if __name__ == "__main__":
    main()
