"""Runs the application's function under a lock until it is told to stop, on a thread or in a task."""

import asyncio
import contextlib
import contextvars
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from typing import Any, Protocol

from .._errors import Reason, error
from .._runtime.engine import AsyncWait, BlockingWait, Latch, WaitStrategy, run_blocking
from .._session.state import HandleState
from .async_lock import AsyncHandle
from .base import HandleBase
from .core import Core
from .decorators import function_name, reject_lazy_function, reject_lazy_result
from .lock import Handle
from .options import Cancel
from .scope import Owner

_tasks: set[asyncio.Task[None]] = set()  # An event loop references its tasks only weakly.


class Worker(Protocol):
    """The application's function, and the way in which one of the two APIs runs it."""

    @property
    def strategy(self) -> WaitStrategy: ...
    @property
    def handle_type(self) -> type[HandleBase]: ...

    async def call(self, *args: object, stop: Cancel) -> Any:
        """Call the function, and tell it when `stop` is cancelled. Never ends before it does."""
        ...

    def spawn(self, name: str, work: Callable[[], Coroutine[Any, Any, None]], done: Latch) -> None:
        """Run `work` concurrently in a copy of the caller's context, and then set `done`."""
        ...


class BlockingWorker:
    """Passes `stop` to the function as its last argument."""

    strategy = BlockingWait()
    handle_type = Handle

    def __init__(self, fn: Callable[..., object]) -> None:
        _validate(fn, is_async=False)
        self._fn = fn

    async def call(self, *args: object, stop: Cancel) -> Any:
        result = self._fn(*args, stop)
        reject_lazy_result(self._fn, result)
        return result

    def spawn(self, name: str, work: Callable[[], Coroutine[Any, Any, None]], done: Latch) -> None:
        def run() -> None:
            try:
                run_blocking(work())
            finally:
                done.set()

        # An application thread: it inherits `daemon`, and gevent turns it into a greenlet.
        threading.Thread(target=contextvars.copy_context().run, args=(run,), name=name).start()


class AsyncWorker:
    """Runs the function as a task of its own, so that `stop` cannot be mistaken for the caller's
    cancellation."""

    strategy = AsyncWait()
    handle_type = AsyncHandle

    def __init__(self, fn: Callable[..., Awaitable[object]]) -> None:
        _validate(fn, is_async=True)
        self._fn = fn

    async def call(self, *args: object, stop: Cancel) -> Any:
        async def run() -> object:
            result = await self._fn(*args)
            reject_lazy_result(self._fn, result)
            return result

        task = asyncio.create_task(run())
        # Only code that cancels all tasks, like the end of `asyncio.run`, reaches this one. A second
        # cancellation would then abort the function's cleanup. `task.cancelling()` alone cannot
        # show that, because it also counts a timeout within the function.
        sentinel = asyncio.create_task(asyncio.wait({task}))

        def cancel_once() -> None:
            if not (sentinel.cancelling() and task.cancelling()):
                task.cancel()

        def cancel() -> None:
            with contextlib.suppress(RuntimeError):  # the caller's loop is closed
                task.get_loop().call_soon_threadsafe(cancel_once)

        stop._latch.add(cancel)
        cancelled: asyncio.CancelledError | None = None
        while not task.done():
            try:
                await asyncio.wait({task})
            except asyncio.CancelledError as e:
                if cancelled is not None:  # Only a repeated cancellation interrupts its cleanup.
                    task.cancel()
                cancelled = e
                stop.cancel()
        if cancelled is not None:
            raise cancelled from (None if task.cancelled() else task.exception())
        if task.cancelled() and stop.cancelled:
            raise error(Reason.CANCELLED, f"{function_name(self._fn)} was stopped")
        return task.result()

    def spawn(self, name: str, work: Callable[[], Coroutine[Any, Any, None]], done: Latch) -> None:
        task = asyncio.create_task(work(), name=name)
        _tasks.add(task)
        task.add_done_callback(_tasks.discard)
        task.add_done_callback(lambda _: done.set())


def _validate(fn: Callable[..., object], *, is_async: bool) -> None:
    if not callable(fn):
        raise TypeError(f"fn: must be a function, got {type(fn).__name__}")
    reject_lazy_function(fn, is_async=is_async, async_api="AsyncClient")


@contextlib.contextmanager
def cancelled_by(*latches: Latch | None) -> Iterator[Cancel]:
    """Return a token that is cancelled if one of the latches is set before the block ends."""
    token, sources = Cancel(), [latch for latch in latches if latch is not None]
    try:
        for latch in sources:
            latch.add(token.cancel)
        yield token
    finally:
        for latch in sources:
            latch.remove(token.cancel)


async def run_block[T](
    core: Core,
    worker: Worker,
    state: HandleState,
    owner: Owner,
    body: Callable[[HandleBase], Awaitable[T]],
) -> T:
    """Run `body` as the `with` block of a new handle would."""
    handle = worker.handle_type(core, state, owner)
    handle._enter()
    failed = True
    try:
        result = await body(handle)
        failed = False
        return result
    finally:
        await handle._exit(worker.strategy, failed=failed)
