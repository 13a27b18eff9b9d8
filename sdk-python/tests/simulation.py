"""Runs threads and event loops in virtual time, for the tests and the scripted conformance driver.

The thread that enters a `Simulation`, and every thread that it starts, is *simulated*. Only one of
them runs at a time, until it waits. The scheduler then resumes the threads whose waits have ended, in
the order in which they began to wait. If there is none, the simulation is idle, and the clock jumps
to the earliest timeout. A run therefore has the same result on any machine.

A thread may wait through the SDK, asyncio, `time.sleep`, `Thread.join` or a `threading.Condition`,
on which `Event`, `Queue` and `Future` are built. Any other wait stops all threads, such as one for a
contended `threading.Lock`.

A real server may answer while all threads wait, so `server_is_busy` changes how time passes. The
server's answers take no virtual time, and apart from `advance`, the clock moves only for the short
timers of polling loops and backoffs. No timeout therefore depends on the server's speed.
"""

import _thread
import asyncio
import contextlib
import functools
import math
import queue
import random
import select
import selectors
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, Self
from unittest import mock

import circuitbreaker

from holdfast._api import abandoned
from holdfast._runtime import clock, threads

HANG_LIMIT = 120.0  # seconds of real time for which the main thread may wait
SHORT_TIMER_US = 200_000
POLL_US = 5_000  # of real time, between checks of a real server
MAX_DURATION = 24 * 3600.0  # seconds of virtual time, because periodic timers hide a deadlock
MAX_CLEANUP_ITERATIONS = 1000  # of a discarded event loop
MONOTONIC_ORIGIN = 1000.0
WALL_ORIGIN = 946684800  # 2000-01-01T00:00:00Z


class Hang(BaseException):
    """Raised in the main thread if its wait cannot end."""


class _Discarded(BaseException):
    """Ends a thread that has outlived the simulation."""


@dataclass(eq=False)
class _Wait:
    """Ends when `done` returns true, `fd` is readable or the clock reaches `deadline_us`."""

    done: Callable[[], object] = lambda: False
    fd: int | None = None
    deadline_us: float = math.inf
    turn: _thread.LockType = field(default_factory=_thread.allocate_lock)  # released to resume
    began: float = field(default_factory=time.perf_counter)  # in real time
    error: BaseException | None = None

    def __post_init__(self) -> None:
        self.turn.acquire()


