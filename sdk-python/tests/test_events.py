"""The event stream and recovery from missed events, on a virtual clock."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from fakes import (
    CLUSTER,
    STALE,
    EventKind,
    SessionHarness,
    acquire_hold,
    deliver_outcome,
    granted,
    last_batch_kinds,
    lost_event,
    queued,
    released_grants,
    respond_with,
    restart_stream,
    results,
    run_ready_tasks,
)
from holdfast._errors import LostReason, Reason, error, has_reason
from holdfast._gen.holdfast.v1 import errors_pb, lock_pb, session_pb, types_pb


async def test_outcome_event_before_response() -> None:
    env = SessionHarness()
    op = env.submit()
    await run_ready_tasks()
    deliver_outcome(op, granted(6))
    assert op.hold is not None
    env.transport.respond(lambda r: results(("acquire", queued())))
    await run_ready_tasks()
    assert (len(op.hold.handles), op.hold.depth) == (1, 1)


async def test_lost_event_before_grant_response() -> None:
    env = SessionHarness()
    op = env.submit()
    await run_ready_tasks()
    env.session.listener._handle_event(
        session_pb.EventsResponse(
            kind=EventKind.LOST,
            grant=types_pb.Grant(id=8),
            ended=types_pb.EndReason.REVOKED,
            cluster=CLUSTER,
        ),
        restarted=False,
    )
    env.transport.respond(lambda r: results(("acquire", granted(8))))
    await run_ready_tasks()
    assert op.hold is not None
    assert op.hold.lost is not None
    assert op.hold.lost.lost_reason is LostReason.REVOKED


async def test_stream_restart_resends_waits_and_verifies_grants() -> None:
    """HF-11.6: grants are verified by a renewal, unless that would extend a lease."""
    env = SessionHarness()
    hold = await acquire_hold(env, 1, index=10)
    leased = await acquire_hold(env, 2, index=10, lease_ms=20000)
    op = env.submit("b")
    env.transport.respond(lambda r: results(("acquire", queued(index=20))))
    await run_ready_tasks()
    before = len(env.transport.batches)
    env.session.listener._handle_event(
        session_pb.EventsResponse(
            kind=EventKind.STATE,
            stamp=types_pb.Stamp(index=30),
            deadlines=types_pb.Deadlines(session_ms=31000),
            cluster=CLUSTER,
        ),
        restarted=True,
    )
    await run_ready_tasks()
    sent = [o.operation for b in env.transport.batches[before:] for o in b.operations]
    kinds = sorted((o.field, o.value.request_id) for o in sent if o is not None)
    assert kinds == [("acquire", op.id), ("renew", op.id + 1)]
    assert leased.unverified_until == 30

    def respond(r: lock_pb.ExecuteRequest) -> lock_pb.ExecuteResponse:
        result = []
        for o in r.operations:
            assert o.operation is not None
            if o.operation.field == "acquire":
                result.append(("acquire", granted(9, index=25)))
            else:
                # No end reason is given. The grant has not expired, so it must have been revoked.
                result.append(("error", errors_pb.Error(reason=errors_pb.ErrorReason.NOT_HOLDER)))
        return results(*result)

    env.transport.respond(respond)
    env.transport.respond(respond)
    await run_ready_tasks()
    assert op.hold is not None
    assert hold.lost is not None
    assert hold.lost.lost_reason is LostReason.REVOKED
    env.session.end(error(Reason.CLOSED), LostReason.CLOSED, "")
    await run_ready_tasks()


@pytest.mark.parametrize(
    "failure", [None, error(Reason.UNAVAILABLE, "timed out waiting for a response")]
)
async def test_waits_are_polled_without_a_stream(
    failure: Exception | None,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A proxy may block streams but allow unary calls."""
    monkeypatch.setattr("holdfast._session.events.retry_delay", lambda failures, e: 0.0)
    env = SessionHarness()
    op = env.submit(wait=None)
    env.transport.respond(lambda r: results(("acquire", queued())))
    await run_ready_tasks()

    async def stream(begin: object, **_: object) -> AsyncIterator[session_pb.EventsResponse]:
        if failure is not None:
            raise failure
        for nothing in ():
            yield nothing

    env.transport.stream = stream
    listening = asyncio.create_task(env.session.listener.run())
    env.transport.respond(lambda r: results(("acquire", queued())))
    env.transport.respond(lambda r: results(("acquire", granted(1))))
    await run_ready_tasks()
    listening.cancel()
    assert op.hold is not None
    # the same request
    assert len({b.operations[0].to_binary() for b in env.transport.batches}) == 1


