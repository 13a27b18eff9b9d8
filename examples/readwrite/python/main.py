"""Read-write locks: readers share a lock, and a writer holds it exclusively.

    python readwrite/python/main.py    against http://127.0.0.1:7480, or $HOLDFAST_ENDPOINTS
"""

import os

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")


def main() -> None:
    # Within one client a thread re-enters its own locks, so each participant has its own client.
    with (
        holdfast.Client(*ENDPOINTS) as one,
        holdfast.Client(*ENDPOINTS) as two,
        holdfast.Client(*ENDPOINTS) as three,
    ):
        first = one.lock("catalog").shared().acquire()
        second = two.lock("catalog").shared().acquire()
        print("two readers hold it together")

        if three.lock("catalog").try_acquire() is None:
            print("a writer has to wait")

        second.release()
        first.upgrade()
        print("the last reader upgrades, and writes")

        first.downgrade()
        with three.lock("catalog").shared().hold():
            print("it downgrades, and another reader comes in")
        first.release()


if __name__ == "__main__":
    main()
