"""What is left behind when a caller goes, or no event comes: on a virtual clock."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

import pytest

import holdfast
from fakes import (
    STALE,
    World,
    acquire_within,
    begin_stream,
    fields,
    granted,
    hold,
    lost_event,
    queued,
    releases,
    results,
    settle,
)
from holdfast._errors import LostReason, Reason, error
from holdfast._gen.holdfast.v1 import lock_pb, session_pb, types_pb
from holdfast._hold import Use

RELEASED = ("release", lock_pb.ReleaseResponse())


async def answer(w: World, *made: tuple[str, object]) -> None:
    w.script.answer(lambda r: results(*made))
    await settle()


def timed(depth: int, deadline: str) -> tuple[str, lock_pb.AcquireResponse]:
    """Return a result for grant 1 with the named deadline set."""
    made = granted(1, depth=depth)
    assert made.grant is not None
    setattr(made.grant.deadlines, deadline, 2000)
    return "acquire", made


@pytest.mark.parametrize("deadline", ["lease_ms", "max_hold_ms"])
async def test_deadline_of_an_abandoned_grant_is_not_inherited(deadline: str) -> None:
    """HF-11.5: the owner's next acquire can reach the server before the release."""
    w = World()
    other = await hold(w, 2)
    other.claims = (holdfast.Claim("b"),)
    gone = w.submit(owner=other.owner)
    await settle()
    w.session.batcher.abandon(gone)
    use = Use()
    acquired = acquire_within(other, use)
    await settle()
    await answer(w, timed(1, deadline))
    assert fields(w) == ["cancel", "acquire", "release"]
    await answer(w, ("cancel", lock_pb.CancelResponse()), timed(2, deadline), RELEASED)
    assert releases(w) == [1, 1]
    await answer(w, RELEASED)
    await answer(w, ("acquire", granted(3)))
    await acquired
    w.at(5)
    assert (use.hold.id, use.hold.check()) == (3, None)


async def test_stray_that_runs_out_is_not_asked_for_without_a_pause(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """An orphan is released only while its owner has no unfinished operations."""
    monkeypatch.setattr("holdfast._acquire.backoff", lambda failures: 3600.0)
    w = World()
    other = await hold(w, 2)
    other.claims = (holdfast.Claim("b"),)
    acquired = acquire_within(other, Use())
    await settle()
    for _ in range(2):
        assert fields(w) == ["acquire"]
        await answer(w, timed(2, "max_hold_ms"))
        await answer(w, RELEASED)
    assert w.session.batcher.under_way() == []
    assert not acquired.done()
    acquired.cancel()


@pytest.mark.parametrize("gone", [False, True])
async def test_forgotten_wait_while_streams_are_refused(
    gone: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """HF-11.6: after ten failed streams, the grant is released as an orphan."""
    monkeypatch.setattr("holdfast._events.pause", lambda failures, e: 0.0)
    monkeypatch.setattr("holdfast._strays.PAUSE", 0.0)
    w = World()
    begin_stream(w, 5)
    op = w.submit(wait=None)
    await answer(w, ("acquire", queued()))
    tries = asyncio.Semaphore(0)

    async def stream(begin: object, **_: object) -> AsyncIterator[session_pb.EventsResponse]:
        await tries.acquire()
        raise error(Reason.RATE_LIMITED)
        yield

    async def read_lock(name: str) -> lock_pb.Lock:
        stray = lock_pb.Holder(session_id=7, owner=op.request.owner, grant=types_pb.Grant(id=1))
        return lock_pb.Lock(holders=[] if releases(w) else [stray])

    monkeypatch.setattr(w.script, "stream", stream)
    monkeypatch.setattr(w.session.listener, "read_lock", read_lock)
    listening = asyncio.create_task(w.session.listener.run())
    if gone:
        w.session.batcher.abandon(op)
        await answer(w, STALE)
    for _ in range(10):
        assert (op.final, releases(w)) == (gone, [])
        tries.release()
        await (settle() if gone else answer(w, STALE))
    listening.cancel()
    await settle()
    assert isinstance(op.error, holdfast.StaleRequestError)
    assert releases(w) == [1]


async def test_losses_are_not_kept_for_a_long_wait() -> None:
    w = World()
    w.submit(wait=None)
    await answer(w, ("acquire", queued()))
    w.session.listener._take(lost_event(1), anew=False)
    assert w.session.early == {}
    op = w.submit("b")
    await settle()
    w.session.listener._take(lost_event(2), anew=False)
    await answer(w, ("acquire", granted(2)))
    assert op.hold is not None
    assert op.hold.lost is not None
    assert op.hold.lost.lost_reason is LostReason.REVOKED
    assert w.session.early == {}
