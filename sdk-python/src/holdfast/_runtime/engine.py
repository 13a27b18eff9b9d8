"""The client's background thread, and the primitives that callers use to wait for it.

Renewals, retries and timers run on the engine's own event loop, so a busy application loop cannot
delay them. The API layer is written once, as coroutines that wait only through a `WaitStrategy`.
`AsyncWait` suspends the caller's task. `BlockingWait` blocks the thread instead, so `run_blocking`
can run the same coroutine without an event loop.
"""

import asyncio
import contextlib
import contextvars
import os
import socket
import threading
import weakref
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Protocol

from .._errors import HoldfastError, closed_error, copy_error
from . import threads

MAX_CALLBACKS_PER_TICK = 16  # see PacedQueue (HF-11.12)


class Latch:
    """A one-shot event that any thread can set.

    It uses no mutex, because a signal handler that interrupted the mutex's holder and then waited
    for the engine would deadlock. The thread that pops a callback runs it.
    """

    __slots__ = ("_callbacks", "_set")

    def __init__(self) -> None:
        self._set = False
        self._callbacks: list[Callable[[], None]] = []

    def is_set(self) -> bool:
        return self._set

    def set(self) -> None:
        self._set = True
        while self._callbacks:
            try:
                callback = self._callbacks.pop(0)
            except IndexError:  # Another thread popped the last callback.
                return
            callback()

    def add(self, callback: Callable[[], None]) -> None:
        """Run `callback` once the latch is set, which may be immediately. It must not block."""
        self._callbacks.append(callback)
        if self._set:
            self.set()

    def remove(self, callback: Callable[[], None]) -> None:
        with contextlib.suppress(ValueError):
            self._callbacks.remove(callback)


class WaitStrategy(Protocol):
    """Waits for latches, by blocking a thread or by suspending a task."""

    async def wait(self, *latches: Latch | None, timeout: float | None = None) -> bool:
        """Wait until any latch is set. Returns False after `timeout` seconds."""
        ...

    async def readable(self, sock: socket.socket, timeout: float) -> bool:
        """Wait up to `timeout` seconds for data. Another thread may close the socket meanwhile."""
        ...

    def blocks_loop_of(self, thread: int) -> bool:
        """Report whether waiting would block the event loop of the given thread."""
        ...


_thread_state = threads.native_local()  # has the attribute `engine` on engine threads


def in_engine() -> bool:
    """Report whether the caller is running on an engine thread, as callbacks do."""
    return hasattr(_thread_state, "engine")


class BlockingWait:
    """Waits by blocking the current thread or greenlet. It never suspends the coroutine."""

    async def wait(self, *latches: Latch | None, timeout: float | None = None) -> bool:
        waited = [latch for latch in latches if latch is not None]
        if any(latch.is_set() for latch in waited):
            return True
        if in_engine():
            raise RuntimeError("holdfast: blocking calls are not allowed in a callback")
        if timeout is not None:
            timeout = min(timeout, threading.TIMEOUT_MAX)
        waiter = threads.new_waiter()
        try:
            for latch in waited:
                latch.add(waiter.wake)
            return waiter.wait(timeout) or any(map(Latch.is_set, waited))
        finally:
            for latch in waited:
                latch.remove(waiter.wake)
            waiter.close()

    async def readable(self, sock: socket.socket, timeout: float) -> bool:
        if (fd := sock.fileno()) < 0:
            return False
        return threads.wait_readable(fd, timeout)

    def blocks_loop_of(self, thread: int) -> bool:
        try:
            asyncio.get_running_loop()
        except RuntimeError:
            return False
        return thread == threading.get_ident()


