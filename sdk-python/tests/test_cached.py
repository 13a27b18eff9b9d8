"""Cached locks against a real server (HF-32.8 to HF-32.17)."""

import asyncio
import contextlib
import threading
from typing import Any

import pytest

from conftest import (
    connect_async,
    eventually,
    fails_with,
    in_thread,
    local_waiters,
    run_python,
    waiters,
)
from holdfast import Cancel, Client, Handle, LostError, LostReason, Mode, Owner, Reason
from holdfast._api.cached import MAX_LOCAL_WAIT
from holdfast._api.recall import RECALL_TIMEOUT
from simulation import Simulation


def use(client: Client, name: str, **options: Any) -> Handle:
    with client.lock(name, cached=True, **options) as handle:
        return handle


def marks(client: Client, name: str) -> list[bool]:
    return [holder.cached for holder in client.get_lock(name).holders]


def requests(client: Client) -> int:
    (session,) = client._core.sessions
    return session.batcher.last_id


def test_hits_send_nothing(caching: Client, other: Client, name: str) -> None:
    lock = caching.lock(name, cached=True)
    first = use(caching, name)

    @caching.locked(name, cached=True)
    def decorated() -> None:
        assert marks(other, name) == [True]

    for _ in range(100):  # more than HITS_PER_YIELD
        assert use(caching, name).token == first.token
        lock.acquire().release()
        with lock.try_acquire() as handle:
            assert (handle.held, handle.grant_id) == (True, first.grant_id)
    decorated()
    assert requests(caching) == 1


@pytest.mark.parametrize(
    "options",
    [
        {"cached": False},
        {"priority": 1},
        {"lease": 600},
        {"max_hold": 600},
        {"min_hold": 0.001},
        {"lock_delay": 1},
        {"notify_contention": True},
        {"owner": Owner()},
    ],
    ids=lambda options: next(iter(options)),
)
def test_option_makes_an_acquire_ordinary(
    caching: Client, name: str, options: dict[str, Any]
) -> None:
    idle = use(caching, name)
    with caching.lock(name, cached=True).acquire(**options) as handle:
        assert handle.token > idle.token
        assert marks(caching, name) == [False]


@pytest.mark.parametrize("context", ["block", "earlier handle", "declaration"])
def test_context_makes_an_acquire_ordinary(caching: Client, name: str, context: str) -> None:
    idle, outer = use(caching, name), caching.lock(f"{name}-outer")
    with contextlib.ExitStack() as stack:
        if context == "earlier handle":
            stack.callback(outer.acquire().release)
        else:
            stack.enter_context(outer if context == "block" else caching.declare(name))
        assert use(caching, name).token > idle.token


def test_background_acquire_is_eligible_inside_a_block(caching: Client, name: str) -> None:
    idle = use(caching, name)
    with caching.lock(f"{name}-outer"):
        assert use(caching, name, background=True).token == idle.token


def test_key_includes_modes_and_metadata(caching: Client, name: str) -> None:
    tokens = [use(caching, name).token, use(caching, name, metadata="other").token]
    with caching.lock(name, cached=True).shared() as handle:
        assert handle.claims[0].mode is Mode.SHARED
        assert len({*tokens, handle.token}) == 3


def test_concurrent_readers_cache_a_grant_each(caching: Client, name: str) -> None:
    lock = caching.lock(name, cached=True, background=True).shared()
    with lock.acquire() as a, lock.acquire() as b:
        first = {a.grant_id, b.grant_id}
    with lock.acquire() as a, lock.acquire() as b:
        assert {a.grant_id, b.grant_id} == first
    assert (len(first), requests(caching)) == (2, 2)


def test_try_acquire_repeats_until_it_is_cancelled_or_suspended(
    simulation: Simulation, caching: Client, other: Client, name: str
) -> None:
    cancel, thaw = Cancel(), threading.Event()
    use(caching, name)
    caching._core._engine.call_soon(thaw.wait)  # The holder answers no recall.
    cancelled = in_thread(lambda: other.lock(name).try_acquire(cancel=cancel))
    suspended = in_thread(other.lock(name).try_acquire)
    simulation.advance(0.5)
    cancel.cancel()
    with fails_with(Reason.CANCELLED):
        cancelled()
    simulation.advance(RECALL_TIMEOUT - 0.5)
    with fails_with(Reason.SUSPENDED):
        suspended()
    thaw.set()


