"""A signal on any line of the SDK must not leak a lock or break the client."""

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
from opentelemetry.trace import INVALID_SPAN_CONTEXT

import fakes
import holdfast
from conftest import connect, connect_async, eventually, fails_with
from holdfast import Client, Mode, Reason
from holdfast._session.session import Session

# An interrupt can arrive between creating a coroutine and starting it.
pytestmark = pytest.mark.filterwarnings("ignore:coroutine .* was never awaited:RuntimeWarning")

PACKAGE = os.path.dirname(holdfast.__file__)


class Interrupt:
    """Raises KeyboardInterrupt on the nth SDK line that this thread executes.

    Lines that start a `with` or `try` are skipped, because the interpreter does not handle signals
    there. With `calls`, it raises on entry to the nth function instead.
    """

    def __init__(self, nth: int, *, calls: bool = False) -> None:
        self.remaining, self.lines, self.calls = nth, 0, calls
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
        self.remaining -= 1
        if self.remaining == 0:
            self.where = f"{frame.f_code.co_filename}:{frame.f_lineno}"
            raise KeyboardInterrupt


def at_every_line(
    f: Callable[[], object], verify: Callable[[str], None], *, calls: bool = False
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
        verify(i.where)


def adopt_batch(session: Session) -> None:
    """Hand an interrupted batch to the engine, without waiting for the timer that does so."""
    if (batch := session.direct.batch) is not None:
        session.engine.call_soon(session.direct._adopt, batch)


async def test_interrupted_check_still_signals_loss() -> None:
    """HF-11.3."""
    for nth in itertools.count(1):
        env = fakes.SessionHarness()
        held = await fakes.acquire_hold(env, lease_ms=2000)
        env.set_time(2)
        with contextlib.suppress(KeyboardInterrupt), Interrupt(nth) as i:
            held.check()
        env.session.check_deadlines_once()
        assert [state.loss.is_set() for state in held.handles] == [True], i.where
        assert (len(held.owner.holds), len(env.session.deadline_heap), env.session.holds) == (
            0,
            0,
            {},
        ), i.where
        if not i.where:
            break
    assert nth > 20


@pytest.mark.e2e
def test_hold_interrupted_at_every_line(url: str, other: Client, name: str) -> None:
    with connect(url) as client:

        def hold() -> None:
            with client.lock(name, wait=120) as handle:
                handle.check()

        def verify(where: str) -> None:
            adopt_batch(session)
            try:
                eventually(lambda: not (session.batcher.unfinished or session.batcher.in_flight))
                eventually(lambda: other.get_lock(name).holders_total == 0)
            except AssertionError:
                pytest.fail(f"held or unfinished after an interrupt at {where}")
            assert not session.holds, where

        hold()
        (session,) = client._core.sessions
        at_every_line(hold, verify)


@pytest.mark.e2e
@pytest.mark.parametrize("path", ["hit", "miss", "inner use"])
def test_cached_lock_interrupted_at_every_line(
    caching: Client, other: Client, name: str, path: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    if path != "hit":  # The other tests cover the lines that send a request.
        modules = ("_api/cached", "_session/cache", "_session/inner_uses", "_session/outcome")
        monkeypatch.setattr(f"{__name__}.PACKAGE", tuple(f"{PACKAGE}/{m}" for m in modules))
    names = (f"{name}/{i}" for i in itertools.count())

    def prepare() -> holdfast.RLock:
        lock = caching.rlock(next(names), cached=True)
        if path != "miss":
            lock.acquire().release()
        return lock

    def hold() -> None:
        with lock:
            if path == "inner use":
                with lock, caching.lock(f"{name}/registers"):
                    pass

    def verify(where: str) -> None:
        nonlocal lock
        adopt_batch(session)
        try:
            other.lock(name).acquire(wait=120).release()
            eventually(lambda: not (session.holds or session.cache._keys))
        except AssertionError, holdfast.HoldfastError:
            pytest.fail(f"held or busy after an interrupt at {where}")
        lock = prepare()

    (session,) = caching._core.sessions
    lock = prepare()
    at_every_line(hold, verify)


@pytest.mark.parametrize("calls", [False, True])
@pytest.mark.e2e
def test_locked_interrupted_at_every_line(url: str, other: Client, name: str, calls: bool) -> None:
    """An interrupt may also come before the first line of `__exit__`."""
    with connect(url) as client:

        @client.locked(name)
        def work() -> None:
            pass

        def verify(where: str) -> None:
            adopt_batch(session)
            try:
                eventually(lambda: other.get_lock(name).holders_total == 0)
            except AssertionError:
                pytest.fail(f"held after an interrupt at {where}")

        work()
        (session,) = client._core.sessions
        at_every_line(work, verify, calls=calls)


def test_reentry_interrupted_at_every_line(url: str, other: Client, name: str) -> None:
    """Only the interrupted handle is released."""
    with connect(url) as client, client.lock(name) as outer:

        def reenter() -> None:
            with client.lock(name, owner=outer.owner):
                pass

        def verify(where: str) -> None:
            assert len(outer._state.hold.handles) == 1, where
            outer.check()

        at_every_line(reenter, verify)
        assert other.get_lock(name).holders_total == 1


@pytest.mark.e2e
def test_conversion_interrupted_at_every_line(url: str, other: Client, name: str) -> None:
    """Rolling back an interrupted upgrade must not affect later conversions or acquires."""
    with connect(url) as client, client.lock(name).shared() as handle:

        def verify(where: str) -> None:
            with client.lock(name, owner=handle.owner):
                eventually(lambda: not handle._state.hold.conversions)
                assert Mode.EXCLUSIVE in [x.mode for x in other.get_lock(name).holders], where
            handle.downgrade()
            assert handle.claims[0].mode is Mode.SHARED, where
            assert other.get_lock(name).holders[0].mode is Mode.SHARED, where

        at_every_line(handle.upgrade, verify)


def interrupt_when(
    condition: Callable[[], object], number: int = signal.SIGINT
) -> threading.Thread:
    """Send this process a signal when a condition becomes true."""

    def send() -> None:
        eventually(condition)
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


@pytest.mark.realtime
@pytest.mark.usefixtures("ctrl_c")
def test_ctrl_c_ends_a_wait(url: str, other: Client, name: str) -> None:
    with connect(url) as client, other.lock(name):
        sender = interrupt_when(lambda: other.get_lock(name).waiters_total == 1)
        with pytest.raises(KeyboardInterrupt):
            client.lock(name).acquire()
        sender.join()
        eventually(lambda: other.get_lock(name).waiters_total == 0)
        with client.lock(f"else/{name}"):
            pass
    assert other.get_lock(name).holders_total == 0


@pytest.mark.realtime
def test_close_does_not_deadlock_while_session_lock_is_held(
    url: str, other: Client, name: str
) -> None:
    """A signal handler may run while its thread holds the lock that the engine needs."""
    client = connect(url)
    first, second = client.lock(f"{name}/1").acquire(), client.lock(f"{name}/2").acquire()

    def interrupted() -> None:
        with second._state.hold.session.lock:
            first.release()
            client.close(release=True)

    thread = threading.Thread(target=interrupted, daemon=True)
    thread.start()
    thread.join(120)
    assert not thread.is_alive()
    eventually(lambda: other.get_lock(name).holders_total == 0)
    assert client._core._engine is not None
    client._core._engine.join()


@pytest.mark.realtime
def test_signal_handler_may_use_the_client(url: str, other: Client, name: str) -> None:
    client = connect(url)
    first = client.lock(f"first/{name}").acquire()

    def end(*_: object) -> None:
        first.release()
        client.close()

    before = signal.signal(signal.SIGUSR1, end)
    try:
        with other.lock(name):
            sender = interrupt_when(lambda: other.get_lock(name).waiters_total == 1, signal.SIGUSR1)
            with fails_with(Reason.CLOSED):
                client.lock(name).acquire()
            sender.join()
    finally:
        signal.signal(signal.SIGUSR1, before)
    assert other.get_lock(f"first/{name}").holders_total == 0


class Failing:
    """A tracer provider, tracer and span whose nth call raises an exception."""

    def __init__(self) -> None:
        self.remaining = 0

    def __getattr__(self, name: str) -> Callable[..., Any]:
        def call(*_: object, **__: object) -> Any:
            self.remaining -= 1
            if self.remaining == 0:
                raise ZeroDivisionError(name)
            return INVALID_SPAN_CONTEXT if name == "get_span_context" else self

        return call


@pytest.mark.parametrize("asynchronous", [False, True])
async def test_failing_tracer_leaks_no_lock(
    url: str, other: Client, name: str, asynchronous: bool
) -> None:
    tracer = Failing()
    client = (connect_async if asynchronous else connect)(url, tracer_provider=tracer)
    for nth in itertools.count(1):
        tracer.remaining = nth
        with contextlib.suppress(ZeroDivisionError):
            if asynchronous:
                async with await client.lock(name).acquire():
                    pass
            else:
                with client.lock(name).acquire():
                    pass
        eventually(lambda: not other.get_lock(name).holders)
        if tracer.remaining > 0:
            break
    assert nth > 8
    await client.close() if asynchronous else client.close()


@pytest.mark.realtime
def test_exception_from_a_signal_handler_ends_a_wait(
    client: Client, other: Client, name: str
) -> None:
    before = signal.signal(signal.SIGUSR1, lambda *_: 1 / 0)
    try:
        with other.lock(name):
            sender = interrupt_when(lambda: other.get_lock(name).waiters, signal.SIGUSR1)
            with pytest.raises(ZeroDivisionError), client.lock(name):
                pass
            sender.join()
            eventually(lambda: not other.get_lock(name).waiters)
    finally:
        signal.signal(signal.SIGUSR1, before)
