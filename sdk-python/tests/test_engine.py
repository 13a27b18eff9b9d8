"""The waiting primitives."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from holdfast._runtime.engine import Latch, with_timeout


def test_latch_runs_each_callback_once() -> None:
    latch = Latch()
    calls: list[int] = []
    latch.add(lambda: calls.append(1))

    def removed() -> None:
        calls.append(9)

    latch.add(removed)
    latch.remove(removed)
    latch.set()
    latch.set()
    latch.add(lambda: calls.append(2))
    assert calls == [1, 2]


@pytest.mark.parametrize("timeout", [None, 0.001])
async def test_with_timeout_outlasts_its_task_if_cancelled_again(timeout: float | None) -> None:
    """A generator that is still running cannot be closed."""
    started, cleaning = asyncio.Event(), asyncio.Event()

    async def stream() -> AsyncIterator[None]:
        try:
            started.set()
            yield await asyncio.Event().wait()
        finally:
            cleaning.set()
            await asyncio.Event().wait()

    async def read() -> None:
        messages = stream()
        try:
            await with_timeout(messages.__anext__(), timeout)
        finally:
            await messages.aclose()

    reader = asyncio.create_task(read())
    await started.wait()
    if timeout is None:
        reader.cancel()
    await cleaning.wait()
    reader.cancel()
    with pytest.raises(asyncio.CancelledError):
        await reader