def test_released_handle_does_not_follow_the_grant(
    caching: Client, other: Client, name: str
) -> None:
    lock = caching.lock(name, cached=True).shared()
    with lock as old:
        pass
    later = lock.acquire()
    old.release()
    for operation in (old.check, old.renew, old.upgrade, old.__enter__):
        with fails_with(Reason.RELEASED):
            operation()
    for stale in ({"parent": old}, {"owner": old.owner}):
        assert in_thread(lambda stale=stale: caching.lock(name).try_acquire(**stale))() is None
    later.upgrade()
    other.admin.revoke_grant(later.ref)
    assert later.lost.wait(120)
    assert later.token > old.token
    assert (old.lost_reason, old.lost.is_set(), old.claims[0].mode) == (None, False, Mode.SHARED)


def test_owner_of_a_use_enters_it_as_a_parent(caching: Client, name: str) -> None:
    use(caching, name)
    handle = caching.lock(name, cached=True).acquire()
    assert handle.owner is handle.owner
    child = caching.lock(name).acquire(owner=handle.owner, wait=0)
    assert child.token == handle.token
    handle.release()
    assert in_thread(caching.lock(name, cached=True).try_acquire)() is None
    child.release()


@pytest.mark.parametrize("cause", ["renewal", "nested lock"])
def test_use_retires_its_grant(caching: Client, name: str, cause: str) -> None:
    with caching.lock(name, cached=True) as handle:
        handle.renew() if cause == "renewal" else caching.lock(f"{name}-b").acquire().release()
    assert marks(caching, name) == []


def test_nested_plain_lock_is_refused(caching: Client, name: str) -> None:
    use(caching, name)
    with caching.lock(name, cached=True), fails_with(Reason.SELF_DEADLOCK):
        use(caching, name)


def test_reference_to_a_cached_grant_is_refused(caching: Client, name: str) -> None:
    with caching.lock(name, cached=True) as handle:
        with fails_with(Reason.INVALID_ARGUMENT, "cached"), caching.under(handle.ref):
            pass
        for call in (caching.renew_detached, caching.release_detached):
            with fails_with(Reason.INVALID_ARGUMENT, "cached"):
                call(handle.ref)


def test_local_waiters_are_served_in_order(caching: Client, name: str) -> None:
    lock, order, results = caching.lock(name, cached=True), [], []

    def take(i: int) -> int:
        with lock as handle:
            order.append(i)
            return handle.token

    with lock as first:
        for i in range(5):
            results.append(in_thread(lambda i=i: take(i)))
            eventually(lambda: local_waiters(caching) == len(results))
    assert [result() for result in results] == [first.token] * 5
    assert (order, requests(caching)) == ([0, 1, 2, 3, 4], 1)


def test_local_wait_ends_like_one_at_the_server(caching: Client, name: str) -> None:
    lock, cancel = caching.lock(name, cached=True), Cancel()
    with lock:
        cancelled = in_thread(lambda: lock.acquire(cancel=cancel))
        eventually(lambda: local_waiters(caching) == 1)
        cancel.cancel()
        with fails_with(Reason.CANCELLED):
            cancelled()
        with fails_with(Reason.WAIT_LIMIT_REACHED):
            in_thread(lambda: lock.acquire(wait=0.01))()
    assert local_waiters(caching) == 0


def test_close_fails_local_waiters(caching: Client, name: str) -> None:
    lock = caching.lock(name, cached=True)
    with lock:
        waiter = in_thread(lock.acquire)
        eventually(lambda: local_waiters(caching) == 1)
        closed = in_thread(caching.close)
        with fails_with(Reason.CLOSED):
            waiter()
    closed()


def test_waiter_goes_to_the_server_after_its_local_wait(
    simulation: Simulation, caching: Client, name: str
) -> None:
    with caching.lock(name, cached=True) as first:
        waiter = in_thread(lambda: use(caching, name))
        simulation.advance(MAX_LOCAL_WAIT - 0.001)
        assert local_waiters(caching) == 1
        simulation.advance(0.001)
        eventually(lambda: waiters(caching, name) == 1)
    assert waiter().token > first.token


async def test_cancelled_task_passes_its_turn_on(url: str, name: str) -> None:
    async with connect_async(url) as client:
        lock = client.lock(name, cached=True)
        first = await lock.acquire()
        cancelled, next_in_line = (asyncio.create_task(lock.acquire()) for _ in range(2))
        while local_waiters(client) < 2:
            await asyncio.sleep(0)
        await first.release()  # This wakes the task that is then cancelled.
        cancelled.cancel()
        async with await next_in_line as handle:
            assert handle.token == first.token
        assert cancelled.cancelled()


