"""Closing a client never releases a lock under running code (HF-11.9)."""

import asyncio
import signal

import pytest

import holdfast
from conftest import connect, connect_async, eventually, fails_with, in_thread, waiters
from holdfast import Client, LostReason, Owner, Reason


def test_close_waits_for_work_and_refuses_new_work(url: str, other: Client, name: str) -> None:
    client, owner = connect(url), Owner()
    job = client.lock(f"{name}/job").acquire(owner=owner, lease=600)
    blocker = other.lock(f"{name}/busy").acquire()
    events = client.watch(name)
    next(events)
    busy = client.lock(blocker.name)
    refused = [
        in_thread(busy.acquire),
        in_thread(lambda: client.acquire_detached(busy)),
        in_thread(lambda: list(events)),
    ]
    nested = in_thread(lambda: busy.acquire(parent=job))
    eventually(lambda: waiters(other, blocker.name) == 3)

    closed = in_thread(lambda: client.close(600))
    for call in (*refused, client.lock(f"{name}/new").acquire):
        with fails_with(Reason.CLOSED):
            call()
    # The server withdraws the detached wait only once it has seen the disconnect.
    eventually(lambda: waiters(other, blocker.name) == 1)
    blocker.release()
    nested().release()
    client.lock(f"{name}/owned").acquire(owner=owner).release()
    with job:
        job.renew()
        with client.lock(f"{name}/inner"):
            assert client.get_lock(job.name).holders
    closed()
    assert job.lost_reason is None
    assert job.session_id not in {session.id for session in other.list_sessions()}


async def test_async_client_waits_for_running_tasks(url: str, name: str) -> None:
    inside = asyncio.Event()

    async def work() -> None:
        async with client.lock(name):
            inside.set()
            await asyncio.sleep(0.05)

    async with connect_async(url) as client:
        task = asyncio.create_task(work())
        await inside.wait()
    await task  # would raise LostError


def test_remaining_locks_are_lost_but_not_released(
    url: str, other: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    client = connect(url)
    parent = client.lock(name).acquire()
    child = client.lock(name).acquire(parent=parent)
    blocker = other.lock(f"{name}-busy").acquire()
    nested = in_thread(lambda: client.lock(blocker.name).acquire(parent=parent))
    eventually(lambda: waiters(other, blocker.name) == 1)
    client.close(0.05)
    assert (parent.lost_reason, child.lost_reason) == (LostReason.CLOSED,) * 2
    with fails_with(Reason.CLOSED):
        nested()
    parent.release()
    assert other.get_lock(name).holders_total == 2
    assert waiters(other, blocker.name) == 0
    assert f"closed while it held {name}" in caplog.text


def test_release_option_ends_a_close_in_progress(url: str, other: Client, name: str) -> None:
    client = connect(url)
    handle = client.lock(name).acquire()
    first = in_thread(lambda: client.close(600))
    eventually(client._core.closing.is_set)
    client.close(release=True)
    first()
    assert handle.lost_reason is LostReason.CLOSED
    assert not other.get_lock(name).holders


def test_close_in_a_signal_handler_keeps_the_interrupted_block(
    url: str, other: Client, name: str
) -> None:
    client = connect(url)
    before = signal.signal(signal.SIGUSR1, lambda *_: client.close(float("inf")))
    try:
        with pytest.raises(holdfast.LostError, match="closed"), client.lock(name):
            signal.raise_signal(signal.SIGUSR1)
            assert other.get_lock(name).holders
    finally:
        signal.signal(signal.SIGUSR1, before)


@pytest.mark.parametrize("timeout", [-1, float("nan"), "5"])
def test_invalid_timeout(client: Client, timeout: float) -> None:
    with pytest.raises(holdfast.InvalidArgumentError, match="timeout"):
        client.close(timeout)
    client.session_id()
