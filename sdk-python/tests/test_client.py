"""The blocking client against a real server."""

import asyncio
import threading
from typing import Any

import pytest

import holdfast
from conftest import connect, eventually, fails_with, in_thread, waiters
from holdfast import Client, Reason
from holdfast._runtime.engine import Job
from nodes import FakeNode
from simulation import Simulation


async def test_blocking_wait_for_task_on_same_loop_raises(
    client: Client, other: Client, name: str
) -> None:
    """HF-11.5: tasks are distinct owners, so an unlimited wait would deadlock their loop."""

    async def task() -> None:
        assert client.lock(name).try_acquire() is None
        with fails_with(Reason.WAIT_LIMIT_REACHED):
            client.lock(name).acquire(wait=0.01)
        with pytest.raises(RuntimeError, match="held by a task of this event loop"):
            client.lock(name).acquire()

    unrelated = asyncio.create_task(task())
    with client.lock(name), client.rlock(name):
        await unrelated
        eventually(lambda: waiters(other, name) == 0)

    async def leaves() -> holdfast.Handle:
        return client.lock(name).acquire()

    left = await asyncio.create_task(leaves())
    await asyncio.create_task(task())  # The holder's task has already finished.
    left.release()
    held = other.lock(name).acquire()
    thread = threading.Thread(
        target=lambda: (eventually(lambda: waiters(other, name) == 1), held.release())
    )
    thread.start()
    client.lock(name).acquire().release()  # Waiting for another client is allowed.
    thread.join()


def test_close_with_release_frees_locks(client: Client, url: str, name: str) -> None:
    c = connect(url)
    handle = c.lock(name).acquire()
    waiting = in_thread(lambda: client.lock(name).acquire(wait=120))
    eventually(lambda: waiters(client, name) == 1)
    c.close(release=True)
    c.close()
    assert handle.lost_reason is holdfast.LostReason.CLOSED
    waiting().release()
    with fails_with(Reason.CLOSED):
        c.lock(name).acquire()
    with fails_with(Reason.CLOSED):
        c.get_lock(name)


def test_unreachable_endpoint_raises_unavailable(simulation: Simulation) -> None:
    with Client("http://127.0.0.1:9", call_timeout=0.3) as client:
        with pytest.raises(holdfast.UnavailableError) as e:
            client.lock("a").acquire()
        assert simulation.now == 0.3
        assert e.value.__cause__ is not None
        with pytest.raises(holdfast.UnavailableError):
            client.get_lock("a")


def test_session_open_timeout_raises_unavailable(monkeypatch: pytest.MonkeyPatch) -> None:
    """The engine may cancel the job before the caller inspects it. That is not CLOSED."""
    cancel = Job.cancel

    def cancel_and_wait(job: Job[Any]) -> None:
        cancel(job)
        eventually(job.done.is_set)

    monkeypatch.setattr(Job, "cancel", cancel_and_wait)
    with (
        Client("http://127.0.0.1:9", call_timeout=0.1) as client,
        pytest.raises(holdfast.UnavailableError),
    ):
        client.lock("a").acquire()


async def test_non_holdfast_endpoint_raises_internal_error(node: FakeNode) -> None:
    async def not_found(_: bytes) -> tuple[int, str, bytes]:
        return 404, "text/plain", b"404 page not found"

    node.handler = not_found
    async with holdfast.AsyncClient(node.url) as client:
        with fails_with(Reason.INTERNAL, match="compatible Holdfast server"):
            await client.get_lock("a")
