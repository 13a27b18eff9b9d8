"""HF-11.12: bursts of calls are limited, so that they cannot delay renewals."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Iterator

import pytest

from holdfast import Client, _http
from holdfast._detached import CONTROL, WAIT
from holdfast._engine import Awaiting
from holdfast._gen.holdfast.v1.lock_pb import GetLockRequest, GetLockResponse
from holdfast._node import Clients
from holdfast._reads import Watcher
from holdfast._transport import READ, Kind, Transport
from holdfast._turns import STARTS, TURNS, Turns
from nodes import Node


def transport(url: str) -> Transport:
    return Transport([url], clock=time.monotonic_ns, log=logging.getLogger(), follow=True, tls=None)


@pytest.fixture
def t() -> Iterator[Transport]:
    made = transport("http://127.0.0.1:1")
    yield made
    made.close()


class Calls:
    """Fake calls that block until `unblock` is set."""

    def __init__(self) -> None:
        self.begun = 0
        self.answer = asyncio.Event()

    async def call(self, _: Clients) -> GetLockResponse:
        self.begun += 1
        await self.answer.wait()
        return GetLockResponse()

    async def stream(self, n: Clients) -> AsyncIterator[GetLockResponse]:
        yield await self.call(n)

    async def rounds(self) -> list[int]:
        """Return how many calls start in each of the next 100 event loop iterations."""
        each = []
        for _ in range(100):
            before = self.begun
            await asyncio.sleep(0)
            each.append(self.begun - before)
        return each


@pytest.mark.parametrize(("kind", "other"), [(READ, CONTROL), (CONTROL, READ)])
async def test_calls_of_a_lane_take_turns(t: Transport, kind: Kind, other: Kind) -> None:
    calls = Calls()
    tasks = [asyncio.create_task(t.retrying(kind, calls.call)) for _ in range(3 * TURNS)]
    assert sum(await calls.rounds()) == TURNS
    tasks += [asyncio.create_task(t.retrying(k, calls.call)) for k in (other, Kind(control=True))]
    assert sum(await calls.rounds()) == 2
    for task in tasks[: 2 * TURNS]:  # both running and waiting calls
        task.cancel()
    assert sum(await calls.rounds()) == TURNS
    calls.answer.set()
    await asyncio.gather(*tasks[2 * TURNS :])


@pytest.mark.parametrize("watches", [False, True])
async def test_what_takes_long_begins_a_few_at_a_time(t: Transport, watches: bool) -> None:
    calls = Calls()

    async def one() -> object:
        if watches:
            return [message async for message in t.stream(calls.stream)]
        return await t.retrying(WAIT, calls.call)

    everyone = asyncio.gather(*(one() for _ in range(2 * TURNS)))
    each = await calls.rounds()
    calls.answer.set()
    await everyone
    assert (max(each), sum(each)) == (STARTS, 2 * TURNS)


async def test_watches_end_a_few_at_a_time(monkeypatch: pytest.MonkeyPatch) -> None:
    ends = Calls()

    async def read(*_: object) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            ends.begun += 1

    async def close_all() -> list[int]:
        for watcher in watchers:
            watcher.close()
        return await ends.rounds()

    monkeypatch.setattr(Watcher, "_read", read)
    with Client("http://127.0.0.1:1") as client:
        watchers = [Watcher(client._core, "", "") for _ in range(2 * TURNS)]
        engine, _ = client._core.start()
        job = engine.job(close_all())
        await Awaiting().wait(job.done)
    assert (max(job.outcome()), sum(job.outcome())) == (STARTS, 2 * TURNS)


async def test_who_is_cancelled_as_its_turn_comes_passes_it_on() -> None:
    turns = Turns(1)
    async with turns:
        first, second = (asyncio.create_task(turns.stagger()) for _ in range(2))
        await asyncio.sleep(0)
    first.cancel()
    await Calls().rounds()
    assert second.done()


@pytest.mark.parametrize(("surplus_for", "kept"), [(3600, TURNS), (0, _http.IDLE_MOST)])
async def test_the_connections_of_a_burst_stay_for_a_while(
    monkeypatch: pytest.MonkeyPatch, surplus_for: int, kept: int
) -> None:
    monkeypatch.setattr(_http, "SURPLUS_FOR", surplus_for)
    node, request = Node(), GetLockRequest()
    t = transport(await node.begin())
    for _ in range(2):
        reads = (t.retrying(READ, lambda n: n.lock.get_lock(request)) for _ in range(TURNS))
        await asyncio.gather(*reads)
        await Calls().rounds()
    t.close()
    await node.end()
    assert node.connections == 2 * TURNS - kept
