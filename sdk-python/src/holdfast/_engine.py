"""The thread that does the work of a client, and how callers of both kinds wait for it.

All calls and timers run as asyncio tasks in one thread of the client's own, so that renewals are
on time whatever the program does in its own loop. The logic above is written once, as coroutines
whose only way to wait is `Face.wait`: `Blocking` waits with the thread, and then such a coroutine
never suspends; `Awaiting` waits with the caller's event loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import os
import threading
import weakref
from collections.abc import Callable, Coroutine
from typing import Any, Generic, Protocol, TypeVar

from ._errors import HoldfastError, Reason, error, fresh
from ._threads import (
    forget_threads,
    native_ident,
    native_local,
    new_selector,
    new_waiter,
    start_thread,
)
from ._turns import Ends

T = TypeVar("T")


class Latch:
    """Something that happens once, for whoever waits. It may be set from anywhere.

    It has no lock, behind which a signal handler could hold up the engine that it waits for: whoever
    takes a callback from the list calls it.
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
            except IndexError:  # somebody else took the last one
                return
            callback()

    def add(self, callback: Callable[[], None]) -> None:
        """Call back when it is set: at once if it is. The callback must not wait."""
        self._callbacks.append(callback)
        if self._set:
            self.set()

    def remove(self, callback: Callable[[], None]) -> None:
        with contextlib.suppress(ValueError):
            self._callbacks.remove(callback)


class Face(Protocol):
    """How a caller waits."""

    async def wait(self, *latches: Latch | None, timeout: float | None = None) -> bool:
        """Wait until one of the latches is set; False if the time is over before."""
        ...

    def holds_up(self, thread: int) -> bool:
        """Whether what a thread holds stays held while the caller waits."""
        ...


_here = native_local()  # `engine` is set in the threads of engines


def in_engine() -> bool:
    """Whether the caller is a callback in the thread of a client."""
    return hasattr(_here, "engine")


class Blocking:
    """Waits with the thread."""

    async def wait(self, *latches: Latch | None, timeout: float | None = None) -> bool:
        waited = [latch for latch in latches if latch is not None]
        if any(latch.is_set() for latch in waited):
            return True
        if in_engine():
            raise RuntimeError("holdfast: a callback must not wait: the client itself would")
        if timeout is not None:
            timeout = min(timeout, threading.TIMEOUT_MAX)
        waiter = new_waiter()
        try:
            for latch in waited:
                latch.add(waiter.wake)
            return waiter.wait(timeout) or any(map(Latch.is_set, waited))
        finally:
            for latch in waited:
                latch.remove(waiter.wake)
            waiter.close()

    def holds_up(self, thread: int) -> bool:
        """Whether what a thread holds stays held while the caller waits: that blocks the event loop."""
        try:
            asyncio.get_running_loop()
        except RuntimeError:
            return False
        return thread == threading.get_ident()


class Awaiting:
    """Waits with the event loop of the caller."""

    async def wait(self, *latches: Latch | None, timeout: float | None = None) -> bool:
        waited = [latch for latch in latches if latch is not None]
        if any(latch.is_set() for latch in waited):
            return True
        loop = asyncio.get_running_loop()
        future: asyncio.Future[None] = loop.create_future()

        def settle() -> None:
            if not future.done():
                future.set_result(None)

        def happened() -> None:
            with contextlib.suppress(RuntimeError):  # the caller's loop is closed
                loop.call_soon_threadsafe(settle)

        for latch in waited:
            latch.add(happened)
        timer = None if timeout is None else loop.call_later(max(0.0, timeout), settle)
        try:
            await future
        finally:
            if timer is not None:
                timer.cancel()
            for latch in waited:
                latch.remove(happened)
        return any(latch.is_set() for latch in waited)

    def holds_up(self, thread: int) -> bool:
        return False


