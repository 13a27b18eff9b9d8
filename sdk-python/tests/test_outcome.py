"""Late and out-of-order results, on a virtual clock."""

import pytest

import holdfast
from fakes import (
    CLUSTER,
    EventKind,
    SessionHarness,
    acquire_as_owner,
    acquire_hold,
    granted,
    last_batch_kinds,
    reenter,
    released_grants,
    results,
    run_ready_tasks,
)
from holdfast._api.options import Options
from holdfast._errors import LostReason
from holdfast._gen.holdfast.v1 import lock_pb, session_pb, types_pb
from holdfast._protoconv import claims_to_proto
from holdfast._runtime.engine import Latch
from holdfast._session.requests import convert_op, renew_op
from holdfast._session.state import HandleState


async def test_conversion_of_ended_grant_reports_loss() -> None:
    """HF-5.2: the CANCELLED result can arrive before the LOST event."""
    env = SessionHarness()
    hold = await acquire_hold(env)
    op = convert_op(hold, "a", holdfast.Mode.EXCLUSIVE, Options(), Latch())
    env.session.batcher.submit(op)
    out = lock_pb.ConvertResponse(
        outcome=types_pb.Outcome.CANCELLED, ended=types_pb.EndReason.REVOKED
    )
    env.transport.respond(lambda r: results(("convert", out)))
    await run_ready_tasks()
    assert hold.lost is not None
    assert hold.lost.lost_reason is LostReason.REVOKED
    env.session.listener._handle_event(
        session_pb.EventsResponse(
            kind=EventKind.LOST,
            grant=types_pb.Grant(id=hold.id),
            detail="why",
            ended=types_pb.EndReason.REVOKED,
            cluster=CLUSTER,
        ),
        restarted=False,
    )
    assert hold.lost.detail == "why"


async def test_grant_that_races_with_cancel_is_released() -> None:
    """HF-7.5."""
    env = SessionHarness()
    op = env.submit()
    await run_ready_tasks()
    env.set_time(1)  # The first batch is overdue.
    env.session.batcher.abandon(op)
    await run_ready_tasks()
    (cancel,) = env.transport.batches[1].operations
    assert cancel.operation is not None
    assert (cancel.operation.field, cancel.operation.value.request_id) == ("cancel", 1)
    env.set_time(2)  # The second batch is overdue.
    env.transport.respond(lambda r: results(("acquire", granted(4))))
    await run_ready_tasks()
    (release,) = env.transport.batches[2].operations
    assert release.operation is not None
    assert (release.operation.field, release.operation.value.grant_id) == ("release", 4)
    assert env.session.holds == {}


async def test_reentering_expired_grant_releases_old_depth() -> None:
    """The server still counts the acquires of a grant that has expired only locally."""
    env = SessionHarness()
    hold = await acquire_hold(env, lease_ms=2000)
    await reenter(env, hold.owner, lease_ms=2000, depth=2)
    assert hold.depth == 2
    env.set_time(1)
    assert hold.check() is not None
    new = await reenter(env, hold.owner, lease_ms=9000, depth=3)
    assert new is not hold
    assert new.check() is None
    assert released_grants(env) == [1, 1]
    new.drop(next(iter(new.handles)))
    env.transport.respond(lambda r: results(*[("release", lock_pb.ReleaseResponse())] * 2))
    await run_ready_tasks()
    assert released_grants(env) == [1, 1, 1]


@pytest.mark.parametrize("cause", ["abandoned", "downgraded"])
async def test_discarded_reentry_of_expired_grant_releases_full_depth(cause: str) -> None:
    env = SessionHarness()
    hold = await acquire_hold(env, lease_ms=2000)
    op = env.submit(owner=hold.owner)
    if cause == "downgraded":
        env.session.downgrades.start(
            convert_op(hold, "a", holdfast.Mode.SHARED, Options(), Latch())
        )
    await run_ready_tasks()
    env.set_time(1)
    assert hold.check() is not None
    if cause == "abandoned":
        env.session.batcher.abandon(op)
        await run_ready_tasks()
        env.set_time(1.5)  # The cancel is overdue.
    env.transport.respond(lambda r: results(("acquire", granted(1, lease_ms=9000, depth=2))))
    await run_ready_tasks()
    assert released_grants(env) == [1, 1]
    assert env.session.holds == {}


async def test_reentry_of_expiring_grant_is_retried() -> None:
    """The new handle must not inherit the old deadline, even if a new anchor makes it valid again."""
    env = SessionHarness()
    hold = await acquire_hold(env, lease_ms=6000)
    env.submit("b", hold.owner)  # keeps the owner key in use
    env.transport.respond(lambda r: results(("acquire", granted(2))))
    await run_ready_tasks()
    env.set_time(4.91)
    assert hold.check() is not None
    inner = HandleState()
    acquired = acquire_as_owner(hold, inner)
    abandoned = env.submit(owner=hold.owner)
    await run_ready_tasks()
    env.session.batcher.abandon(abandoned)
    reentered = [
        ("acquire", granted(1, lease_ms=6000, time_ms=5910, depth=depth)) for depth in (2, 3)
    ]
    env.transport.respond(lambda r: results(*reentered))
    await run_ready_tasks()
    assert env.session.valid_until(6000) > env.now
    assert last_batch_kinds(env) == ["cancel", "release", "release", "release"]
    assert released_grants(env) == [1, 1, 1]
    env.transport.respond(
        lambda r: results(
            ("cancel", lock_pb.CancelResponse()),
            *[("release", lock_pb.ReleaseResponse(depth=depth)) for depth in (2, 1, 0)],
        )
    )
    await run_ready_tasks()
    assert env.session.pending_releases == {}
    assert last_batch_kinds(env) == ["acquire"]
    env.transport.respond(lambda r: results(("acquire", granted(3))))
    await acquired
    assert inner.hold.id == 3
    assert inner.hold.check() is None


async def test_late_renewal_of_expired_grant_releases_it() -> None:
    env = SessionHarness()
    hold = await acquire_hold(env, lease_ms=2000)
    env.session.batcher.submit(renew_op(hold))
    env.set_time(1)
    assert hold.check() is not None
    env.transport.respond(
        lambda r: results(("renew", lock_pb.RenewResponse(grant=granted(1, lease_ms=9000).grant)))
    )
    await run_ready_tasks()
    assert released_grants(env) == [1]
    assert len(env.session.deadline_heap) == 0


async def test_out_of_order_response_does_not_restore_old_claims() -> None:
    env = SessionHarness()
    hold = await acquire_hold(env)

    def update(mode: holdfast.Mode, index: int, offset: int) -> holdfast.Mode:
        claims = claims_to_proto((holdfast.Claim("a", mode),))
        hold.update(types_pb.Grant(id=1, claims=claims), types_pb.Stamp(index=index, offset=offset))
        return hold.claims[0].mode

    assert update(holdfast.Mode.SHARED, 20, 1) is holdfast.Mode.SHARED
    assert update(holdfast.Mode.EXCLUSIVE, 20, 0) is holdfast.Mode.SHARED
    assert update(holdfast.Mode.EXCLUSIVE, 19, 9) is holdfast.Mode.SHARED
    assert update(holdfast.Mode.EXCLUSIVE, 21, 0) is holdfast.Mode.EXCLUSIVE
