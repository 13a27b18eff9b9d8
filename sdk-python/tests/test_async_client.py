"""The asyncio client against a real server."""

import asyncio
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable

import pytest
import pytest_asyncio

import holdfast
from conftest import fails_with
from holdfast import AsyncClient, Reason


@pytest_asyncio.fixture
async def client(url: str) -> AsyncIterator[AsyncClient]:
    c = AsyncClient(url)
    yield c
    await c.close(release=True)


@pytest_asyncio.fixture
async def other(url: str) -> AsyncIterator[AsyncClient]:
    c = AsyncClient(url)
    yield c
    await c.close(release=True)


async def until(condition: Callable[[], Awaitable[object]], timeout: float = 20.0) -> None:
    deadline = time.monotonic() + timeout
    while not await condition():
        assert time.monotonic() < deadline, "timed out waiting for the condition"


async def waiters(client: AsyncClient, name: str) -> int:
    return (await client.get_lock(name)).waiters_total


async def wait_for_waiters(client: AsyncClient, name: str, stubs: int = 1) -> None:
    async def reached() -> bool:
        return await waiters(client, name) == stubs

    await until(reached)


async def wait_until_free(client: AsyncClient, name: str) -> None:
    async def reached() -> bool:
        return (await client.get_lock(name)).holders_total == 0

    await until(reached)


async def test_hold_and_release(client: AsyncClient, other: AsyncClient, name: str) -> None:
    async with client.lock(name, wait=5) as handle:
        assert handle.held
        assert await other.lock(name).try_acquire() is None
        async with client.rlock(name) as again:
            assert again.token == handle.token
        with fails_with(Reason.WAIT_LIMIT_REACHED):
            await other.lock(name).acquire(wait=0.1)
    taken = await other.lock(name).try_acquire()
    assert taken is not None
    async with taken:
        assert taken.token > handle.token


async def test_downgrade_is_skipped_while_grant_is_shared(
    client: AsyncClient, other: AsyncClient, name: str
) -> None:
    async with client.lock(name) as outer:
        async with client.rlock(name) as inner:
            await inner.downgrade()
            assert await other.lock(name).shared().try_acquire() is None
        await outer.downgrade()
        async with other.lock(name, wait=0).shared():
            pass


async def test_reacquire_after_loss_while_holding_another_lock(
    client: AsyncClient, name: str
) -> None:
    async with client.lock(f"{name}/other"):
        handle = await client.lock(f"{name}/lost").acquire(lease=1.0)
        assert await handle.lost.wait(20)
        async with client.lock(f"{name}/lost", wait=20) as again:
            assert again.grant_id != handle.grant_id
            again.check()


async def test_tasks_are_distinct_owners(client: AsyncClient, name: str) -> None:
    await client.lock(name).acquire()
    assert await asyncio.create_task(client.lock(name).try_acquire()) is None


async def test_asyncio_timeout_cancels_wait(
    client: AsyncClient, other: AsyncClient, name: str
) -> None:
    async with client.lock(name):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(other.lock(name).acquire(), 0.1)
        await wait_for_waiters(client, name, 0)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.1):
                await other.lock(name).acquire()
        await wait_for_waiters(client, name, 0)
    await wait_until_free(client, name)


async def test_task_group_failure_cancels_wait(
    client: AsyncClient, other: AsyncClient, name: str
) -> None:
    async with client.lock(name):

        async def fail() -> None:
            await wait_for_waiters(client, name)
            raise KeyError("own")

        with pytest.raises(ExceptionGroup) as group:
            async with asyncio.TaskGroup() as g:
                g.create_task(other.lock(name).acquire())
                g.create_task(fail())
        assert [type(e) for e in group.value.exceptions] == [KeyError]
        await wait_for_waiters(client, name, 0)
    await wait_until_free(client, name)


async def test_cancelled_acquires_leak_no_grants(
    client: AsyncClient, other: AsyncClient, name: str
) -> None:
    """Vary the timing, so that cancellation happens before, during and after the grant."""
    for steps in range(40):
        task = asyncio.create_task(other.lock(name).acquire())
        for _ in range(steps * 5):
            await asyncio.sleep(0)
        task.cancel()
        try:
            handle = await task
        except asyncio.CancelledError:
            continue
        await handle.release()
    await wait_until_free(client, name)
    await wait_for_waiters(client, name, 0)


async def test_cancelled_conversion_is_undone(
    client: AsyncClient, other: AsyncClient, name: str
) -> None:
    mine = await client.lock(name).shared().acquire()
    theirs = await other.lock(name).shared().acquire()
    task = asyncio.create_task(mine.upgrade())
    await wait_for_waiters(client, name)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    await wait_for_waiters(client, name, 0)
    await theirs.release()
    await mine.upgrade()
    assert mine.claims[0].mode is holdfast.Mode.EXCLUSIVE
    await mine.release()