@pytest.mark.parametrize("restarted", [False, True])
async def test_stale_wait_continues_unless_stream_restarted(restarted: bool) -> None:
    env = SessionHarness()
    restart_stream(env, 5)
    op = env.submit()
    env.transport.respond(lambda r: results(("acquire", queued(index=10))))
    await run_ready_tasks()
    if restarted:
        restart_stream(env, 20)
    else:
        env.session.listener._resend_waits()
    env.transport.respond(lambda r: results(STALE))
    await run_ready_tasks()
    assert len(env.transport.batches) == 2
    assert has_reason(op.error, Reason.STALE_REQUEST) is op.final is restarted
    deliver_outcome(op, granted(1, index=21))
    await run_ready_tasks()
    assert released_grants(env) == [1] * restarted
    assert (op.hold is None) is restarted


@pytest.mark.parametrize("lease_ms", [0, 20000])
async def test_late_grant_that_predates_stream_is_verified(lease_ms: int) -> None:
    """HF-11.6: the grant's LOST event may have been missed."""
    env = SessionHarness()
    op = env.submit()
    await run_ready_tasks()
    checked: list[str] = []

    async def get_lock(request: lock_pb.GetLockRequest) -> lock_pb.GetLockResponse:
        checked.append(request.name)
        return lock_pb.GetLockResponse()

    env.transport.get_lock = get_lock
    env.session.listener._handle_event(
        session_pb.EventsResponse(
            kind=EventKind.STATE, stamp=types_pb.Stamp(index=30), cluster=CLUSTER
        ),
        restarted=True,
    )
    env.transport.respond(lambda r: results(("acquire", granted(1, index=10, lease_ms=lease_ms))))
    await run_ready_tasks()
    assert op.hold is not None
    assert checked == ["a"] * (lease_ms > 0)
    assert last_batch_kinds(env) == ["renew"]
    env.transport.respond(
        lambda r: results(("error", errors_pb.Error(reason=errors_pb.ErrorReason.NOT_HOLDER)))
    )
    await run_ready_tasks()
    assert op.hold.lost is not None
    assert await acquire_hold(env, 2, index=31) is not None
    assert last_batch_kinds(env) == ["acquire"]  # A newer grant is not verified.


async def test_lost_event_clears_pending_release() -> None:
    env = SessionHarness()
    hold = await acquire_hold(env, lease_ms=2000)
    env.set_time(1)
    assert hold.check() is not None
    env.session.listener._handle_event(lost_event(1), restarted=False)
    assert env.session.pending_releases == {}


async def test_reentry_response_does_not_revive_lost_grant() -> None:
    env = SessionHarness()
    hold = await acquire_hold(env, lease_ms=20000)
    op = env.submit(owner=hold.owner)
    await run_ready_tasks()
    env.session.listener._handle_event(lost_event(1), restarted=False)
    assert hold.lost is not None
    env.transport.respond(lambda r: results(("acquire", granted(1, depth=2))))
    await run_ready_tasks()
    assert op.hold is not None
    assert op.hold.check() is not None


async def test_early_events_are_kept_only_while_batch_is_in_flight() -> None:
    env = SessionHarness()
    env.submit(wait=None)
    await respond_with(env, ("acquire", queued()))
    env.session.listener._handle_event(lost_event(1), restarted=False)
    assert env.session.early_events == {}
    op = env.submit("b")
    await run_ready_tasks()
    env.session.listener._handle_event(lost_event(2), restarted=False)
    await respond_with(env, ("acquire", granted(2)))
    assert op.hold is not None
    assert op.hold.lost is not None
    assert op.hold.lost.lost_reason is LostReason.REVOKED
    assert env.session.early_events == {}
