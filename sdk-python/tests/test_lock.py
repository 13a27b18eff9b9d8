"""Acquiring locks with the blocking client, against a real server."""

import contextlib
import json
import threading
from http.client import HTTPConnection

import pytest

import holdfast
from conftest import TTL, eventually, fails_with, in_thread, waiters
from holdfast import Client, Mode, Reason


def test_context_manager_shared_by_threads(client: Client, name: str) -> None:
    """Each thread must release its own handle."""
    guard = client.lock(name).shared()
    inside, leave = threading.Barrier(3), [threading.Event(), threading.Event()]
    failures: list[BaseException] = []

    def work(i: int) -> None:
        try:
            with guard as handle:
                inside.wait(120)
                leave[i].wait(120)
                handle.check()
        except BaseException as e:
            failures.append(e)

    threads = [threading.Thread(target=work, args=(i,)) for i in range(2)]
    for t in threads:
        t.start()
    inside.wait(120)
    for i in range(2):
        leave[i].set()
        threads[i].join(120)
    assert failures == []
    assert client.get_lock(name).holders_total == 0


def test_reentrant_lock_object_can_be_nested(client: Client, name: str) -> None:
    guard = client.rlock(name)
    with guard as outer:
        with guard as inner:
            assert inner.token == outer.token
        outer.check()
    with guard:
        pass


def test_hold_and_release(client: Client, name: str) -> None:
    with client.lock(name) as handle:
        assert handle.held
        assert handle.token > 0
        assert 0 < handle.remaining <= TTL
        assert not handle.lost
        assert not handle.at_risk
        handle.check()
        info = client.get_lock(name)
        assert [x.grant.token for x in info.holders] == [handle.token]
    assert client.get_lock(name).holders == ()
    with fails_with(Reason.RELEASED):
        handle.check()
    handle.release()  # does nothing


def test_contention(client: Client, other: Client, name: str) -> None:
    with client.lock(name) as handle:
        assert other.lock(name).try_acquire() is None
        with fails_with(Reason.HELD) as held:
            other.lock(name).acquire(wait=0)
        assert held.value.blockers[0].session_id == handle.session_id
        assert "is held by session" in str(held.value)
        with fails_with(Reason.WAIT_LIMIT_REACHED, match="wait limit reached"):
            other.lock(name).acquire(wait=0.01)
        waiting = in_thread(lambda: other.lock(name).acquire(wait=120))
        eventually(lambda: waiters(client, name) == 1)
    with waiting() as granted:
        assert granted.token > handle.token


def test_cancel_token_aborts_wait(client: Client, other: Client, name: str) -> None:
    cancel = holdfast.Cancel()
    with client.lock(name):
        waiting = in_thread(lambda: other.lock(name).acquire(cancel=cancel))
        eventually(lambda: waiters(client, name) == 1)
        cancel.cancel()
        with fails_with(Reason.CANCELLED):
            waiting()
        eventually(lambda: waiters(client, name) == 0)
    with fails_with(Reason.CANCELLED):
        other.lock(name).acquire(cancel=cancel)


def test_only_owning_thread_reenters(client: Client, name: str) -> None:
    lock = client.rlock(name)
    with lock as outer:
        with lock as inner, lock.shared() as weaker:
            assert inner.token == outer.token == weaker.token
        assert outer.held
        with fails_with(Reason.HELD):
            lock.acquire(wait=0, background=True)
        assert in_thread(lock.try_acquire)() is None
    assert client.get_lock(name).holders_total == 0


def test_shared_and_exclusive(client: Client, other: Client, name: str) -> None:
    with client.lock(name).shared(), other.lock(name).shared() as reader:
        assert client.get_lock(name).holders_total == 2
        assert other.lock(name).shared().exclusive().try_acquire() is None
        assert reader.claims == (holdfast.Claim(name, Mode.SHARED),)


def test_locked_decorator(client: Client, other: Client, name: str) -> None:
    @client.locked(name + "/{order}")
    def work(order: int, *, by: str = "x") -> str:
        assert client.get_lock(f"{name}/{order}").holders_total == 1
        return f"{order} {by}"

    @client.locked(lambda order: f"{name}/{order}", on_busy="skip")
    def skip(order: int) -> int:
        return order

    assert work(7, by="me") == "7 me"
    assert work.__name__ == "work"
    assert skip(8) == 8
    with other.lock(f"{name}/8"):
        assert skip(8) is None


def test_suspended_request_is_not_busy(client: Client, url: str, name: str) -> None:
    """HF-4.14, HF-11.29."""
    body = json.dumps({"prefix": name, "reason": "migration"}).encode()
    headers = {"content-type": "application/json"}
    with contextlib.closing(HTTPConnection(url.removeprefix("http://"))) as connection:
        connection.request("POST", "/holdfast.v1.AdminService/Freeze", body, headers)
        assert connection.getresponse().status == 200
    for attempt in (
        client.lock(name).try_acquire,
        client.locked(name, on_busy="skip")(lambda: None),
        lambda: client.rlock(name).acquire(blocking=False),
        lambda: client.rlock(name).acquire(timeout=0.001),
        lambda: client.acquire_detached(name, wait=0),
    ):
        with pytest.raises(holdfast.UnavailableError, match="migration") as raised:
            attempt()
        assert raised.value.reason is Reason.SUSPENDED


def test_deadlock_error_describes_cycle(client: Client, other: Client, name: str) -> None:
    x, y = f"{name}/x", f"{name}/y"
    ready = threading.Barrier(2)

    def hold(c: Client, first: str, second: str) -> None:
        with c.lock(first):
            ready.wait(120)
            with c.lock(second):
                pass

    errors = []
    for result in [in_thread(lambda: hold(client, x, y)), in_thread(lambda: hold(other, y, x))]:
        try:
            result()
        except holdfast.DeadlockVictimError as e:
            errors.append(e)
    (victim,) = errors
    assert {step.claim.name for step in victim.cycle} == {x, y}
    assert "to resolve a deadlock" in str(victim)


def test_explicit_owner_reenters_locally(client: Client, name: str) -> None:
    lock = client.lock(name, owner=holdfast.Owner())
    with lock as outer, in_thread(lock.acquire)() as inner:
        assert inner.grant_id == outer.grant_id
        assert client.get_lock(name).holders[0].grant.depth == 1