class AsyncWait:
    """Waits by suspending the current asyncio task."""

    async def wait(self, *latches: Latch | None, timeout: float | None = None) -> bool:
        waited = [latch for latch in latches if latch is not None]
        if any(latch.is_set() for latch in waited):
            return True
        loop = asyncio.get_running_loop()
        future: asyncio.Future[None] = loop.create_future()

        def wake() -> None:
            if not future.done():
                future.set_result(None)

        def wake_threadsafe() -> None:
            with contextlib.suppress(RuntimeError):  # the caller's loop is closed
                loop.call_soon_threadsafe(wake)

        for latch in waited:
            latch.add(wake_threadsafe)
        timer = None if timeout is None else loop.call_later(max(0.0, timeout), wake)
        try:
            await future
        finally:
            if timer is not None:
                timer.cancel()
            for latch in waited:
                latch.remove(wake_threadsafe)
        return any(latch.is_set() for latch in waited)

    async def readable(self, sock: socket.socket, timeout: float) -> bool:
        loop = asyncio.get_running_loop()
        future: asyncio.Future[bool] = loop.create_future()

        def wake(ready: bool) -> None:
            if not future.done():
                future.set_result(ready)

        try:
            # The number of a closed descriptor is reused, which would confuse the caller's loop.
            fd = os.dup(sock.fileno())
        except OSError:
            return False
        timer = loop.call_later(timeout, wake, False)
        try:
            loop.add_reader(fd, wake, True)
            return await future
        finally:
            timer.cancel()
            loop.remove_reader(fd)
            os.close(fd)

    def blocks_loop_of(self, thread: int) -> bool:
        return False


