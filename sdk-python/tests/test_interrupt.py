"""A signal on any line of the SDK must not leak a lock or break the client."""

from __future__ import annotations

import contextlib
import itertools
import linecache
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

import pytest

import fakes
import holdfast
from conftest import eventually
from holdfast import Client, Mode

# An interrupt can arrive between creating a coroutine and starting it.
pytestmark = pytest.mark.filterwarnings("ignore:coroutine .* was never awaited:RuntimeWarning")

PACKAGE = os.path.dirname(holdfast.__file__)


@pytest.fixture
def other(url: str) -> Iterator[Client]:
    with Client(url) as c:
        yield c


class Interrupt:
    """Raises KeyboardInterrupt on the nth SDK line that this thread executes.

    Lines that start a `with` or `try` are skipped, because the interpreter does not handle signals
    there. With `calls`, it raises on entry to the nth function instead.
    """

    def __init__(self, nth: int, *, calls: bool = False) -> None:
        self.left, self.lines, self.calls = nth, 0, calls
        self.where = ""

    def __enter__(self) -> Interrupt:
        sys.settrace(self._call)
        return self

    def __exit__(self, *_: object) -> None:
        sys.settrace(None)

    def _call(self, frame: FrameType, event: str, arg: Any) -> Any:
        if not frame.f_code.co_filename.startswith(PACKAGE):
            return None
        if self.calls:
            if frame.f_code.co_name != "<genexpr>":  # Closing a generator swallows the interrupt.
                self._count(frame)
            return None
        return self._line

    def _line(self, frame: FrameType, event: str, arg: Any) -> Any:
        if event != "line":
            return self._line
        text = linecache.getline(frame.f_code.co_filename, frame.f_lineno).strip()
        if not text.startswith(("with ", "try:")):
            self._count(frame)
        return self._line

    def _count(self, frame: FrameType) -> None:
        self.lines += 1
        self.left -= 1
        if self.left == 0:
            self.where = f"{frame.f_code.co_filename}:{frame.f_lineno}"
            raise KeyboardInterrupt


def at_every_line(
    f: Callable[[], object], after: Callable[[str], None], *, calls: bool = False
) -> None:
    """Call `f` once per line that it executes, interrupting it there, and verify each result."""
    with Interrupt(0, calls=calls) as counted:
        f()
    assert counted.lines > 50
    for nth in range(1, counted.lines + 1):
        try:
            with Interrupt(nth, calls=calls) as i:
                f()
        except KeyboardInterrupt:
            pass
        after(i.where)


async def test_loss_that_is_found_by_an_interrupted_check_is_told() -> None:
    """HF-11.3."""
    for nth in itertools.count(1):
        w = fakes.World()
        held = await fakes.hold(w, lease_ms=2000)
        w.at(2)
        with contextlib.suppress(KeyboardInterrupt), Interrupt(nth) as i:
            held.check()
        w.session.inspect_once()
        assert [use.loss.is_set() for use in held.uses] == [True], i.where
        assert (len(held.owner.holds), len(w.session.timed), w.session.holds) == (0, 0, {}), i.where
        if not i.where:
            break
    assert nth > 20


def test_hold_interrupted_at_every_line(url: str, other: Client, name: str) -> None:
    with Client(url) as c:

        def hold() -> None:
            with c.lock(name).hold(wait=30) as h:
                h.check()

        def after(where: str) -> None:
            try:
                eventually(lambda: other.get_lock(name).holders_total == 0)
            except AssertionError:
                pytest.fail(f"held after an interrupt at {where}")
            opening = c._core._opening
            assert opening is not None
            assert not opening.job.outcome().holds, where

        hold()
        at_every_line(hold, after)


@pytest.mark.parametrize("calls", [False, True])
def test_locked_interrupted_at_every_line(
    url: str, other: Client, name: str, calls: bool
) -> None:
    """Since Python 3.11 an interrupt may also come before the first line of `__exit__`."""
    with Client(url) as c:

        @c.locked(name)
        def work() -> None:
            pass

        def after(where: str) -> None:
            try:
                eventually(lambda: other.get_lock(name).holders_total == 0)
            except AssertionError:
                pytest.fail(f"held after an interrupt at {where}")

        work()
        at_every_line(work, after, calls=calls)


def test_reentry_interrupted_at_every_line(url: str, other: Client, name: str) -> None:
    """Only the interrupted handle is released."""
    with Client(url) as c, c.lock(name).hold() as outer:

        def again() -> None:
            with c.lock(name).hold():
                pass

        def after(where: str) -> None:
            assert len(outer._use.hold.uses) == 1, where
            outer.check()

        at_every_line(again, after)
        assert other.get_lock(name).holders_total == 1


def test_conversion_interrupted_at_every_line(url: str, other: Client, name: str) -> None:
    """Rolling back an interrupted upgrade must not affect later conversions or acquires."""
    with Client(url) as c, c.lock(name).shared().hold() as h:

        def after(where: str) -> None:
            with c.lock(name).hold():
                eventually(lambda: not h._use.hold.turns)
                assert Mode.EXCLUSIVE in [x.mode for x in other.get_lock(name).holders], where
            h.downgrade()
            assert h.claims[0].mode is Mode.SHARED, where
            assert other.get_lock(name).holders[0].mode is Mode.SHARED, where

        at_every_line(h.upgrade, after)


def interrupt_when(what: Callable[[], object], number: int = signal.SIGINT) -> threading.Thread:
    """Send this process a signal when a condition becomes true."""

    def send() -> None:
        eventually(what)
        os.kill(os.getpid(), number)

    thread = threading.Thread(target=send)
    thread.start()
    return thread


@pytest.fixture
def ctrl_c() -> Iterator[None]:
    """Install the default SIGINT handler. Background jobs of a shell inherit SIG_IGN."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.mark.usefixtures("ctrl_c")
def test_ctrl_c_ends_a_wait(url: str, other: Client, name: str) -> None:
    with Client(url) as c, other.lock(name).hold():
        sender = interrupt_when(lambda: other.get_lock(name).waiters_total == 1)
        with pytest.raises(KeyboardInterrupt):
            c.lock(name).acquire()
        sender.join()
        eventually(lambda: other.get_lock(name).waiters_total == 0)
        with c.lock(f"else/{name}").hold():
            pass
    assert other.get_lock(name).holders_total == 0


def test_signal_handler_interrupts_the_client_itself(url: str, other: Client, name: str) -> None:
    """A signal handler may run while its thread holds the lock that the engine needs."""
    c = Client(url)
    first, second = c.lock(f"{name}/1").acquire(), c.lock(f"{name}/2").acquire()

    def interrupted() -> None:
        with second._use.hold.s.lock:
            first.release()
            c.close()

    thread = threading.Thread(target=interrupted, daemon=True)
    thread.start()
    thread.join(5)
    assert not thread.is_alive()
    eventually(lambda: other.get_lock(name).holders_total == 0)
    assert c._core._engine is not None
    c._core._engine.join()


def test_signal_handler_may_use_the_client(url: str, other: Client, name: str) -> None:
    c = Client(url)
    first = c.lock(f"first/{name}").acquire()

    def end(*_: object) -> None:
        first.release()
        c.close()

    before = signal.signal(signal.SIGUSR1, end)
    try:
        with other.lock(name).hold():
            sender = interrupt_when(
                lambda: other.get_lock(name).waiters_total == 1, signal.SIGUSR1
            )
            with pytest.raises(holdfast.ClosedError):
                c.lock(name).acquire()
            sender.join()
    finally:
        signal.signal(signal.SIGUSR1, before)
    assert other.get_lock(f"first/{name}").holders_total == 0
