"""Type assertions for the public API. `make python-lint` checks this file; it is never run."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator
from datetime import timedelta
from typing import Any, assert_type

import holdfast
from holdfast import AsyncClient, AsyncHandle, Client, Handle, LockEvent


def blocking(client: Client) -> None:
    assert_type(client.lock("a").shared().acquire(wait=5), Handle)
    assert_type(client.lock("a").try_acquire(), Handle | None)
    with client.lock_all("a", client.lock("b"), priority=1) as handle:
        assert_type(handle, Handle)
        assert_type(handle.token, int)
        assert_type(handle.lost_reason, holdfast.LostReason | None)
    with Client(["http://a"], ttl=timedelta(minutes=1)).lock("a", parent=handle) as child:
        assert_type(child, Handle)
        assert_type(client.rlock("b", owner=child.owner).shared().acquire(wait=5), Handle)

    @client.locked("a/{x}")
    def work(x: int) -> str:
        return str(x)

    @client.locked(lambda x: f"a/{x}", on_busy="skip", wait=1.0)
    def skip(x: int, *, by: str = "") -> str:
        return by * x

    assert_type(work(1), str)
    assert_type(skip(1, by="y"), str | None)
    assert_type(client.run(lambda: 1), int)
    assert_type(client.watch("a"), Generator[LockEvent])
    assert_type(client.acquire_detached("a", ttl=5.0).session_id, int)
    with client.pool("a", ["x"]) as (item, permit), client.under("1-2") as grant:
        assert_type((item, permit, grant), tuple[str, Handle, holdfast.BorrowedGrant])
        client.lock_all(client.pool("b", range(2)), "c", parent=grant)
    assert_type(client.election("a").lead("v", lambda handle, stop: handle.token), int)
    client.group("a", 2).run(lambda partition, handle, stop: stop.wait())
    client.group("a", 2).run(lambda partition, handle: None)  # type: ignore[arg-type, misc]
    grant.release()  # type: ignore[attr-defined]
    client.lock("a").acquire(wait="5")  # type: ignore[arg-type]
    client.lock("a").acquire(waits=5)  # type: ignore[call-arg]
    client.locked("a", on_busy="wait")  # type: ignore[call-overload]
    handle.upgrade(lease=5)  # type: ignore[call-arg]
    client.acquire_detached("a", parent=handle)  # type: ignore[call-arg]
    client.election("a").campaign(background=False)  # type: ignore[call-arg]
    client.semaphore("a", 2).shared()  # type: ignore[attr-defined]
    work("1")  # type: ignore[arg-type]
    Client("http://a", tls="yes")  # type: ignore[arg-type]


async def asynchronous(client: AsyncClient) -> None:
    assert_type(await client.lock("a").acquire(), AsyncHandle)
    async with client.lock("a", cancel_on_loss=True) as handle:
        assert_type(handle, AsyncHandle)
        assert_type(await handle.lost.wait(), bool)

    @client.locked("a/{x}")
    async def work(x: int) -> str:
        return str(x)

    @client.locked("a", on_busy="skip")
    async def skip() -> str:
        return ""

    assert_type(await work(1), str)
    assert_type(await asyncio.create_task(work(1)), str)
    assert_type(await client.pool("a", [1]).try_acquire(), tuple[int, AsyncHandle] | None)
    assert_type(await client.election("a").lead("v", lambda handle: work(handle.token)), str)
    assert_type(await skip(), str | None)
    assert_type(client.watch("a"), AsyncGenerator[LockEvent])
    f: Callable[[int], Coroutine[Any, Any, str]] = work
    assert_type(f, Callable[[int], Coroutine[Any, Any, str]])
