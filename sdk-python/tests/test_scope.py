"""The re-entry rule (HF-11.5)."""

import asyncio
import contextlib
import contextvars
import signal
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

import holdfast
from conftest import connect, connect_async, eventually, fails_with, in_thread, waiters
from holdfast import AsyncClient, Client, DeadlockAction, Handle, Lock, Owner, Reason
from holdfast._api.ownership import MAX_LISTED


@pytest.fixture
async def aclient(url: str) -> AsyncIterator[AsyncClient]:
    client = connect_async(url)
    yield client
    await client.close(release=True)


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


@pytest.mark.parametrize("suffix", ["", "/below"])
def test_plain_block_never_enters(client: Client, name: str, suffix: str) -> None:
    """A generator or a stack can outlive the code that opened its block, on the same thread."""
    outer, inner = client.lock(name), client.lock(name + suffix)
    for block in (lambda: outer, outer.acquire, lambda: contextlib.contextmanager(dependency)(outer)):
        with block():
            with fails_with(Reason.SELF_DEADLOCK, "rlock.*reentrant=True.*parent="), inner:
                pass
            with fails_with(Reason.HELD), client.lock(name + suffix, wait=0):
                pass
            with client.rlock(name + suffix):
                pass
    assert not client.get_lock(name).holders


async def test_plain_async_block_never_enters(aclient: AsyncClient, name: str) -> None:
    lock = aclient.lock(name)

    async def generator() -> AsyncIterator[holdfast.AsyncHandle]:
        async with lock as handle:
            yield handle

    async with contextlib.aclosing(generator()) as suspended:
        outer = await anext(suspended)
        with fails_with(Reason.SELF_DEADLOCK):
            async with lock:
                pass
        async with aclient.rlock(name) as inner:
            assert inner.token == outer.token


def test_signal_handler_does_not_enter_the_interrupted_block(client: Client, name: str) -> None:
    def handler(*_: object) -> None:
        with client.lock(name):
            pass

    before = signal.signal(signal.SIGUSR1, handler)
    try:
        with client.lock(name) as handle:
            with fails_with(Reason.SELF_DEADLOCK):
                signal.raise_signal(signal.SIGUSR1)
            with pytest.raises(RuntimeError, match="interrupted"), handle._state.hold.session.lock:
                signal.raise_signal(signal.SIGUSR1)
    finally:
        signal.signal(signal.SIGUSR1, before)


@pytest.mark.parametrize("suffix", ["", "/below", "-unrelated"])
async def test_sibling_tasks_exclude_each_other(
    aclient: AsyncClient, name: str, suffix: str
) -> None:
    count, lock = 0, aclient.rlock(name + suffix, wait=120)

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


def test_dispatcher_hands_a_handle_to_a_worker(client: Client, name: str, pool) -> None:
    lock = client.lock(name)
    handle = lock.try_acquire()
    assert not can_enter(lock)
    pool.submit(handle.__enter__).result()
    with fails_with(Reason.HELD), client.lock(name, wait=0):
        pass

    def nested() -> int:
        with client.rlock(name) as inner:
            return inner.token

    assert pool.submit(nested).result() == handle.token
    again = in_thread(lock.acquire)
    eventually(lambda: waiters(client, name) == 1)
    pool.submit(handle.__exit__, None, None, None).result()
    assert again().token > handle.token


def test_entering_a_handle_moves_it(client: Client, name: str, pool) -> None:
    lock = client.rlock(name)
    handle = lock.acquire()
    assert can_enter(lock)
    pool.submit(handle.__enter__).result()
    assert not can_enter(lock)


@pytest.mark.parametrize("suffix", ["", "/below"])
async def test_task_started_in_a_block_does_not_enter_it(
    aclient: AsyncClient, name: str, suffix: str
) -> None:
    async def refresh(**options) -> int:
        async with aclient.lock(name + suffix, **options) as handle:
            return handle.token

    async with aclient.lock(name) as outer:
        with fails_with(Reason.SELF_DEADLOCK, f"{name}.*rlock.*background=True"):
            await asyncio.create_task(refresh())
        background = asyncio.create_task(refresh(background=True))
        while not (await aclient.get_lock(name + suffix)).waiters:
            assert not background.done()
    assert await background > outer.token


async def test_listener_registered_in_a_block_does_not_enter_it(client: Client, name: str) -> None:
    loop = asyncio.get_running_loop()
    failure = loop.create_future()

    def listener() -> None:
        try:
            with client.lock(name):
                failure.set_result(None)
        except holdfast.HoldfastError as e:
            failure.set_result(e.reason)

    with client.lock(name):
        loop.call_soon(listener)
        assert await failure is Reason.SELF_DEADLOCK


