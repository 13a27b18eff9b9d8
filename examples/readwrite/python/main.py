"""Read-write locks: readers share a lock, and a writer holds it exclusively.

Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:

    python readwrite/python/main.py
"""

import os

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")


def main() -> None:
    # Each acquire() is a new owner, so the handles below act as separate participants.
    with holdfast.Client(*ENDPOINTS) as client:
        catalog = client.lock("catalog")
        first = catalog.shared().acquire()
        second = catalog.shared().acquire()
        print("two readers share the lock")

        if catalog.try_acquire() is None:
            print("the readers block a writer")

        second.release()
        first.upgrade()
        print("the remaining reader upgraded to an exclusive lock")

        first.downgrade()
        with catalog.shared():
            print("after a downgrade, another reader acquired the lock")
        first.release()


if __name__ == "__main__":
    main()
