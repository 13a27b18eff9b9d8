"""Grants that no caller is waiting for, on a virtual clock."""

import asyncio
from collections.abc import AsyncIterator

import pytest

import holdfast
from fakes import (
    STALE,
    SessionHarness,
    acquire_as_owner,
    acquire_hold,
    deliver_outcome,
    granted,
    last_batch_kinds,
    queued,
    reenter,
    released_grants,
    respond_with,
    restart_stream,
    results,
    run_ready_tasks,
)
from holdfast._errors import Reason, error, has_reason
from holdfast._gen.holdfast.v1 import lock_pb, session_pb, types_pb
from holdfast._session.orphans import SCAN_INTERVAL
from holdfast._session.state import HandleState

RELEASED = ("release", lock_pb.ReleaseResponse())


def grant_with_deadline(depth: int, deadline: str) -> tuple[str, lock_pb.AcquireResponse]:
    """Return a result for grant 1 with the named deadline set."""
    result = granted(1, depth=depth)
    assert result.grant is not None
    setattr(result.grant.deadlines, deadline, 2000)
    return "acquire", result


@pytest.mark.parametrize("deadline", ["lease_ms", "max_hold_ms"])
async def test_deadline_of_an_abandoned_grant_is_not_inherited(deadline: str) -> None:
    """HF-11.5: the owner's next acquire can reach the server before the release."""
    env = SessionHarness()
    other = await acquire_hold(env, 2)
    other.claims = (holdfast.Claim("b"),)
    abandoned = env.submit(owner=other.owner)
    await run_ready_tasks()
    env.session.batcher.abandon(abandoned)
    state = HandleState()
    acquired = acquire_as_owner(other, state)
    await run_ready_tasks()
    await respond_with(env, grant_with_deadline(1, deadline))
    assert last_batch_kinds(env) == ["cancel", "acquire", "release"]
    await respond_with(
        env, ("cancel", lock_pb.CancelResponse()), grant_with_deadline(2, deadline), RELEASED
    )
    assert released_grants(env) == [1, 1]
    await respond_with(env, RELEASED)
    await respond_with(env, ("acquire", granted(3)))
    await acquired
    env.set_time(5)
    assert (state.hold.id, state.hold.check()) == (3, None)


async def test_reentry_of_expiring_orphan_backs_off(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """An orphan is released only while its owner has no unfinished operations."""
    monkeypatch.setattr("holdfast._api.acquire.backoff", lambda failures: 3600.0)
    env = SessionHarness()
    other = await acquire_hold(env, 2)
    other.claims = (holdfast.Claim("b"),)
    acquired = acquire_as_owner(other, HandleState())
    await run_ready_tasks()
    for _ in range(2):
        assert last_batch_kinds(env) == ["acquire"]
        await respond_with(env, grant_with_deadline(2, "max_hold_ms"))
        await respond_with(env, RELEASED)
    assert env.session.batcher.outstanding() == []
    assert not acquired.done()
    acquired.cancel()


@pytest.mark.parametrize("abandoned", [False, True])
async def test_stale_wait_becomes_orphan_when_streams_fail(
    abandoned: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """HF-11.6: after ten failed streams, the grant is released as an orphan."""
    monkeypatch.setattr("holdfast._session.events.retry_delay", lambda failures, e: 0.0)
    env = SessionHarness()
    restart_stream(env, 5)
    op = env.submit(wait=None)
    await respond_with(env, ("acquire", queued()))
    tries = asyncio.Semaphore(0)

    async def stream(begin: object, **_: object) -> AsyncIterator[session_pb.EventsResponse]:
        await tries.acquire()
        raise error(Reason.RATE_LIMITED)
        yield

    async def read_lock(name: str) -> lock_pb.Lock:
        orphan = lock_pb.Holder(session_id=7, owner=op.request.owner, grant=types_pb.Grant(id=1))
        return lock_pb.Lock(holders=[] if released_grants(env) else [orphan])

    monkeypatch.setattr(env.transport, "stream", stream)
    monkeypatch.setattr(env.session.listener, "read_lock", read_lock)
    listening = asyncio.create_task(env.session.listener.run())
    if abandoned:
        env.session.batcher.abandon(op)
        await respond_with(env, STALE)
    for _ in range(10):
        assert (op.final, released_grants(env)) == (abandoned, [])
        tries.release()
        await (run_ready_tasks() if abandoned else respond_with(env, STALE))
    listening.cancel()
    await asyncio.sleep(SCAN_INTERVAL)
    await run_ready_tasks()
    assert has_reason(op.error, Reason.STALE_REQUEST)
    assert released_grants(env) == [1]


@pytest.mark.parametrize("reentered", [False, True])
async def test_late_grant_event_for_stale_request_is_released(reentered: bool) -> None:
    """Exactly one release is sent, even if the owner has re-entered the grant."""
    env = SessionHarness()
    op = env.submit()
    env.transport.respond(lambda r: results(("acquire", queued())))
    await run_ready_tasks()
    env.session.batcher.abandon(op)
    env.transport.respond(lambda r: results(STALE))
    await run_ready_tasks()
    assert env.session.batcher.acked() == op.id  # The stale request does not block `acked`.
    assert op.owner is not None
    hold = await reenter(env, op.owner, index=12, depth=2) if reentered else None
    deliver_outcome(op, granted(1, index=11))
    deliver_outcome(op, granted(1, index=11))
    await run_ready_tasks()
    assert released_grants(env) == [1]
    assert list(env.session.holds.values()) == ([hold] if reentered else [])