def drive(coroutine: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine that waits with `Blocking`: it never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        result: T = done.value
        return result
    coroutine.close()
    raise RuntimeError("holdfast: a blocking call tried to suspend")


async def within(
    coroutine: Coroutine[Any, Any, T], timeout: float | None, *ends: asyncio.Future[Any]
) -> T:
    """Await something for so long; raises `asyncio.TimeoutError` when the time is over.

    As `asyncio.wait_for`, which before Python 3.12 swallows a cancellation that comes together with
    the result. The time is over too when one of `ends` is done.
    """
    task = asyncio.ensure_future(coroutine)
    try:
        await asyncio.wait({task, *ends}, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
    except asyncio.CancelledError:
        task.cancel()
        await asyncio.wait({task})
        if not task.cancelled():
            task.exception()  # it is nobody's business any more
        raise
    if not task.done():
        task.cancel()
        await asyncio.wait({task})
        if task.cancelled():
            raise asyncio.TimeoutError
    return task.result()


class Job(Generic[T]):
    """A coroutine that runs in the engine, and what came of it."""

    def __init__(self, engine: Engine, coroutine: Coroutine[Any, Any, T]) -> None:
        self.done = Latch()
        self.result: T | None = None
        self.error: BaseException | None = None
        self._engine = engine
        self._task: asyncio.Task[T] | None = None
        engine._jobs.add(self)
        if not engine.soon(self._begin, coroutine):
            coroutine.close()
            self._abort()

    def _abort(self) -> None:
        """It was cancelled, or the engine has ended and with it the job."""
        if not self.done.is_set():
            self.error = error(Reason.CLOSED, "the client is closed")
            self.done.set()

    def _begin(self, coroutine: Coroutine[Any, Any, T]) -> None:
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
        self._engine.soon(self._cancel)

    def cancel_in_turn(self) -> None:
        """For what does no harm by going on a little: thousands of ends at once keep renewals waiting."""
        self._engine.soon(self._engine._ends.add, self._cancel)

    def _cancel(self) -> None:
        if self._task is not None:
            self._task.cancel()

    def outcome(self) -> T:
        """The result, or its error; only when it is done."""
        if isinstance(self.error, HoldfastError):
            raise fresh(self.error)
        if self.error is not None:
            raise self.error
        return self.result  # type: ignore[return-value]


class Engine:
    """One thread with one event loop. It ends with `stop`."""

    def __init__(self, name: str) -> None:
        self._selector = new_selector()
        self.loop = asyncio.SelectorEventLoop(self._selector)
        self.over = Latch()  # set when all has ended but the thread, which does so at once
        self._tasks: set[asyncio.Task[Any]] = set()
        self._jobs: set[Job[Any]] = set()
        self._ends = Ends()
        self._left = False
        _engines.add(self)
        self._thread = start_thread(name, self._run)

    def _run(self) -> None:
        _here.engine = True
        try:
            self.loop.run_forever()
            while tasks := asyncio.all_tasks(self.loop):
                for task in tasks:
                    task.cancel()
                self.loop.run_until_complete(asyncio.wait(tasks, timeout=1.0))
            self.loop.run_until_complete(self.loop.shutdown_asyncgens())
            self.loop.run_until_complete(asyncio.sleep(0))  # aborted connections say goodbye
        finally:
            self.loop.close()
            for job in list(self._jobs):
                job._abort()
            self.over.set()

    def soon(self, f: Callable[..., object], *args: object) -> bool:
        """Call something in the engine's thread, soon; False after its end."""
        if self._left:
            return False
        try:
            # In a context of its own, or what it begins would have that of the caller for ever.
            self.loop.call_soon_threadsafe(f, *args, context=contextvars.Context())
        except RuntimeError:
            return False
        return True

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Begin a task; only from the engine's thread."""
        task = self.loop.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def job(self, coroutine: Coroutine[Any, Any, T]) -> Job[T]:
        """Begin a coroutine from any thread."""
        return Job(self, coroutine)

    def stop(self) -> None:
        """Begin to end all tasks and the thread. `over` tells when it is done."""
        self.soon(self.loop.stop)

    def join(self) -> None:
        """Wait for the thread, once it is over."""
        if self._thread is not None and self._thread.ident != native_ident():
            self._thread.join()

    def leave(self) -> None:
        """This process is a fork, and the engine its parent's: nothing of it is touched any more."""
        self._left = True


# Engines of the parent stay referenced in a child, so that no destructor of theirs ever runs there:
# the descriptors beneath are shared with the parent.
_engines: weakref.WeakSet[Engine] = weakref.WeakSet()
_left_behind: list[Engine] = []


def _after_fork_in_child() -> None:
    forget_threads()
    if in_engine():
        del _here.engine  # whoever forked in a callback goes on as a thread like others
    for engine in list(_engines):
        _left_behind.append(engine)
        engine._selector.close()  # this process's descriptor alone
        engine.leave()
    _engines.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
