"""`Client.run`: releasing locks and retrying deadlock victims (HF-11.7)."""

from __future__ import annotations

import gc
import threading
import weakref

import pytest

import holdfast
from conftest import eventually, fails_with, in_thread
from holdfast import Client, Reason
from holdfast._errors import error


def test_run_releases_all_locks_when_one_release_fails(
    client: Client, other: Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> None:
        raise error(Reason.NOT_HOLDER, "release rejected")

    def work() -> None:
        client.lock(f"{name}/a").acquire()
        client.lock(f"{name}/b").acquire()

    monkeypatch.setattr("holdfast._api.run.end_release", fail)
    with fails_with(Reason.NOT_HOLDER, match="rejected"):
        client.run(work)
    eventually(lambda: other.get_lock(f"{name}/a").holders_total == 0)
    eventually(lambda: other.get_lock(f"{name}/b").holders_total == 0)


def test_nested_run_releases_only_its_own_locks(client: Client, name: str) -> None:

    def inner() -> None:
        client.lock(f"{name}/inner").acquire()

    def outer() -> None:
        client.lock(f"{name}/outer").acquire()
        client.run(inner)
        assert client.get_lock(f"{name}/inner").holders_total == 0
        assert client.get_lock(f"{name}/outer").holders_total == 1

    client.run(outer)
    assert client.get_lock(f"{name}/outer").holders_total == 0


def test_run_retries_deadlock_victim(client: Client, other: Client, name: str) -> None:
    a, b = f"{name}/a", f"{name}/b"
    both = threading.Barrier(2)
    attempts = {"x": 0, "y": 0}

    def work(c: Client, worker: str, first: str, second: str) -> str:
        def once() -> str:
            attempts[worker] += 1
            c.lock(first).acquire()
            if attempts[worker] == 1:
                both.wait(20)
            c.lock(second).acquire()
            return worker

        return c.run(once)

    one = in_thread(lambda: work(client, "x", a, b))
    two = in_thread(lambda: work(other, "y", b, a))
    assert {one(), two()} == {"x", "y"}
    assert sum(attempts.values()) >= 3
    assert client.get_lock(a).holders_total == 0
    assert client.get_lock(b).holders_total == 0
    assert client.admin.deadlocks(5)


def test_run_does_not_retry_when_caller_holds_a_lock(client: Client, name: str) -> None:
    """A retry could not release the caller's lock, and would deadlock again."""
    attempts: list[int] = []

    def victim() -> None:
        attempts.append(1)
        if len(attempts) < 3:
            raise holdfast.DeadlockVictimError

    with client.lock(name), pytest.raises(holdfast.DeadlockVictimError):
        client.run(victim)
    assert len(attempts) == 1
    client.run(victim)
    assert len(attempts) == 3


def test_run_does_not_retain_released_handles(client: Client, name: str) -> None:
    def work() -> None:
        client.lock(f"{name}/kept").acquire()
        with client.lock(f"{name}/released") as handle:
            state = weakref.ref(handle._state)
        del handle
        gc.collect()
        assert state() is None

    client.run(work)
    assert not client.get_lock(name).holders


def test_run_retries_only_for_its_own_victim_loss(client: Client, name: str) -> None:
    """HF-11.7: a retry cannot recover a lock that was acquired outside the run."""
    lost: list[holdfast.Handle] = []

    def lose_first_attempt() -> None:
        with client.lock(f"{name}/{len(lost)}") as handle:
            lost.append(handle)
            if len(lost) == 1:
                with handle._state.hold.session.lock:
                    handle._state.hold.mark_lost(holdfast.LostReason.VICTIM, "injected")

    client.run(lambda: client.run(lose_first_attempt))
    assert len(lost) == 2

    def raise_foreign_loss() -> None:
        raise holdfast.LostError(name, 1, holdfast.LostReason.VICTIM, "acquired outside the run")

    with pytest.raises(holdfast.LostError):
        client.run(raise_foreign_loss)
