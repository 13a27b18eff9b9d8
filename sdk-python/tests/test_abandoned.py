"""Handles that are garbage collected while they are held (HF-11.37)."""

import asyncio
import gc
import time

import pytest

from conftest import eventually, in_thread
from holdfast import AsyncClient, Client

TTL = 2.0


def test_only_unreachable_handles_are_released(
    url: str, other: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    with Client(url, ttl=TTL) as client:
        signal = client.lock(f"{name}/signal").acquire().lost
        client.lock(f"{name}/callback").acquire().on_lost(lambda _: None)
        rlock, election = client.rlock(f"{name}/rlock"), client.election(f"{name}/election")
        rlock.acquire()
        election.campaign()
        started = time.monotonic()
        client.lock(f"{name}/dropped").acquire(lock_delay=0.5)
        gc.collect()
        other.lock(f"{name}/dropped").acquire(wait=20).release()
        assert time.monotonic() - started >= TTL + 0.5
        held = {lock.name.rpartition("/")[2] for lock in other.list_locks(name) if lock.name != name}
        assert held == {"signal", "callback", "rlock", "election"}
        assert not signal
        client.close(release=True)
    (warning,) = [r.getMessage() for r in caplog.records if "garbage collected" in r.getMessage()]
    assert f"{name}/dropped, acquired at {__file__}:" in warning


async def test_result_of_a_forgotten_task_is_released(
    url: str, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    async with AsyncClient(url, ttl=TTL) as client:
        await asyncio.wait([asyncio.create_task(client.lock(name).acquire())])
        await asyncio.sleep(0)  # The loop drops its last reference to the task.
        gc.collect()
        async with client.lock(name, wait=20):
            pass
    assert f"{name}, acquired at {__file__}:" in caplog.text


def test_reentrant_lock_of_an_ended_thread_is_released(url: str, name: str) -> None:
    with Client(url, ttl=TTL) as client:
        lock = client.rlock(name)
        assert in_thread(lambda: lock.acquire().held)()
        gc.collect()
        assert lock.acquire(timeout=20)
        lock.release()


def test_close_neither_awaits_nor_releases_it(url: str, other: Client, name: str) -> None:
    client = Client(url, ttl=600)
    client.lock(name).acquire()
    started = time.monotonic()
    client.close(30)
    assert time.monotonic() - started < 30
    assert other.get_lock(name).holders


def test_collected_client_keeps_its_locks_for_one_ttl(url: str, other: Client, name: str) -> None:
    client, started = Client(url, ttl=TTL), time.monotonic()
    session_id = client.lock(name).acquire().session_id
    with pytest.warns(ResourceWarning, match="unclosed client"):
        del client
        gc.collect()
    with other.lock(name, wait=20):
        assert time.monotonic() - started >= TTL
    eventually(lambda: session_id not in {session.id for session in other.list_sessions()})