def run_blocking[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that waits only through `BlockingWait`, and return its result."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        result: T = done.value
        return result
    coroutine.close()
    raise RuntimeError("holdfast: a blocking call tried to suspend")


async def with_timeout[T](
    coroutine: Awaitable[T], timeout: float | None, *aborts: asyncio.Future[Any]
) -> T:
    """Await a coroutine. Raises `TimeoutError` on timeout or when any of `aborts` is done."""
    task = asyncio.ensure_future(coroutine)
    try:
        await asyncio.wait({task, *aborts}, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
    except asyncio.CancelledError:
        await _cancel_and_wait(task)
        raise
    if not task.done():
        await _cancel_and_wait(task)
        if task.cancelled():
            raise TimeoutError
    return task.result()


async def _cancel_and_wait(task: asyncio.Future[Any]) -> None:
    """Cancel a task and wait until it ends. A cancellation of the caller is deferred until then.

    The caller's cleanup may close what the task is using, such as an asynchronous generator.
    """
    cancelled: asyncio.CancelledError | None = None
    while not task.done():
        task.cancel()
        try:
            await asyncio.wait({task})
        except asyncio.CancelledError as e:
            cancelled = e
    if not task.cancelled():
        task.exception()  # Mark the exception as retrieved.
    if cancelled is not None:
        raise cancelled


class Job[T]:
    """A thread-safe future for a coroutine that runs on the engine."""

    def __init__(self, engine: Engine, coroutine: Coroutine[Any, Any, T]) -> None:
        self.done = Latch()
        self.result: T | None = None
        self.error: BaseException | None = None
        self._engine = engine
        self._task: asyncio.Task[T] | None = None
        engine._jobs.add(self)
        if not engine.call_soon(self._start, coroutine):
            coroutine.close()
            self._abort()

    def _abort(self) -> None:
        """Fail the job because it was cancelled or the engine has stopped."""
        if not self.done.is_set():
            self.error = closed_error()
            self.done.set()

    def _start(self, coroutine: Coroutine[Any, Any, T]) -> None:
        self._task = self._engine.spawn(coroutine)
        self._task.add_done_callback(self._finished)

    def _finished(self, task: asyncio.Task[T]) -> None:
        self._engine._jobs.discard(self)
        if task.cancelled():
            self._abort()
            return
        self.error = task.exception()
        if self.error is None:
            self.result = task.result()
        self.done.set()

    def cancel(self) -> None:
        self._engine.call_soon(self._cancel)

    def cancel_paced(self) -> None:
        """Cancel the job at a limited rate, so that mass cancellation cannot delay renewals."""
        self._engine.call_soon(self._engine._cancellations.add, self._cancel)

    def _cancel(self) -> None:
        if self._task is not None:
            self._task.cancel()

    def outcome(self) -> T:
        """Return the result or raise the error. Requires `done` to be set."""
        if isinstance(self.error, HoldfastError):
            raise copy_error(self.error)
        if self.error is not None:
            raise self.error
        return self.result  # type: ignore[return-value]


class PacedQueue:
    """Runs a limited number of callbacks in each event loop iteration."""

    def __init__(self) -> None:
        self._pending: deque[Callable[[], object]] = deque()

    def add(self, callback: Callable[[], object]) -> None:
        if not self._pending:
            asyncio.get_running_loop().call_soon(self._tick)
        self._pending.append(callback)

    def _tick(self) -> None:
        for _ in range(min(MAX_CALLBACKS_PER_TICK, len(self._pending))):
            self._pending.popleft()()
        if self._pending:
            asyncio.get_running_loop().call_soon(self._tick)


class Engine:
    """A daemon thread that runs an event loop until `stop` is called."""

    def __init__(self, name: str) -> None:
        self._selector = threads.new_selector()
        self.loop = asyncio.SelectorEventLoop(self._selector)
        self.stopped = Latch()  # set just before the thread exits
        self._tasks: set[asyncio.Task[Any]] = set()
        self._jobs: set[Job[Any]] = set()
        self._cancellations = PacedQueue()
        self._disabled = False
        _engines.add(self)
        self._thread = threads.start_thread(name, self._run)

    def _run(self) -> None:
        _thread_state.engine = True
        try:
            self.loop.run_forever()
            while tasks := asyncio.all_tasks(self.loop):
                for task in tasks:
                    task.cancel()
                self.loop.run_until_complete(asyncio.wait(tasks, timeout=1.0))
            self.loop.run_until_complete(self.loop.shutdown_asyncgens())
            self.loop.run_until_complete(asyncio.sleep(0))  # Let aborted connections close.
        finally:
            self.loop.close()
            for job in list(self._jobs):
                job._abort()
            self.stopped.set()

    def call_soon(self, f: Callable[..., object], *args: object) -> bool:
        """Schedule a call on the engine thread. Returns False if the engine has stopped."""
        if self._disabled:
            return False
        try:
            # An empty context keeps long-lived tasks from inheriting the caller's variables.
            self.loop.call_soon_threadsafe(f, *args, context=contextvars.Context())
        except RuntimeError:
            return False
        return True

    def spawn[T](self, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Start a task. Must be called on the engine thread."""
        task = self.loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def job[T](self, coroutine: Coroutine[Any, Any, T]) -> Job[T]:
        """Start a coroutine on the engine. May be called from any thread."""
        return Job(self, coroutine)

    def stop(self) -> None:
        """Start cancelling all tasks and stopping the thread. Wait on `stopped` for completion."""
        self.call_soon(self.loop.stop)

    def join(self) -> None:
        """Wait for the thread to exit."""
        if self._thread is not None and self._thread.ident != threads.native_ident():
            self._thread.join()

    def disable(self) -> None:
        """Disable an engine that a forked child has inherited."""
        self._disabled = True


# A forked child keeps the parent's engines referenced. Their destructors would otherwise act on
# file descriptors that are shared with the parent.
_engines: weakref.WeakSet[Engine] = weakref.WeakSet()
_inherited: list[Engine] = []


def disable_inherited_engines() -> None:
    """Disable the parent's engines in a forked child."""
    threads.forget_threads()
    if in_engine():
        del _thread_state.engine  # After a fork in a callback, this is an ordinary thread.
    for engine in list(_engines):
        _inherited.append(engine)
        engine._selector.close()  # Closes only the child's copy of the descriptor.
        engine.disable()
    _engines.clear()
