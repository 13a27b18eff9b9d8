"""`Client.run`: retrying deadlock victims (HF-11.7)."""

import gc
import threading
import weakref

import pytest

import holdfast
from conftest import in_thread
from holdfast import Client


def test_run_leaves_a_handle_that_a_worker_may_be_using(client: Client, name: str) -> None:
    with client.run(client.lock(name).acquire) as handle:
        handle.check()


@pytest.mark.parametrize("form", ["plain", "background", "inner run", "open block"])
def test_run_does_not_retry_while_the_attempt_holds_a_lock(
    client: Client, name: str, form: str, caplog: pytest.LogCaptureFixture
) -> None:
    """The retry would wait for that lock, or deadlock on it again."""
    lock, handles = client.lock(name, background=form == "background"), []
    acquire = {"inner run": lambda: client.run(lock.acquire), "open block": lock.__enter__}

    def victim() -> None:
        assert not handles, "retried"
        handles.append(acquire.get(form, lock.acquire)())
        raise holdfast.DeadlockVictimError

    with pytest.raises(holdfast.DeadlockVictimError):
        client.run(victim)
    assert f"still holds {name}" in caplog.text
    handles[0].check()
    handles[0].release()


def test_run_retries_deadlock_victim(client: Client, other: Client, name: str) -> None:
    a, b = f"{name}/a", f"{name}/b"
    both = threading.Barrier(2)
    attempts = {"x": 0, "y": 0}

    def work(c: Client, worker: str, first: str, second: str) -> str:
        def once() -> str:
            attempts[worker] += 1
            with c.lock(first):
                if attempts[worker] == 1:
                    both.wait(120)
                with c.lock(second):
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


@pytest.mark.e2e
def test_run_does_not_retain_released_handles(client: Client, name: str) -> None:
    def work() -> None:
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
