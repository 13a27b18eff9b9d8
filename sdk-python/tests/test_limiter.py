"""HF-11.12: bursts of calls are limited, so that they cannot delay renewals."""

import asyncio
import logging
from collections.abc import AsyncIterator, Iterator

import pytest

from holdfast import Client
from holdfast._api.detached import CONTROL, WAIT
from holdfast._api.reads import Watcher
from holdfast._gen.holdfast.v1.lock_pb import GetLockRequest, GetLockResponse
from holdfast._runtime import clock
from holdfast._runtime.engine import AsyncWait
from holdfast._transport import http
from holdfast._transport.call import READ, CallPolicy
from holdfast._transport.credentials import Credentials
from holdfast._transport.endpoint import Stubs
from holdfast._transport.limiter import MAX_CONCURRENT_CALLS, MAX_STARTS_PER_TICK, Limiter
from holdfast._transport.transport import Transport
from nodes import FakeNode


def new_transport(url: str) -> Transport:
    return Transport(
        [url],
        clock=clock.boottime_ns,
        log=logging.getLogger(),
        follow=True,
        credentials=Credentials(),
    )


@pytest.fixture
def transport() -> Iterator[Transport]:
    result = new_transport("http://127.0.0.1:1")
    yield result
    result.close()


class FakeCalls:
    """Fake calls that block until `unblock` is set."""

    def __init__(self) -> None:
        self.started = 0
        self.unblock = asyncio.Event()

    async def call(self, _: Stubs) -> GetLockResponse:
        self.started += 1
        await self.unblock.wait()
        return GetLockResponse()

    async def stream(self, stubs: Stubs) -> AsyncIterator[GetLockResponse]:
        yield await self.call(stubs)

    async def counts_per_tick(self) -> list[int]:
        """Return how many calls start in each of the next 100 event loop iterations."""
        counts = []
        for _ in range(100):
            before = self.started
            await asyncio.sleep(0)
            counts.append(self.started - before)
        return counts


@pytest.mark.parametrize(("policy", "other"), [(READ, CONTROL), (CONTROL, READ)])
async def test_each_group_has_its_own_concurrency_limit(
    transport: Transport, policy: CallPolicy, other: CallPolicy
) -> None:
    calls = FakeCalls()
    tasks = [
        asyncio.create_task(transport.call_with_retry(policy, calls.call))
        for _ in range(3 * MAX_CONCURRENT_CALLS)
    ]
    assert sum(await calls.counts_per_tick()) == MAX_CONCURRENT_CALLS
    tasks += [
        asyncio.create_task(transport.call_with_retry(k, calls.call))
        for k in (other, CallPolicy(control=True))
    ]
    assert sum(await calls.counts_per_tick()) == 2
    for task in tasks[: 2 * MAX_CONCURRENT_CALLS]:  # both running and waiting calls
        task.cancel()
    assert sum(await calls.counts_per_tick()) == MAX_CONCURRENT_CALLS
    calls.unblock.set()
    await asyncio.gather(*tasks[2 * MAX_CONCURRENT_CALLS :])


@pytest.mark.parametrize("watches", [False, True])
async def test_long_calls_start_at_limited_rate(transport: Transport, watches: bool) -> None:
    calls = FakeCalls()

    async def one() -> object:
        if watches:
            return [message async for message in transport.stream(calls.stream)]
        return await transport.call_with_retry(WAIT, calls.call)

    tasks = asyncio.gather(*(one() for _ in range(2 * MAX_CONCURRENT_CALLS)))
    counts = await calls.counts_per_tick()
    calls.unblock.set()
    await tasks
    assert (max(counts), sum(counts)) == (MAX_STARTS_PER_TICK, 2 * MAX_CONCURRENT_CALLS)


async def test_watches_close_at_limited_rate(monkeypatch: pytest.MonkeyPatch) -> None:
    ends = FakeCalls()

    async def read(*_: object) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            ends.started += 1

    async def close_all() -> list[int]:
        for watcher in watchers:
            watcher.close()
        return await ends.counts_per_tick()

    monkeypatch.setattr(Watcher, "_read", read)
    with Client("http://127.0.0.1:1") as client:
        watchers = [Watcher(client._core, "", "") for _ in range(2 * MAX_CONCURRENT_CALLS)]
        engine, _ = client._core.start()
        job = engine.job(close_all())
        await AsyncWait().wait(job.done)
    assert (max(job.outcome()), sum(job.outcome())) == (
        MAX_STARTS_PER_TICK,
        2 * MAX_CONCURRENT_CALLS,
    )


async def test_cancelled_waiter_passes_permit_on() -> None:
    limiter = Limiter(1)
    async with limiter:
        first, second = (asyncio.create_task(limiter.stagger()) for _ in range(2))
        await asyncio.sleep(0)
    first.cancel()
    await FakeCalls().counts_per_tick()
    assert second.done()


@pytest.mark.parametrize(
    ("pause", "kept"), [(0.999, MAX_CONCURRENT_CALLS), (1.001, http.MAX_IDLE_CONNECTIONS)]
)
async def test_burst_connections_are_kept_until_trimmed(
    node: FakeNode, pause: float, kept: int
) -> None:
    request = GetLockRequest()
    transport = new_transport(node.url)
    for _ in range(2):
        reads = (
            transport.call_with_retry(READ, lambda stubs: stubs.lock.get_lock(request))
            for _ in range(MAX_CONCURRENT_CALLS)
        )
        await asyncio.gather(*reads)
        await asyncio.sleep(pause * http.IDLE_TRIM_DELAY)
    transport.close()
    assert node.connections == 2 * MAX_CONCURRENT_CALLS - kept
