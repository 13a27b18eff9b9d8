"""Where a handle begins and ends, and a client that is closed at a bad moment."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import sys
import weakref
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest

import holdfast
from conftest import eventually
from holdfast import AsyncClient, Client, _core
from holdfast._session import Session


def revoked(client: Client, h: holdfast.Handle) -> holdfast.Handle:
    client.admin.revoke_grant(h.ref)
    assert h.lost.wait(20)
    return h


def test_block_does_not_begin_without_its_lock(client: Client, name: str) -> None:
    """HF-11.3"""
    h = revoked(client, client.lock(name).acquire())
    with pytest.raises(holdfast.LostError), h:
        pytest.fail("the block began")
    with pytest.raises(holdfast.ReleasedError), h:
        pytest.fail("the block began")


async def test_lock_that_is_lost_before_its_task_goes_on(
    url: str, client: Client, name: str
) -> None:
    """HF-11.3: the event loop is blocked until the lease has expired."""
    began = []
    async with AsyncClient(url) as c:

        @c.locked(name, lease=0.2)
        async def work() -> None:
            began.append(True)

        first = client.lock(name).acquire()
        task = asyncio.ensure_future(work())
        await asyncio.to_thread(eventually, lambda: client.get_lock(name).waiters)
        first.release()
        eventually(lambda: not client.get_lock(name).holders)
        with pytest.raises(holdfast.LostError):
            await task
    assert not began


def test_conversion_to_the_mode_that_was_lost(client: Client, name: str) -> None:
    """HF-11.2."""
    with pytest.raises(holdfast.LostError):
        revoked(client, client.lock(name).acquire()).upgrade()


def test_released_handle_hears_of_no_later_loss(client: Client, name: str) -> None:
    told: list[str] = []
    outer = client.lock(name).acquire()
    with client.lock(name).hold() as inner:
        inner.on_lost(lambda _: told.append("inner"))
    outer.on_lost(lambda _: told.append("outer"))
    revoked(client, outer)
    eventually(lambda: "outer" in told)
    assert told == ["outer"]
    assert not inner.lost


def test_run_keeps_only_what_is_held(client: Client, name: str) -> None:
    def work() -> None:
        client.lock(name).acquire()
        with client.lock(name).hold() as h:
            use = weakref.ref(h._use)
        del h
        gc.collect()
        assert use() is None

    client.run(work)
    assert not client.get_lock(name).holders


def test_exit_in_a_callback_does_not_end_the_client(
    client: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    first, second = client.lock(f"{name}/1").acquire(), client.lock(f"{name}/2").acquire()
    first.on_lost(lambda _: sys.exit(1))
    revoked(client, first)
    eventually(lambda: "SystemExit" in caplog.text)
    revoked(client, second)


def test_close_as_the_session_opens(url: str, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """HF-11.9: the new session must be closed, and its acquire must fail."""
    c, open_session = Client(url), _core._open
    opened: Future[Session] = Future()

    async def opens_as_it_is_cancelled(*args: Any) -> Session:
        opened.set_result(await open_session(*args))
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        return opened.result()

    monkeypatch.setattr(_core, "_open", opens_as_it_is_cancelled)
    with ThreadPoolExecutor() as pool:
        acquire = pool.submit(c.lock(name).acquire, wait=1)
        session = opened.result(20)
        c.close()
        assert isinstance(session.ended, holdfast.ClosedError)
        assert isinstance(acquire.exception(20), holdfast.ClosedError)


async def test_every_close_waits_for_the_release(
    url: str, client: Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """HF-11.9: the program may exit as soon as any close() returns."""
    close_at_server = Session.close_at_server

    async def slowly(session: Session, *, abandon: bool) -> None:
        await asyncio.sleep(0.2)
        await close_at_server(session, abandon=abandon)

    monkeypatch.setattr(Session, "close_at_server", slowly)
    c = AsyncClient(url)
    h = await c.lock(name).acquire()
    first = asyncio.ensure_future(c.close())
    assert await h.lost.wait(20)
    await c.close()
    assert not client.get_lock(name).holders
    await first


def test_run_begins_anew_for_a_loss_as_a_victim(client: Client, name: str) -> None:
    """HF-11.7: a retry cannot recover a lock that was acquired outside the run."""
    lost: list[holdfast.Handle] = []

    def loses() -> None:
        with client.lock(f"{name}/{len(lost)}").hold() as h:
            lost.append(h)
            if len(lost) == 1:
                with h._use.hold.s.lock:
                    h._use.hold.lose(holdfast.LostReason.VICTIM, "planted")

    client.run(lambda: client.run(loses))
    assert len(lost) == 2

    def meets_it() -> None:
        raise holdfast.LostError(name, 1, holdfast.LostReason.VICTIM, "of another")

    with pytest.raises(holdfast.LostError):
        client.run(meets_it)


def test_nesting_beyond_the_limit_is_rejected(client: Client, name: str) -> None:
    lock = client.lock(name)
    innermost = lock.acquire()
    for _ in range(256):
        innermost = lock.acquire(parent=innermost, wait=0)
    with pytest.raises(holdfast.InvalidArgumentError, match="parents"):
        lock.acquire(parent=innermost, wait=0)
