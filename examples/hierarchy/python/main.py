"""Hierarchical locks: a lock on a name covers everything below it.

Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:

    python hierarchy/python/main.py
"""

import os

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")


def main() -> None:
    with holdfast.Client(*ENDPOINTS) as client, holdfast.Client(*ENDPOINTS) as other:
        # Lock two files atomically.
        with client.lock_all("projects/7/a.txt", "projects/7/b.txt"):
            print("locked two files in projects/7")

            expect_held(other.lock("projects/7"))
            print("the file locks block a lock on projects/7")

            with other.lock("projects/70"):
                print("the file locks do not block projects/70")

        with (
            client.lock("projects/7").shared(),
            other.lock("projects/7/a.txt").shared(),
        ):
            expect_held(other.lock("projects/7/a.txt"))
            print("a shared lock on projects/7 allows readers and blocks writers")


def expect_held(lock: holdfast.Lock) -> None:
    if lock.try_acquire() is not None:
        raise SystemExit(f"expected {lock} to be busy")


if __name__ == "__main__":
    main()
