"""The client lifecycle: opening sessions, closing, and garbage collection."""

import asyncio
import contextlib
import gc
import logging
import socket
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest

import holdfast
from conftest import connect, connect_async, eventually, open_sockets
from holdfast import Client, Reason
from holdfast._api import core as core_module
from holdfast._errors import has_reason
from holdfast._runtime.engine import BlockingWait, Engine, run_blocking
from holdfast._session.session import Session


def engine_threads() -> int:
    return sum(t.name == "holdfast" for t in threading.enumerate())


@pytest.mark.realtime
def test_collected_client_without_locks_shuts_down(url: str, other: Client, name: str) -> None:
    before = engine_threads()
    client = connect(url)
    with client.lock(name) as handle:
        session_id = handle.session_id
    del handle
    with pytest.warns(ResourceWarning, match="unclosed client"):
        del client
        gc.collect()
    eventually(lambda: engine_threads() == before)
    assert session_id not in {session.id for session in other.list_sessions()}


@pytest.mark.realtime
def test_handle_keeps_client_alive(url: str, name: str) -> None:
    handle = connect(url).lock(name).acquire()
    gc.collect()
    handle.check()
    handle.release()
    run_blocking(handle._core.close(BlockingWait(), 0, False, ()))


def test_close_does_not_wait_for_dns(monkeypatch: pytest.MonkeyPatch) -> None:
    started, unblock, returned = threading.Event(), threading.Event(), threading.Event()

    def hang(*_: object, **__: object) -> list[object]:
        started.set()
        unblock.wait(60)
        returned.set()
        return []

    monkeypatch.setattr(socket, "getaddrinfo", hang)
    try:
        client = Client("http://holdfast.invalid:1", call_timeout=0.2)
        with pytest.raises(holdfast.UnavailableError):
            client.get_lock("a")
        client.close()
        assert started.is_set()
        assert not returned.is_set()
    finally:
        unblock.set()


async def test_async_close_does_not_block_event_loop(url: str, name: str) -> None:
    client = connect_async(url)
    await client.lock(name).acquire()
    job = client._core._start_shutdown
    unblock = threading.Event()

    def slow(engine: Engine, *args: Any):
        engine.call_soon(unblock.wait, 60)
        return job(engine, *args)

    client._core._start_shutdown = slow
    closing = asyncio.create_task(client.close(release=True))
    for _ in range(100):
        await asyncio.sleep(0)
    assert not closing.done()
    unblock.set()
    await closing


async def test_close_gives_each_waiter_its_own_error(url: str, name: str) -> None:
    client = connect_async(url)
    async with connect_async(url) as holder, holder.lock(name):
        waits = [asyncio.create_task(client.lock(name).acquire()) for _ in range(5)]
        while (await holder.get_lock(name)).waiters_total < 5:
            assert not any(wait.done() for wait in waits)
        await client.close()
        ended = await asyncio.gather(*waits, return_exceptions=True)
    assert all(has_reason(e, Reason.CLOSED) for e in ended)
    assert len({id(e) for e in ended}) == 5


@pytest.mark.realtime
def test_loss_is_logged_outside_session_lock(url: str, other: Client, name: str) -> None:
    """A log handler must be able to wait for another thread that uses a handle."""

    class HandleReader(logging.Handler):
        succeeded = False

        def emit(self, record: logging.LogRecord) -> None:
            thread = threading.Thread(target=lambda: handle.held)
            thread.start()
            thread.join(120)
            self.succeeded = not thread.is_alive()

    logger = logging.Logger("test")
    handler = HandleReader()
    logger.addHandler(handler)
    with connect(url, logger=logger) as client:
        handle = client.lock(name).acquire()
        other.admin.revoke_session(handle.session_id)
        eventually(lambda: handler.succeeded)


@pytest.mark.realtime
@pytest.mark.parametrize("kind", ["blocking", "asyncio"])
def test_close_leaks_no_threads_or_sockets(url: str, name: str, kind: str) -> None:
    threads, sockets = threading.active_count(), open_sockets()

    def blocking() -> None:
        with connect(url) as client, client.lock(name):
            events = client.watch(name)
            next(events)

    async def asynchronous() -> None:
        async with connect_async(url) as client, client.lock(name):
            events = client.watch(name)
            await events.__anext__()
            lock = client.lock(name, background=True)
            waits = [asyncio.create_task(lock.acquire()) for _ in range(5)]
            await asyncio.sleep(0)
            for env in waits:
                env.cancel()
            await asyncio.gather(*waits, return_exceptions=True)
        assert len(asyncio.all_tasks()) == 1

    for _ in range(3):
        blocking() if kind == "blocking" else asyncio.run(asynchronous())
    eventually(lambda: threading.active_count() <= threads)
    eventually(lambda: open_sockets() <= sockets)


def test_close_races_with_session_open(
    url: str, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """HF-11.9: the new session must be closed, and its acquire must fail."""
    client, open_session = connect(url), core_module.open_session
    opened: Future[Session] = Future()

    async def open_despite_cancellation(*args: Any) -> Session:
        opened.set_result(await open_session(*args))
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        return opened.result()

    monkeypatch.setattr(core_module, "open_session", open_despite_cancellation)
    with ThreadPoolExecutor() as pool:
        acquire = pool.submit(client.lock(name).acquire)
        session = opened.result(120)
        client.close()
        assert has_reason(session.ended, Reason.CLOSED)
        assert has_reason(acquire.exception(120), Reason.CLOSED)


async def test_concurrent_close_waits_for_release(
    url: str, client: Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """HF-11.9: the program may exit as soon as any close() returns."""
    close_at_server = Session.close_at_server

    async def slow_close(session: Session, *, abandon: bool) -> None:
        await asyncio.sleep(0.2)
        await close_at_server(session, abandon=abandon)

    monkeypatch.setattr(Session, "close_at_server", slow_close)
    c = connect_async(url)
    handle = await c.lock(name).acquire()
    first = asyncio.ensure_future(c.close(release=True))
    assert await handle.lost.wait(120)
    await c.close()
    assert not client.get_lock(name).holders
    await first
