"""The client lifecycle: opening sessions, closing, and garbage collection."""

from __future__ import annotations

import asyncio
import gc
import logging
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

import pytest

import holdfast
from conftest import eventually
from holdfast import AsyncClient, Client
from holdfast._engine import Blocking, Engine, drive
from holdfast._transport import Transport


@pytest.fixture
def other(url: str) -> Iterator[Client]:
    with Client(url) as c:
        yield c


def engines() -> int:
    return sum(t.name == "holdfast" for t in threading.enumerate())


def test_unclosed_client_that_holds_nothing_ends(url: str, other: Client, name: str) -> None:
    before = engines()
    c = Client(url)
    with c.lock(name).hold() as h:
        session = h.session_id
    del h
    with pytest.warns(ResourceWarning, match="unclosed client"):
        del c
        gc.collect()
    eventually(lambda: engines() == before)
    assert session not in {s.id for s in other.list_sessions()}


def test_lock_is_not_given_up_because_an_object_was_collected(
    url: str, other: Client, name: str
) -> None:
    c = Client(url)
    engine, transport = c._core.start()
    c.lock(name).acquire()
    with pytest.warns(ResourceWarning, match="unclosed client"):
        del c
        gc.collect()
    assert other.lock(name).try_acquire() is None
    engine.soon(transport.close)
    engine.stop()
    engine.join()


def test_handle_keeps_its_client(url: str, name: str) -> None:
    h = Client(url).lock(name).acquire()
    gc.collect()
    h.check()
    h.release()
    drive(h._core.close(Blocking()))


EXITS = {
    "blocking": """
import sys, threading, holdfast
c = holdfast.Client(sys.argv[1])
h = c.lock(sys.argv[2]).acquire()
threading.Thread(target=c.lock(sys.argv[2]).acquire, daemon=True).start()
while c.get_lock(sys.argv[2]).waiters_total == 0:
    pass
events = c.watch()
next(events)
""",
    "asyncio": """
import asyncio, sys, holdfast
async def main():
    c = holdfast.AsyncClient(sys.argv[1])
    h = await c.lock(sys.argv[2]).acquire()
    asyncio.create_task(c.lock(sys.argv[2]).acquire())
    while (await c.get_lock(sys.argv[2])).waiters_total == 0:
        pass
    async for _ in c.watch():
        break
asyncio.run(main())
""",
    "an error": """
import sys, holdfast
c = holdfast.Client(sys.argv[1])
with c.lock(sys.argv[2]).hold():
    raise SystemExit(0)
""",
}


@pytest.mark.parametrize("kind", EXITS)
def test_program_that_ends_without_closing(url: str, name: str, kind: str) -> None:
    done = subprocess.run(
        [sys.executable, "-c", EXITS[kind], url, name],
        capture_output=True, text=True, timeout=60, check=False,
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_close_does_not_wait_for_names(monkeypatch: pytest.MonkeyPatch) -> None:
    asked, go_on, came_back = threading.Event(), threading.Event(), threading.Event()

    def hang(*_: object, **__: object) -> list[object]:
        asked.set()
        go_on.wait(60)
        came_back.set()
        return []

    monkeypatch.setattr(socket, "getaddrinfo", hang)
    try:
        c = Client("http://holdfast.invalid:1", call_timeout=0.2)
        with pytest.raises(holdfast.UnavailableError):
            c.get_lock("a")
        c.close()
        assert asked.is_set()
        assert not came_back.is_set()
    finally:
        go_on.set()


async def test_close_leaves_the_loop_alone(url: str, name: str) -> None:
    c = AsyncClient(url)
    await c.lock(name).acquire()
    job = c._core._end
    held_up = threading.Event()

    def slow(engine: Engine, transport: Transport):
        engine.soon(held_up.wait, 60)
        return job(engine, transport)

    c._core._end = slow  # type: ignore[method-assign]
    closing = asyncio.create_task(c.close())
    for _ in range(100):
        await asyncio.sleep(0)
    assert not closing.done()
    held_up.set()
    await closing


def test_callback_may_not_wait(
    url: str, other: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    """Callbacks run on the engine thread, so waiting for the engine would deadlock."""
    with Client(url) as c, c.lock(f"{name}/kept").hold() as kept:
        h = c.lock(f"{name}/lost").acquire()
        h.on_lost(lambda reason: c.lock(f"{name}/more").acquire())
        h.on_lost(lambda reason: kept.release())
        other.admin.revoke_grant(h.ref)
        refused = "a callback must not wait"
        eventually(lambda: [refused in str(r.exc_info) for r in caplog.records] == [True, True])
        eventually(lambda: other.get_lock(f"{name}/kept").holders_total == 0)  # The release was still sent.
        eventually(lambda: other.get_lock(f"{name}/more").holders_total == 0)
        with c.lock(name).hold():
            pass


def test_callback_of_a_closed_client(url: str, name: str) -> None:
    seen: list[holdfast.LostReason] = []
    with Client(url) as c:
        h = c.lock(name).acquire()
    h.on_lost(seen.append)
    assert seen == [holdfast.LostReason.CLOSED]


def test_error_is_a_new_one_each_time(url: str, other: Client, name: str) -> None:
    """A shared exception object would accumulate the tracebacks of all callers."""
    with Client(url) as c:
        h = c.lock(name).acquire()
        other.admin.revoke_grant(h.ref)
        assert h.lost.wait(20)
        errors = []
        for _ in range(3):
            with pytest.raises(holdfast.LostError) as lost:
                h.check()
            errors.append(lost.value)
        assert len({id(e) for e in errors}) == 3
        depths = [len(list(walk(e))) for e in errors]
        assert len(set(depths)) == 1
        assert len({str(e) for e in errors}) == 1


def walk(e: BaseException) -> Iterator[object]:
    at = e.__traceback__
    while at is not None:
        yield at
        at = at.tb_next


async def test_waits_that_end_together_have_errors_of_their_own(url: str, name: str) -> None:
    c = AsyncClient(url)
    async with AsyncClient(url) as holder, holder.lock(name).hold():
        waits = [asyncio.create_task(c.lock(name).acquire()) for _ in range(5)]
        deadline = time.monotonic() + 20
        while (await holder.get_lock(name)).waiters_total < 5:
            assert time.monotonic() < deadline
        await c.close()
        ended = await asyncio.gather(*waits, return_exceptions=True)
    assert all(isinstance(e, holdfast.ClosedError) for e in ended)
    assert len({id(e) for e in ended}) == 5


def test_loss_is_logged_without_the_lock(url: str, other: Client, name: str) -> None:
    """A log handler must be able to wait for another thread that uses a handle."""

    class Looks(logging.Handler):
        looked = False

        def emit(self, record: logging.LogRecord) -> None:
            thread = threading.Thread(target=lambda: h.held)
            thread.start()
            thread.join(30)
            self.looked = not thread.is_alive()

    logger = logging.Logger("test")
    handler = Looks()
    logger.addHandler(handler)
    with Client(url, logger=logger) as c:
        h = c.lock(name).acquire()
        other.admin.revoke_session(h.session_id)
        eventually(lambda: handler.looked)