def test_plain_acquire_does_not_enter_its_block(client: Client, name: str) -> None:
    with client.lock(name):
        assert not can_enter(client.lock(name))
        with fails_with(Reason.SELF_DEADLOCK):
            client.lock(name).acquire()
        with fails_with(Reason.SELF_DEADLOCK), client.lock(name, owner=Owner()):
            pass
        assert can_enter(client.lock_all(client.rlock(name), client.rlock(f"{name}-2")))
        assert not can_enter(client.lock_all(client.rlock(name), f"{name}-2"))


def test_only_blocks_open_at_creation_are_entered(client: Client, name: str) -> None:
    bare, early, late = (client.rlock(f"{name}/{n}") for n in ("bare", "early", "late"))
    client.lock(f"{name}/bare").acquire()
    with early:
        child = contextvars.copy_context()
        with late:
            entered = [child.run(can_enter, lock) for lock in (bare, early, late)]
            assert entered == [False, True, False]
    with early:
        assert not child.run(can_enter, early)


def test_background_block_leaves_the_blocks_of_other_tasks(client: Client, name: str, pool) -> None:
    def work() -> bool:
        with client.lock(f"{name}-other", background=True):
            return can_enter(client.rlock(name))

    with client.lock(name):
        assert not pool.submit(contextvars.copy_context().run, work).result()
        assert work()


@pytest.mark.parametrize("upgrade", [False, True])
def test_deadlock_of_plain_acquires_is_detected(
    client: Client, name: str, pool, upgrade: bool
) -> None:
    a, b = client.lock(f"{name}/a"), client.lock(f"{name}/b")
    mine = a.shared().acquire()
    held = b.acquire()
    pool.submit(a.shared().acquire).result()
    pool.submit(b.acquire, priority=1)
    eventually(lambda: waiters(client, f"{name}/b"))
    try:
        with pytest.raises(holdfast.DeadlockVictimError):
            if upgrade:
                mine.upgrade(wait=120)
            else:
                mine.release()
                a.acquire(wait=120)
    finally:
        held.release()


async def test_deadlock_through_wait_for_is_detected(aclient: AsyncClient, name: str) -> None:
    holding, both = [], asyncio.Event()

    async def transfer(a: str, b: str) -> None:
        async with await asyncio.create_task(aclient.lock(f"{name}/{a}").acquire()):
            holding.append(a)
            if len(holding) == 2:
                both.set()
            await both.wait()
            async with await asyncio.create_task(aclient.lock(f"{name}/{b}").acquire(wait=120)):
                pass

    results = await asyncio.gather(transfer("a", "b"), transfer("b", "a"), return_exceptions=True)
    assert {type(result) for result in results} == {type(None), holdfast.DeadlockVictimError}


@pytest.mark.e2e
def test_earlier_handles_never_exceed_the_limit(client: Client, name: str) -> None:
    handles = [client.lock(name).shared().acquire(wait=0) for _ in range(MAX_LISTED + 2)]
    assert len(handles[-1]._state.op.request.enclosing) == MAX_LISTED
    for handle in handles:
        handle.release()
    assert not any(client._core.plain_handles.values())


def test_explicit_parent_ends_with_the_block(client: Client, name: str, pool) -> None:
    def child() -> bool:
        with client.lock(f"{name}/1", parent=job, wait=0):
            assert client.get_lock(f"{name}/1").holders[0].parent_grant_ids == (job.grant_id,)
            with client.rlock(f"{name}/2", wait=0) as sibling:
                return sibling.held

    with client.lock(name) as job:
        assert pool.submit(child).result()
        assert not pool.submit(can_enter, client.lock(f"{name}/2")).result()


def test_owner_of_a_handle_keeps_its_parents(client: Client, name: str, pool) -> None:
    with client.lock(name):
        child = client.rlock(f"{name}/1").try_acquire()
        for below in ("1", "2"):
            assert pool.submit(
                can_enter, client.lock(f"{name}/{below}", owner=child.owner)
            ).result()
        assert not can_enter(client.lock(f"{name}/2", owner=Owner()))


def test_invalid_owner_and_parent(url: str, client: Client, name: str) -> None:
    with connect(url) as other, other.lock(f"{name}/1") as foreign, client.lock(f"{name}/2") as own:
        for options, field in [
            ({"owner": "me"}, "owner"),
            ({"parent": foreign}, "parent"),
            ({"parent": client.lock(name)}, "parent"),
            ({"parent": own, "owner": Owner()}, "parent"),
            ({"parent": own, "background": True}, "parent"),
            ({"owner": Owner(), "background": True}, "owner"),
        ]:
            with pytest.raises(holdfast.InvalidArgumentError, match=field):
                client.lock(name).try_acquire(**options)
        with pytest.raises(holdfast.InvalidArgumentError, match="parent"):
            client.acquire_detached(client.lock(name, parent=own))


