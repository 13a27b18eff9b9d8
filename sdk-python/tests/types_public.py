"""Type assertions for the public API. `make python-lint` checks this file; it is never run."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator
from datetime import timedelta
from typing import Any

from typing_extensions import assert_type

import holdfast
from holdfast import AsyncClient, AsyncHandle, Client, Handle, LockEvent


def blocking(c: Client) -> None:
    assert_type(c.lock("a").shared().acquire(wait=5), Handle)
    assert_type(c.lock("a").try_acquire(), Handle | None)
    with c.lock_all("a", c.lock("b")).hold(priority=1) as h:
        assert_type(h, Handle)
        assert_type(h.token, int)
        assert_type(h.lost_reason, holdfast.LostReason | None)
    with Client(["http://a"], ttl=timedelta(minutes=1)).lock("a", parent=h) as child:
        assert_type(child, Handle)
        assert_type(c.lock("b", owner=child.owner).as_rlock(), holdfast.RLock)

    @c.locked("a/{x}")
    def work(x: int) -> str:
        return str(x)

    @c.locked(lambda x: f"a/{x}", on_busy="skip", wait=1.0)
    def skip(x: int, *, by: str = "") -> str:
        return by * x

    assert_type(work(1), str)
    assert_type(skip(1, by="y"), str | None)
    assert_type(c.run(lambda: 1), int)
    assert_type(c.watch("a"), Generator[LockEvent, None, None])
    assert_type(c.acquire_detached("a", ttl=5.0).session_id, int)
    c.lock("a").acquire(wait="5")  # type: ignore[arg-type]
    c.lock("a").acquire(waits=5)  # type: ignore[call-arg]
    c.locked("a", on_busy="wait")  # type: ignore[call-overload]
    work("1")  # type: ignore[arg-type]
    Client("http://a", tls="yes")  # type: ignore[arg-type]


async def asynchronous(c: AsyncClient) -> None:
    assert_type(await c.lock("a").acquire(), AsyncHandle)
    async with c.lock("a").hold(cancel_on_loss=True) as h:
        assert_type(h, AsyncHandle)
        assert_type(await h.lost.wait(), bool)

    @c.locked("a/{x}")
    async def work(x: int) -> str:
        return str(x)

    @c.locked("a", on_busy="skip")
    async def skip() -> str:
        return ""

    assert_type(await work(1), str)
    assert_type(await asyncio.create_task(work(1)), str)
    assert_type(await skip(), str | None)
    assert_type(c.watch("a"), AsyncGenerator[LockEvent, None])
    f: Callable[[int], Coroutine[Any, Any, str]] = work
    assert_type(f, Callable[[int], Coroutine[Any, Any, str]])