async def test_release_in_a_cancelled_task(client: AsyncClient, name: str) -> None:
    held = asyncio.Event()

    async def work() -> None:
        async with client.lock(name):
            held.set()
            await asyncio.sleep(3600)

    task = asyncio.create_task(work())
    await held.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert (await client.get_lock(name)).holders_total == 0


async def test_cancel_on_loss(client: AsyncClient, name: str) -> None:
    with pytest.raises(holdfast.LostError) as lost:
        async with client.lock(name, cancel_on_loss=True) as handle:
            await client.admin.revoke_grant(handle.ref)
            await asyncio.sleep(3600)
    assert lost.value.lost_reason is holdfast.LostReason.REVOKED
    task = asyncio.current_task()
    assert task is not None
    assert task.cancelling() == 0
    await asyncio.sleep(0)  # Raises if a cancellation is still pending.


async def test_lost_can_be_awaited(client: AsyncClient, name: str) -> None:
    handle = await client.lock(name).acquire()
    assert not await handle.lost.wait(0)
    await client.admin.revoke_grant(handle.ref, "why")
    assert await handle.lost.wait(10)
    with pytest.raises(holdfast.LostError, match="why"):
        handle.check()


async def test_locked_and_run(client: AsyncClient, other: AsyncClient, name: str) -> None:
    @client.locked(name + "/{x}", on_busy="skip")
    async def work(x: int) -> int:
        return x

    assert await work(1) == 1
    async with other.lock(f"{name}/1"):
        assert await work(1) is None

    assert await client.run(lambda: work(2)) == 2


async def test_election_and_reads(client: AsyncClient, other: AsyncClient, name: str) -> None:
    election = client.election(name)
    lead = await election.campaign("me")
    seen = other.election(name).observe()
    assert (await seen.__anext__()).value == "me"
    assert [x.name async for x in other.list_locks(name)] == [name]
    assert [session.id async for session in other.list_sessions() if session.id == lead.session_id]
    events = other.watch(name)
    assert (await events.__anext__()).kind == "PROGRESS"
    await election.resign()
    async for e in events:
        if e.kind == "RELEASED":
            break
    await events.aclose()
    await seen.aclose()
    assert await election.leader() is None
    assert (await client.admin.status()).healthy


@pytest.mark.e2e
async def test_renewals_continue_with_500_waiters_and_blocked_loop(url: str, name: str) -> None:
    """HF-11.1: the session is never at risk, although the loop is blocked for 1.5 TTLs."""
    async with AsyncClient(url, ttl=6.0) as client, AsyncClient(url) as holder:
        gate = await holder.lock(name).acquire()
        tasks = [asyncio.create_task(client.lock(name).shared().acquire()) for _ in range(500)]
        await wait_for_waiters(holder, name, 500)
        was_at_risk = threading.Event()
        done = threading.Event()
        session = await client._core.session(holdfast._api.async_client._strategy)

        def monitor() -> None:
            while not done.wait(0.01):
                if session.at_risk.is_set():
                    was_at_risk.set()

        watcher = threading.Thread(target=monitor)
        watcher.start()
        time.sleep(9)  # noqa: ASYNC251 - blocks the event loop on purpose
        done.set()
        watcher.join()
        assert not was_at_risk.is_set()
        await gate.release()
        handles = await asyncio.gather(*tasks)
        assert len({handle.grant_id for handle in handles}) == 500
        assert all(handle.held for handle in handles)
        await client.close(release=True)


async def test_concurrent_tasks_share_batches(client: AsyncClient, name: str) -> None:
    """HF-11.6."""
    session = await client._core.session(holdfast._api.async_client._strategy)
    sizes: list[int] = []
    request = session.batcher.request

    def counting(ops):
        sizes.append(len(ops))
        return request(ops)

    session.batcher.request = counting

    async def loop(i: int) -> None:
        for _ in range(10):
            async with client.lock(f"{name}/{i}"):
                pass

    await asyncio.gather(*(loop(i) for i in range(64)))
    assert sum(sizes) == 64 * 10 * 2
    assert len(sizes) < sum(sizes) / 5


def test_one_client_serves_several_loops(url: str, name: str) -> None:
    client = AsyncClient(url)

    async def work() -> int:
        async with client.lock(name) as handle:
            return handle.session_id

    assert asyncio.run(work()) == asyncio.run(work())
    asyncio.run(client.close())


def test_closing_event_loop_cancels_wait(url: str, name: str) -> None:
    async def main() -> None:
        holder, client = AsyncClient(url), AsyncClient(url)
        await holder.lock(name).acquire()
        task = asyncio.create_task(client.lock(name).acquire())
        await wait_for_waiters(holder, name)
        assert not task.done()
        clients.extend([holder, client])

    clients: list[AsyncClient] = []
    asyncio.run(main())

    async def finish() -> None:
        await wait_for_waiters(clients[0], name, 0)
        for client in clients:
            await client.close(release=True)

    asyncio.run(finish())