@pytest.mark.e2e
def test_overlapping_parent_is_kept_beyond_the_limit(client: Client, name: str) -> None:
    outer: list[Handle] = []

    def nest(depth: int) -> set[int]:
        if depth == MAX_LISTED + 2:
            with client.rlock(f"{name}/0/x", wait=0) as handle:
                request = handle._state.op.request
            return {grant.grant_id for grant in (*request.parents, *request.enclosing)}
        with client.lock(f"{name}/{depth}") as handle:
            outer.append(handle)
            return nest(depth + 1)

    assert nest(0) == {handle.grant_id for handle in outer[:1] + outer[3:]}


def test_inherited_token_follows_its_parent(client: Client, name: str) -> None:
    parent = client.lock(name).acquire(lease=300)
    child = client.lock(name).acquire(parent=parent)
    assert child.remaining <= 300
    deadline = parent._state.hold.lease_ms
    eventually(lambda: child.renew() or parent._state.hold.lease_ms > deadline)
    client.admin.revoke_grant(parent.ref)
    assert child.lost.wait(120)
    eventually(lambda: not client.get_lock(name).holders)


def test_child_upgrades_its_parent_without_waiting_for_itself(client: Client, name: str) -> None:
    def child() -> None:
        with lock:
            outer.upgrade(wait=0)

    lock = client.rlock(name).shared()
    with lock as outer:
        sibling = client.lock(name).shared().acquire(parent=outer)
        with fails_with(Reason.HELD):
            as_child(child)
        sibling.release()
        as_child(child)


def test_nested_holder_is_not_a_leader(client: Client, name: str) -> None:
    election = client.election(name)
    with election.campaign("first"), client.rlock(name, wait=0):
        assert election.leader().value == "first"
        with fails_with(Reason.HELD):
            election.campaign("second", wait=0)


def dependency(lock: Lock) -> Iterator[Handle]:
    with lock as handle:
        yield handle


def test_exit_on_another_thread_releases_the_only_block(client: Client, name: str, pool) -> None:
    """FastAPI runs each half of a synchronous dependency in its own thread and context."""
    generator = dependency(client.lock(name))
    handle = as_child(next, generator)
    pool.submit(next, generator, None).result()
    assert handle.released


def test_exits_on_other_threads_keep_every_lock_until_the_last(
    client: Client, name: str, pool
) -> None:
    lock = client.lock(name).shared()
    generators = [dependency(lock) for _ in range(3)]
    handles = [as_child(next, g) for g in generators]
    for generator in generators:
        assert all(handle.held for handle in handles)
        pool.submit(next, generator, None).result()
    assert all(handle.released for handle in handles)


@pytest.mark.parametrize("change", ["revoked", "upgraded"])
def test_interleaved_generators_keep_the_stronger_lock(
    client: Client, name: str, change: str
) -> None:
    lock = client.rlock(name).shared()
    first, second = dependency(lock), dependency(lock)
    older, newer = next(first), next(second)
    if change == "upgraded":
        newer.upgrade(wait=0)
    else:
        second.close()
        client.admin.revoke_grant(older.ref)
        assert older.lost.wait(120)
        with pytest.raises(holdfast.LostError):  # HF-11.48
            next(dependency(lock))
        second = dependency(lock)
        newer = contextvars.Context().run(next, second)
    first.close()
    assert newer.held
    second.close()
    assert newer.released


def test_threads_sharing_a_lock_release_their_own_handles(client: Client, name: str, pool) -> None:
    lock = client.lock(name).shared()
    with lock as mine:
        theirs = pool.submit(lock.__enter__).result()
    assert (mine.held, theirs.held) == (False, True)


def test_ambiguous_exit_does_not_release_another_blocks_lock(client: Client, name: str) -> None:
    block = client.lock(name)
    first = as_child(block.__enter__)
    client.admin.revoke_grant(first.ref)
    assert first.lost.wait(120)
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
@pytest.mark.parametrize("spawn", [asyncio.gather, in_task_group])
async def test_run_retries_when_a_child_is_the_victim(
    aclient: AsyncClient, name: str, action: DeadlockAction, spawn
) -> None:
    attempts, both = [], asyncio.Event()

    async def child(second: str) -> None:
        async with aclient.lock(f"{name}/{second}", wait=120, on_deadlock=action):
            pass

    async def transfer(first: str, second: str) -> None:
        async with aclient.lock(f"{name}/{first}", wait=120):
            attempts.append(first)
            if len(attempts) == 2:
                both.set()
            await both.wait()
            await spawn(child(second))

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
    handles = [lock.acquire()]
    for _ in range(256):
        handles.append(lock.acquire(parent=handles[-1], wait=0))
    with pytest.raises(holdfast.InvalidArgumentError, match="parents"):
        lock.acquire(parent=handles[-1], wait=0)