async def test_loop_of_hits_lets_other_tasks_run(url: str, name: str) -> None:
    async with connect_async(url) as client:
        lock, ran = client.lock(name, cached=True), []
        await (await lock.acquire()).release()
        asyncio.get_running_loop().call_soon(ran.append, True)
        for _ in range(100):
            async with lock:
                pass
        assert ran


async def test_loop_of_inner_uses_lets_other_tasks_run(url: str, name: str) -> None:
    async with connect_async(url) as client:
        lock, ran = client.rlock(name, cached=True), []
        async with lock:
            asyncio.get_running_loop().call_soon(ran.append, True)
            for _ in range(100):
                async with lock:
                    pass
            assert ran


def test_reentry_is_local(caching: Client, name: str) -> None:
    lock = caching.rlock(name, cached=True)
    with lock as outer, lock as middle:
        inner = lock.acquire()
        inner.downgrade()
        lock.release()
        assert (inner.released, middle.held, outer.held) == (True, True, True)
        assert outer.claims[0].mode is Mode.EXCLUSIVE
        assert (inner.grant_id, requests(caching)) == (outer.grant_id, 1)


def test_inner_use_excludes_its_siblings(caching: Client, other: Client, name: str) -> None:
    lock = caching.rlock(name, cached=True)
    outer = lock.acquire()
    inner = in_thread(lambda: caching.rlock(name, cached=True).acquire(parent=outer))()
    assert requests(caching) == 1
    sibling = in_thread(lambda: caching.rlock(name, cached=True).acquire(parent=outer))
    eventually(lambda: waiters(other, name) == 1)
    in_thread(lambda: caching.lock(name).acquire(parent=inner, wait=0).release())()
    assert waiters(other, name) == 1
    inner.release()
    with sibling() as handle:
        assert handle.token == outer.token
    outer.release()
    assert marks(other, name) == []


def test_lost_registration_loses_the_grant(caching: Client, other: Client, name: str) -> None:
    lock = caching.rlock(name, cached=True)
    outer, inner = lock.acquire(), lock.acquire()
    caching.lock(f"{name}-b").acquire().release()
    (registration,) = {h.grant.id for h in other.get_lock(name).holders} - {outer.grant_id}
    other.admin.revoke_grant(f"{registration}-{outer.session_id}")
    assert outer.lost.wait(120)
    assert inner.lost_reason is LostReason.REVOKED
    eventually(lambda: marks(other, name) == [])


def test_revoked_idle_grant_is_not_reused(caching: Client, other: Client, name: str) -> None:
    idle = use(caching, name)
    (session,) = caching._core.sessions
    other.admin.revoke_grant(idle.ref)
    eventually(lambda: not session.holds)
    assert use(caching, name).token > idle.token
    assert idle.lost_reason is None


def test_block_of_a_revoked_hit_raises(caching: Client, other: Client, name: str) -> None:
    use(caching, name)
    with pytest.raises(LostError), caching.lock(name, cached=True) as handle:
        other.admin.revoke_grant(handle.ref)
        assert handle.lost.wait(120)


def test_close_releases_idle_grants_of_a_session_that_stays(
    caching: Client, other: Client, name: str
) -> None:
    use(caching, name)
    kept = caching.lock(f"{name}-kept").acquire()
    caching.close(0)
    eventually(lambda: marks(other, name) == [])
    assert marks(other, kept.name) == [False]
    with fails_with(Reason.CLOSED):
        use(caching, name)


@pytest.mark.realtime
def test_exit_releases_idle_grants_of_a_session_that_stays(
    url: str, other: Client, name: str
) -> None:
    program = """
import sys, threading, time, holdfast
holdfast._session.cache.REUSE_PERIOD, holdfast._api.exit.EXIT_TIMEOUT = 600 * 10**9, 60
client = holdfast.Client(sys.argv[1], ttl=1200)
client.lock(sys.argv[2], cached=True).acquire().release()
kept = client.lock(sys.argv[2] + "-kept").acquire()
threading.Thread(target=time.sleep, args=(600,), daemon=True).start()
"""
    run_python(program, url, name)
    eventually(lambda: marks(other, name) == [])
    assert marks(other, f"{name}-kept") == [False]


def test_collected_use_is_abandoned(simulation: Simulation, caching: Client, name: str) -> None:
    use(caching, name)
    simulation.collect(handle := caching.lock(name, cached=True).acquire())
    assert (handle._state.abandoned, handle._state.active) == (True, True)
