"""Operator controls, permit counts and declaration scopes, against a real server."""

import asyncio
import uuid
from datetime import timedelta
from typing import Any

import pytest

import holdfast
from conftest import connect, connect_async, eventually, fails_with
from holdfast import Client, Reason


def namespace() -> str:
    return f"t{uuid.uuid4().hex}"


def test_operator_drains_and_reopens_a_prefix(url: str) -> None:
    with connect(url, namespace=namespace()) as client:
        admin, lock = client.admin, client.lock("jobs/report")
        with lock.acquire(min_hold=timedelta(hours=1)) as handle:
            admin.freeze("jobs", "migration")
            assert [(f.prefix, f.reason) for f in admin.freezes()] == [("jobs", "migration")]
            admin.request_release(handle.ref, "drain", revoke_after=3600)
            assert handle.release_requested.wait(120)
            request = handle.release_request
            assert request is not None
            assert request.reason == "drain"
            assert request.revoke_in == pytest.approx(3300, abs=300)
            with client.lock(handle.name, owner=handle.owner) as reentered:
                assert reentered.release_requested
        admin.thaw("jobs")
        assert lock.try_acquire() is None
        admin.clear_tombstone(handle.name, handle.grant_id)
        lock.acquire(wait=0).release()


async def test_task_cancelled_after_its_grant_waives_the_minimum_hold(url: str) -> None:
    async with connect_async(url, namespace=namespace()) as client:
        lock = client.lock("job")
        holder = await lock.acquire()
        task = asyncio.create_task(lock.acquire(min_hold=3600))
        while not (await client.get_lock("job")).waiters:
            assert not task.done()
        block_loop_until_handover(holder)
        task.cancel()
        await (await lock.acquire(wait=120)).release()


def block_loop_until_handover(holder: holdfast.AsyncHandle) -> None:
    """Release a handle and wait for the session's next grant, without letting its task resume."""
    holder._state.dispose()
    eventually(lambda: holder._state.hold.session.holds)


@pytest.mark.parametrize("counts", [{"permits": 0}, {"take": 0}, {"take": 1.5}, {"permits": 2**32}])
def test_invalid_permit_count_names_its_field(counts: dict[str, Any]) -> None:
    with Client("http://127.0.0.1:1") as client, pytest.raises(holdfast.InvalidArgumentError) as e:
        client.semaphore("pool", **counts)
    assert e.value.field in counts


async def test_outer_declaration_applies_to_tasks_until_it_ends(url: str) -> None:
    async with connect_async(url, namespace=namespace()) as client:
        with client.declare("outer"), client.declare("inner"):
            with fails_with(Reason.DECLARATION_VIOLATED):
                await asyncio.create_task(client.lock("inner").acquire())
            outliving = asyncio.create_task(client.lock("other").acquire())
        assert (await outliving).held
        await client.close(release=True)
