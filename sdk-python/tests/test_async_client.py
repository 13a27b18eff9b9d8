"""The asyncio client against a real server."""

import asyncio
from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

import holdfast
from conftest import connect_async, fails_with, until
from holdfast import AsyncClient, Reason
from simulation import Simulation


@pytest_asyncio.fixture
async def client(url: str) -> AsyncIterator[AsyncClient]:
    c = connect_async(url)
    yield c
    await c.close(release=True)


@pytest_asyncio.fixture
async def other(url: str) -> AsyncIterator[AsyncClient]:
    c = connect_async(url)
    yield c
    await c.close(release=True)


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
    async with client.lock(name, wait=120) as handle:
        assert handle.held
        assert await other.lock(name).try_acquire() is None
        async with client.rlock(name) as again:
            assert again.token == handle.token
        with fails_with(Reason.WAIT_LIMIT_REACHED):
            await other.lock(name).acquire(wait=0.01)
    taken = await other.lock(name).try_acquire()
    assert taken is not None
    async with taken:
        assert taken.token > handle.token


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
    assert await handle.lost.wait(120)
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


async def test_renewals_continue_while_the_loop_is_blocked(
    simulation: Simulation, url: str, name: str
) -> None:
    """HF-11.1: the session is never at risk, although the loop is blocked for 1.5 TTLs."""
    async with connect_async(url, ttl=120) as client, client.lock(name) as handle:
        simulation.advance(180, until=handle.at_risk.is_set)
        assert (handle.held, handle.at_risk.is_set()) == (True, False)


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
    client = connect_async(url)

    async def work() -> int:
        async with client.lock(name) as handle:
            return handle.session_id

    assert asyncio.run(work()) == asyncio.run(work())
    asyncio.run(client.close())


def test_closing_event_loop_cancels_wait(url: str, name: str) -> None:
    async def main() -> None:
        holder, client = connect_async(url), connect_async(url)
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
