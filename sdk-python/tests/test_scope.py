"""Owners and nested scopes (HF-11.5)."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import gc
import sys
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

import holdfast
from conftest import eventually
from holdfast import AsyncClient, Client, DeadlockAction, Handle, Lock, Owner
from holdfast._api import scope


@pytest.fixture
async def aclient(url: str) -> AsyncIterator[AsyncClient]:
    async with AsyncClient(url) as client:
        yield client


@pytest.fixture
def pool() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(1) as single:
        yield single


def as_child(fn, *args):
    """Call a function as asyncio.to_thread does: in a copy of the context."""
    return contextvars.copy_context().run(fn, *args)


def can_enter(lock: Lock) -> bool:
    handle = lock.try_acquire()
    if handle is not None:
        handle.release()
    return handle is not None


@pytest.mark.parametrize("suffix", ["", "/below", "-unrelated"])
async def test_sibling_tasks_exclude_each_other(
    aclient: AsyncClient, name: str, suffix: str
) -> None:
    count, lock = 0, aclient.lock(name + suffix, wait=20)

    async def increment() -> None:
        nonlocal count
        async with lock as handle, lock:
            seen = count
            await asyncio.sleep(0.01)
            count = seen + 1
            assert (handle.token == job.token) == (suffix == "")

    async with aclient.lock(name) as job:
        await asyncio.gather(*(increment() for _ in range(10)))
    assert count == 10
    assert not (await aclient.get_lock(name + suffix)).holders


async def test_jobs_on_one_pool_thread_are_distinct_owners(client: Client, name: str, pool) -> None:
    asyncio.get_running_loop().set_default_executor(pool)
    block = client.lock(name).hold()
    await asyncio.to_thread(block.__enter__)
    assert not await asyncio.to_thread(can_enter, client.lock(name))
    block.__exit__(None, None, None)
    assert await asyncio.to_thread(can_enter, client.lock(name))


def test_callers_sharing_a_context_are_distinct_owners(client: Client, name: str, pool) -> None:
    context, lock = contextvars.Context(), client.lock(name)
    context.run(lock.__enter__)
    assert not pool.submit(context.run, can_enter, lock).result()
    assert context.run(can_enter, lock)


async def test_tasks_using_the_blocking_client_are_distinct_owners(
    client: Client, name: str
) -> None:
    async def attempt() -> Handle | None:
        return client.lock(name).try_acquire()

    with client.lock(name):
        first, second = await asyncio.gather(attempt(), attempt())
    assert first is not None
    assert second is None


def test_only_blocks_open_at_creation_are_parents(client: Client, name: str) -> None:
    bare, early, late = (client.lock(f"{name}/{n}") for n in ("bare", "early", "late"))
    bare.acquire()
    early.acquire()  # keeps the grant after its block has ended
    with early:
        child = contextvars.copy_context()
        with late:
            assert [child.run(can_enter, lock) for lock in (bare, early, late)] == [
                False,
                True,
                False,
            ]
    assert not child.run(can_enter, early)
    with early:
        assert not child.run(can_enter, early)


def test_explicit_parent_ends_with_the_block(client: Client, name: str, pool) -> None:
    def child() -> bool:
        with client.lock(f"{name}/1", parent=job, wait=0):
            assert client.get_lock(f"{name}/1").holders[0].parent_grant_ids == (job.grant_id,)
            return can_enter(client.lock(f"{name}/2"))

    with client.lock(name) as job:
        assert pool.submit(child).result()
        assert not pool.submit(can_enter, client.lock(f"{name}/2")).result()


def test_owner_of_a_handle_keeps_its_parents(client: Client, name: str, pool) -> None:
    with client.lock(name):
        child = as_child(client.lock(f"{name}/1").try_acquire)
        for below in ("1", "2"):
            assert pool.submit(
                can_enter, client.lock(f"{name}/{below}", owner=child.owner)
            ).result()
        assert not can_enter(client.lock(f"{name}/2", owner=Owner()))


def test_non_reentrant_acquire_waits(client: Client, name: str, pool) -> None:
    lock = client.lock(name, reentrant=False)
    first = pool.submit(lock.acquire).result()
    second = pool.submit(lock.acquire)
    eventually(lambda: second.done() or client.get_lock(name).waiters)
    first.release()
    with second.result():
        assert not can_enter(lock)
        assert can_enter(client.lock(name))


def test_invalid_owner_and_parent(url: str, client: Client, name: str) -> None:
    with Client(url) as other, other.lock(f"{name}/1") as foreign, client.lock(f"{name}/2") as own:
        for options, field in [
            ({"owner": "me"}, "owner"),
            ({"parent": foreign}, "parent"),
            ({"parent": client.lock(name)}, "parent"),
            ({"parent": own, "owner": Owner()}, "parent"),
        ]:
            with pytest.raises(holdfast.InvalidArgumentError, match=field):
                client.lock(name).try_acquire(**options)
        with pytest.raises(holdfast.InvalidArgumentError, match="parent"):
            client.acquire_detached(name, parent=own)


def test_overlapping_parent_is_kept_beyond_the_limit(client: Client, name: str) -> None:
    with contextlib.ExitStack() as stack:
        outer = [stack.enter_context(client.lock(f"{name}/{i}")) for i in range(258)]
        assert as_child(client.lock(f"{name}/0/x").try_acquire)
        (holder,) = client.get_lock(f"{name}/0/x").holders
        assert set(holder.parent_grant_ids) == {handle.grant_id for handle in outer[:1] + outer[3:]}


def test_inherited_token_follows_its_parent(client: Client, name: str) -> None:
    parent = client.lock(name).acquire(lease=20)
    child = client.lock(name).acquire(parent=parent)
    assert child.remaining <= 20
    deadline = parent._state.hold.lease_ms
    eventually(lambda: child.renew() or parent._state.hold.lease_ms > deadline)
    client.admin.revoke_grant(parent.ref)
    assert child.lost.wait(20)
    eventually(lambda: not client.get_lock(name).holders)


def test_child_upgrades_its_parent_without_waiting_for_itself(client: Client, name: str) -> None:
    def child() -> None:
        with lock:
            outer.upgrade(wait=0)

    lock = client.lock(name).shared()
    with lock as outer:
        sibling = as_child(lock.acquire)
        with pytest.raises(holdfast.HeldError):
            as_child(child)
        sibling.release()
        as_child(child)


def test_nested_holder_is_not_a_leader(client: Client, name: str) -> None:
    election = client.election(name)
    with election.campaign("first"), client.lock(name, wait=0):
        assert election.leader().value == "first"
        with pytest.raises(holdfast.HeldError):
            election.campaign("second", wait=0)


def test_finished_callers_are_forgotten(client: Client, name: str) -> None:
    gc.collect()
    before = len(scope._callers)
    for _ in range(20):
        assert as_child(can_enter, client.lock(name))
    assert len(scope._callers) <= before


def test_generators_sharing_a_lock_release_their_own_handles(
    client: Client, name: str, pool
) -> None:
    lock = client.lock(name).shared()

    def dependency() -> Iterator[Handle]:
        with lock as handle:
            yield handle

    generators = [dependency() for _ in range(3)]
    handles = [as_child(next, g) for g in generators]
    pool.submit(next, generators[1], None).result()
    assert [h.held for h in handles] == [True, False, True]
    for g in generators:
        g.close()


def test_threads_sharing_a_lock_release_their_own_handles(client: Client, name: str, pool) -> None:
    lock = client.lock(name).shared()
    with lock as mine:
        theirs = pool.submit(lock.__enter__).result()
    assert (mine.held, theirs.held) == (False, True)


def test_ambiguous_exit_does_not_release_another_blocks_lock(client: Client, name: str) -> None:
    block = client.lock(name).hold()
    first = as_child(block.__enter__)
    client.admin.revoke_grant(first.ref)
    assert first.lost.wait(20)
    second = as_child(block.__enter__)
    for still_held in (True, False):
        with pytest.raises(holdfast.LostError):
            as_child(block.__exit__, None, None, None)
        assert second.held == still_held
    eventually(lambda: not client.get_lock(name).holders)


async def in_task_group(coroutine) -> None:
    async with asyncio.TaskGroup() as group:
        group.create_task(coroutine)


@pytest.mark.parametrize("action", DeadlockAction)
@pytest.mark.parametrize(
    "spawn", [asyncio.gather, *([in_task_group] if sys.version_info >= (3, 11) else [])]
)
async def test_run_retries_when_a_child_is_the_victim(
    aclient: AsyncClient, name: str, action: DeadlockAction, spawn
) -> None:
    attempts, both = [], asyncio.Event()

    async def transfer(first: str, second: str) -> None:
        async with aclient.lock(f"{name}/{first}", wait=20):
            attempts.append(first)
            if len(attempts) == 2:
                both.set()
            await both.wait()
            await spawn(aclient.lock(f"{name}/{second}").acquire(wait=20, on_deadlock=action))

    await asyncio.gather(
        aclient.run(lambda: transfer("a", "b")), aclient.run(lambda: transfer("b", "a"))
    )
    assert len(attempts) >= 3
    assert not (await aclient.get_lock(name)).holders


def test_run_does_not_retry_a_cycle_through_its_parent(client: Client, name: str, pool) -> None:
    left, right = client.lock(f"{name}/left"), client.lock(f"{name}/right")
    attempts = iter([right.acquire, lambda: pytest.fail("retried")])
    pool.submit(right.acquire).result()
    with left:
        pool.submit(left.acquire, priority=1)
        eventually(lambda: client.get_lock(f"{name}/left").waiters)
        with pytest.raises(holdfast.DeadlockVictimError):
            as_child(client.run, lambda: next(attempts)())


async def test_run_leaves_the_lock_of_a_running_task(aclient: AsyncClient, name: str) -> None:
    inside, proceed = asyncio.Event(), asyncio.Event()

    async def background() -> None:
        async with aclient.lock(name) as handle:
            inside.set()
            await proceed.wait()
            handle.check()

    async def start() -> asyncio.Task[None]:
        task = asyncio.create_task(background())
        await inside.wait()
        return task

    task = await aclient.run(start)
    proceed.set()
    await task


@pytest.mark.e2e
def test_nesting_beyond_the_limit_is_rejected(client: Client, name: str) -> None:
    lock = client.lock(name)
    innermost = lock.acquire()
    for _ in range(256):
        innermost = lock.acquire(parent=innermost, wait=0)
    with pytest.raises(holdfast.InvalidArgumentError, match="parents"):
        lock.acquire(parent=innermost, wait=0)