class _Waiter:
    """Replaces `threads.ThreadWaiter`."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation, self._woken = simulation, False

    def wake(self) -> None:
        self._woken = True

    def wait(self, timeout: float | None) -> bool:
        self._simulation.block(lambda: self._woken, timeout)
        return self._woken

    def close(self) -> None:
        pass


class _Watch:
    """Replaces the result of `abandoned.on_collect`."""

    def __init__(self, target: object, callback: Callable[[object], None]) -> None:
        self.target, self.callback = weakref.ref(target), callback


class Simulation:
    """A context manager. On exit, it ends the threads that remain."""

    def __init__(self) -> None:
        self.now_us = 0
        self._suspended_us = 0
        # With a real server, it reports whether that owes a response.
        self.server_is_busy: Callable[[], bool] | None = None
        self._local = threading.local()
        self._waits: list[_Wait] = []
        self._ready: deque[_Wait] = deque()
        self._main: _Wait | None = None  # the latest wait of the thread that has entered
        self._main_ident = threading.get_ident()
        self._settling: _Wait | None = None  # the wait for idleness, if there is one
        self._threads: set[threading.Thread] = set()
        self._exiting: list[threading.Thread] = []
        self._conditions: dict[_Waiter, threading.Condition] = {}
        self._watches: weakref.WeakSet[_Watch] = weakref.WeakSet()
        self._closing = False
        self._patches = contextlib.ExitStack()

    def __enter__(self) -> Self:
        self._local.simulated = True
        random.seed(0)
        for target, name, replacement in self._replacements():
            self._patches.enter_context(mock.patch.object(target, name, replacement))
        return self

    def __exit__(self, *_: object) -> None:
        with self._patches:
            self._closing = True
            self.block(lambda: not self._threads)
        del self._local.simulated
        random.seed()

    # Controls, for one thread at a time.

    @property
    def now(self) -> float:
        """Seconds of virtual time since the start."""
        return self.now_us / 1e6

    def settle(self) -> None:
        """Let the other threads run until all of them wait. The clock does not move."""
        self._settling = _Wait()
        self._block(self._settling)

    def advance(self, seconds: float, until: Callable[[], object] = lambda: False) -> None:
        """Fire timers in order. Stops early after the first instant at which `until` is true."""
        end_us = self.now_us + _to_us(seconds)
        self.settle()
        while self.now_us < end_us and not until():
            if self.server_is_busy is not None and self.server_is_busy():
                self.block(lambda: not self.server_is_busy())
            elif not self._poll(0):  # The response may have arrived just now.
                self.now_us = int(min(end_us, self._next_deadline_us()))
            self.settle()

    def suspend(self, seconds: float) -> None:
        """Skip time as a suspended machine does: the monotonic clock and timers do not notice."""
        self._suspended_us += _to_us(seconds)

    def collect(self, handle: object) -> None:
        """Tell the SDK that a handle was garbage collected. A real collection tells it nothing."""
        for watch in [w for w in self._watches if w.target() is handle]:
            watch.callback(watch)

    def pause(self) -> None:
        """Wait between two checks of a condition. With a real server, it sets no timer."""
        if self.server_is_busy is None:
            self.block(timeout=POLL_US / 1e6)
        else:
            end = time.perf_counter() + POLL_US / 1e6
            self.block(lambda: time.perf_counter() >= end)

    # The scheduler. It runs on the thread that is about to wait or end.

    def block(
        self,
        done: Callable[[], object] = lambda: False,
        timeout: float | None = None,
        fd: int | None = None,
    ) -> None:
        """Wait until `done` returns true, `fd` is readable or `timeout` seconds have passed."""
        self._block(_Wait(done, fd, math.inf if timeout is None else self.now_us + _to_us(timeout)))

    def _block(self, wait: _Wait) -> None:
        is_main = threading.get_ident() == self._main_ident
        if is_main:
            self._main = wait
        self._waits.append(wait)
        self._pass_turn()
        self._await_turn(wait)
        if self._closing and not is_main:
            raise _Discarded

    def _await_turn(self, wait: _Wait) -> None:
        wait.turn.acquire()
        while self._exiting:  # The destructors of a thread's locals must not run concurrently.
            _join(self._exiting.pop())
        if wait.error is not None:
            raise wait.error

    def _pass_turn(self) -> None:
        main = self._main
        assert main is not None
        while not self._ready:
            readable = self._poll(0)
            ended = [w for w in self._waits if self._has_ended(w, readable)]
            if not ended and self._settling in self._waits:
                ended = [self._settling]
            elif not ended and not self._pass_time(main):
                ended = [main]
            self._ready.extend(ended)
            resumed = set(ended)
            self._waits = [w for w in self._waits if w not in resumed]
        self._ready.popleft().turn.release()

    def _has_ended(self, wait: _Wait, readable: set[int]) -> bool:
        if self._closing and wait is not self._main:
            return True
        return wait.deadline_us <= self.now_us or wait.fd in readable or bool(wait.done())

    def _pass_time(self, main: _Wait) -> bool:
        """Wait for a timeout or the server. Returns False if the main thread hangs."""
        deadline_us = self._next_deadline_us()
        stuck = self.server_is_busy is None and deadline_us > _to_us(MAX_DURATION)
        if stuck or time.perf_counter() > main.began + HANG_LIMIT:
            main.error = Hang(f"all {len(self._waits)} threads wait, after {self.now} s")
        elif self.server_is_busy is None:
            self.now_us = int(deadline_us)
        elif self.server_is_busy() or deadline_us - self.now_us > SHORT_TIMER_US:
            self._poll(POLL_US / 1e6)
        else:  # A polling loop may await a stream's message, so the clock must not outrun real time.
            step_us = int(min(deadline_us - self.now_us, POLL_US))
            if not self._poll(step_us / 1e6):
                self.now_us += step_us
        return main.error is None

    def _next_deadline_us(self) -> float:
        return min((wait.deadline_us for wait in self._waits), default=math.inf)

    def _poll(self, real_seconds: float) -> set[int]:
        poll = select.poll()
        for wait in self._waits:
            if wait.fd is not None:
                poll.register(wait.fd, select.POLLIN)
        return {fd for fd, _ in poll.poll(real_seconds * 1000)}

    # Replacements for the SDK's seams and the standard library.

    def _replacements(self) -> Iterator[tuple[object, str, object]]:
        def monotonic() -> float:
            return MONOTONIC_ORIGIN + self.now

        def boottime_ns() -> int:
            return int(MONOTONIC_ORIGIN) * 10**9 + (self.now_us + self._suspended_us) * 1000

        def wall_ns() -> int:
            return WALL_ORIGIN * 10**9 + (self.now_us + self._suspended_us) * 1000

        def watch(target: object, callback: Callable[[object], None]) -> _Watch:
            self._watches.add(result := _Watch(target, callback))
            return result

        yield clock, "monotonic", monotonic
        yield clock, "boottime_ns", boottime_ns
        yield clock, "wall", lambda: wall_ns() / 1e9
        yield threads, "ThreadWaiter", functools.partial(_Waiter, self)
        yield threads, "wait_readable", self._wait_readable
        yield abandoned, "on_collect", watch
        yield circuitbreaker, "monotonic", monotonic
        yield queue, "SimpleQueue", queue.Queue  # for the idle threads of an executor
        # The process may have other threads, for which the standard library must stay as it is.
        for target, name, replacement in (
            (time, "monotonic", monotonic),
            (time, "time", lambda: wall_ns() / 1e9),
            (time, "time_ns", wall_ns),
            (time, "sleep", lambda seconds: self.block(timeout=seconds)),
            (threading.Thread, "start", self._start_thread),
            (threading.Thread, "join", self._join_thread),
            (threading.Condition, "wait", self._wait_for_condition),
            (threading.Condition, "notify", self._notify),
            (threading.Condition, "notify_all", lambda c: self._notify(c, len(self._conditions))),
            (selectors.DefaultSelector, "select", self._select),
        ):
            yield target, name, self._if_simulated(replacement, getattr(target, name))

    def _if_simulated(self, virtual: Callable[..., Any], real: Callable[..., Any]) -> object:
        def either(*args: Any, **kwargs: Any) -> Any:
            return (virtual if hasattr(self._local, "simulated") else real)(*args, **kwargs)

        return either

    @contextlib.contextmanager
    def _unsimulated(self) -> Iterator[None]:
        del self._local.simulated
        try:
            yield
        finally:
            self._local.simulated = True

    def _start_thread(self, thread: threading.Thread) -> None:
        first, run = _Wait(), thread.run

        def run_simulated() -> None:
            nonlocal run
            self._await_turn(first)
            self._local.simulated = True
            try:
                run()
            except _Discarded:
                pass
            except BaseException as e:  # The hook must run before the next thread does.
                threading.excepthook(
                    threading.ExceptHookArgs((type(e), e, e.__traceback__, thread))
                )
            finally:
                del run, thread.run, self._local.simulated
                self._threads.remove(thread)
                self._exiting.append(thread)
                self._pass_turn()

        thread.run = run_simulated
        with self._unsimulated():
            thread.start()
        self._threads.add(thread)
        self._ready.append(first)

    def _join_thread(self, thread: threading.Thread, timeout: float | None = None) -> None:
        if thread in self._threads:
            self.block(lambda: thread not in self._threads, timeout)
        else:
            _join(thread, timeout)

    def _wait_for_condition(
        self, condition: threading.Condition, timeout: float | None = None
    ) -> bool:
        waiter = _Waiter(self)
        self._conditions[waiter] = condition
        state = condition._release_save()
        try:
            return waiter.wait(timeout)
        finally:
            self._conditions.pop(waiter, None)
            condition._acquire_restore(state)

    def _notify(self, condition: threading.Condition, n: int = 1) -> None:
        for waiter in [w for w, c in self._conditions.items() if c is condition][:n]:
            del self._conditions[waiter]
            waiter.wake()

    def _wait_readable(self, fd: int, timeout: float) -> bool:
        self.block(timeout=timeout, fd=fd)
        return _wait_readable(fd, 0)

    def _select(self, selector: Any, timeout: float | None = None) -> Any:
        try:
            self.block(timeout=timeout, fd=selector.fileno())
        except _Discarded:
            # Unfinished tasks would otherwise run their cleanup at some later garbage collection.
            self._local.iterations = getattr(self._local, "iterations", 0) + 1
            if self._local.iterations > MAX_CLEANUP_ITERATIONS:
                raise
            if timeout != 0:
                if not (tasks := asyncio.all_tasks()):
                    raise
                for task in tasks:
                    task.cancel()
        return _select(selector, 0)


_join, _select = threading.Thread.join, selectors.DefaultSelector.select
_wait_readable = threads.wait_readable


def _to_us(seconds: float) -> int:
    """Round up, apart from the error of floating point, so that every wait makes progress."""
    return max(1, math.ceil(seconds * 1e6 - 1e-4)) if seconds > 0 else 0
