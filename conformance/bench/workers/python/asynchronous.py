"""The operations, on the SDK's asyncio client."""

import asyncio
import sys
import time
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import AsyncExitStack, aclosing

from sample import FILLERS, PERMITS, Sample

from holdfast import AsyncClient, AsyncLock, AsyncSemaphore, LockEvent


async def serve(endpoints: list[str]) -> None:
    client = AsyncClient(endpoints)
    while line := await asyncio.to_thread(sys.stdin.readline):
        s = Sample(line)
        if s.operation == "reconnect":
            await client.close()
            client = AsyncClient(endpoints)
        else:
            async with AsyncExitStack() as cleanups:
                await _run(s, client, endpoints, cleanups)
        s.reply()
    await client.close()


def _lock(s: Sample, client: AsyncClient, name: str) -> AsyncLock | AsyncSemaphore:
    match s.operation:
        case "reentry":
            return client.rlock(name)
        case "shared":
            return client.lock(name).shared()
        case "multi":
            return client.lock_all(*s.children)
        case "semaphore":
            return client.semaphore(name, PERMITS)
    return client.lock(name)


async def _run(s: Sample, client: AsyncClient, endpoints: list[str], cleanups: AsyncExitStack) -> None:
    async def cycle(client: AsyncClient, name: str) -> None:
        if s.operation == "election":
            await (await client.election(name).campaign("candidate")).release()
            return
        async with _lock(s, client, name):
            pass

    async def another() -> AsyncClient:
        other = AsyncClient(endpoints)
        cleanups.push_async_callback(other.close, release=True)
        await cycle(other, s.name)
        return other

    async def notify(watches: list[AsyncGenerator[LockEvent]]) -> None:
        async with client.lock(s.name):
            for watch in watches:
                while (await anext(watch)).kind != "GRANTED":
                    pass

    async def list_locks(_: int) -> None:
        s.check_listed(sum([lock.name != s.name async for lock in client.list_locks(s.name)]))

    match s.operation:
        case "lock":
            await _repeat(s, s.size, lambda i: cycle(client, s.children[i]))
        case "handoff" | "election":
            others = [await another() for _ in range(s.size)]
            await _repeat(s, s.size, lambda i: cycle(others[i], s.name))
        case "reentry":
            for _ in range(s.size):
                await cleanups.enter_async_context(client.rlock(s.name))
            await _repeat(s, 1, lambda _: cycle(client, s.name))
        case "shared" | "semaphore":
            other = await another()
            for _ in range(s.size):
                cleanups.push_async_callback((await _lock(s, other, s.name).acquire()).release)
            await _repeat(s, 1, lambda _: cycle(client, s.name))
        case "multi":
            await _repeat(s, 1, lambda _: cycle(client, s.name))
        case "watch":
            watches = [client.watch(s.name) for _ in range(s.size)]
            for watch in watches:
                await anext(await cleanups.enter_async_context(aclosing(watch)))
            await _repeat(s, 1, lambda _: notify(watches))
        case "list":
            await _repeat(s, 1, list_locks)
        case "close":
            await _close(s, AsyncClient(endpoints))
        case _:
            raise ValueError(f"unknown operation {s.operation}")


async def _close(s: Sample, client: AsyncClient) -> None:
    async def fill(names: list[str]) -> object:
        return [await client.lock(name).acquire() for name in names]

    _handles = await asyncio.gather(*(fill(s.children[i::FILLERS]) for i in range(FILLERS)))
    with s.timed():
        await client.close(release=True)
    s.steps = 1


async def _repeat(s: Sample, callers: int, step: Callable[[int], Awaitable[None]]) -> None:
    async def loop(caller: int) -> int:
        steps = 0
        while steps == 0 or time.monotonic() < end:
            await step(caller)
            steps += 1
        return steps

    with s.timed() as end:
        s.steps = await loop(0) if callers == 1 else sum(await asyncio.gather(*map(loop, range(callers))))
