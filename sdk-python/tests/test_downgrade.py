"""Downgrades and rollbacks that race with other operations (HF-11.5)."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

import holdfast
from fakes import (
    SessionHarness,
    acquire_as_owner,
    acquire_hold,
    converted,
    deliver_outcome,
    granted,
    last_batch_kinds,
    queued,
    reenter,
    released_grants,
    results,
    run_ready_tasks,
    start_conversion,
    upgrade,
)
from holdfast import Claim, Mode
from holdfast._api.core import Core
from holdfast._api.handle import convert_all
from holdfast._api.options import Config, Options
from holdfast._errors import Reason, error
from holdfast._gen.holdfast.v1 import lock_pb
from holdfast._protoconv import mode_from_proto
from holdfast._runtime.engine import AsyncWait, Latch
from holdfast._session.requests import convert_op
from holdfast._session.state import HandleState


async def test_upgrade_waits_for_pending_rollback() -> None:
    """The claim is exclusive only until the rollback, so the upgrade must not be skipped."""
    env = SessionHarness()
    hold = await acquire_hold(env)
    hold.claims = (holdfast.Claim("a", holdfast.Mode.SHARED),)
    ticket = Latch()
    hold.enqueue_conversion(ticket)
    abandoned = convert_op(hold, "a", holdfast.Mode.EXCLUSIVE, Options(), ticket)
    abandoned.previous_mode, abandoned.abandoned = holdfast.Mode.SHARED, True
    env.session.batcher.submit(abandoned)
    env.transport.respond(lambda r: results(converted(holdfast.Mode.EXCLUSIVE, 11)))
    await run_ready_tasks()
    assert hold.claims[0].mode is holdfast.Mode.EXCLUSIVE
    core = Core(Config(("http://a",)))
    upgrading = asyncio.create_task(
        convert_all(core, AsyncWait(), next(iter(hold.handles)), holdfast.Mode.EXCLUSIVE, Options())
    )
    await run_ready_tasks()
    assert not upgrading.done()
    env.transport.respond(lambda r: results(converted(holdfast.Mode.SHARED, 12)))
    env.transport.respond(lambda r: results(converted(holdfast.Mode.EXCLUSIVE, 13)))
    await upgrading
    assert env.transport.responses == []
    assert hold.claims[0].mode is holdfast.Mode.EXCLUSIVE


@pytest.mark.parametrize("released", [False, True])
async def test_acquire_during_rollback_is_retried(released: bool) -> None:
    """The acquire must not rely on the upgraded mode, even if the hold has been released."""
    env = SessionHarness()
    hold = await acquire_hold(env)
    await reenter(env, hold.owner, depth=2)  # before the upgrade
    abandoned = upgrade(hold)
    await run_ready_tasks()
    abandoned.cancel()
    await run_ready_tasks()
    env.set_time(1)  # The upgrade is overdue.
    inner = HandleState()
    acquired = acquire_as_owner(hold, inner)
    await run_ready_tasks()
    assert last_batch_kinds(env) == ["cancel", "acquire"]
    env.transport.respond(lambda r: results(converted(holdfast.Mode.EXCLUSIVE, 11)))
    await run_ready_tasks()
    if released:
        for state in list(hold.handles):
            hold.drop(state)
        assert env.session.holds == {}
    env.transport.respond(
        lambda r: results(
            ("cancel", lock_pb.CancelResponse()), ("acquire", granted(1, index=12, depth=3))
        )
    )
    await run_ready_tasks()
    env.set_time(2)  # The rollback has waited long enough to be sent.
    env.session.batcher._flush()
    await run_ready_tasks()
    expected_releases = ["release"] * (3 if released else 1)
    assert last_batch_kinds(env) == ["convert", *expected_releases]
    env.transport.respond(
        lambda r: results(
            converted(holdfast.Mode.SHARED, 13),
            *[(field, lock_pb.ReleaseResponse()) for field in expected_releases],
        )
    )
    await run_ready_tasks()
    assert last_batch_kinds(env) == ["acquire"]
    env.transport.respond(lambda r: results(("acquire", granted(2, index=14))))
    await acquired
    assert inner.hold.id == 2


async def test_acquire_that_may_predate_downgrade_is_retried() -> None:
    """An acquire sent after the downgrade keeps its grant."""
    env = SessionHarness()
    hold = await acquire_hold(env)
    old = env.submit(owner=hold.owner)
    env.transport.respond(lambda r: results(("acquire", queued())))
    await run_ready_tasks()
    env.transport.respond(lambda r: results(converted(holdfast.Mode.SHARED, 12)))
    await start_conversion(hold, holdfast.Mode.SHARED)
    deliver_outcome(old, granted(1, index=11, depth=2))
    assert old.retry_when is not None
    assert old.retry_when.is_set()
    env.transport.respond(lambda r: results(("release", lock_pb.ReleaseResponse())))
    await run_ready_tasks()
    assert released_grants(env) == [1]
    assert await reenter(env, hold.owner, index=13, depth=2) is hold
    env.transport.respond(lambda r: results(converted(holdfast.Mode.EXCLUSIVE, 14)))
    await start_conversion(hold, holdfast.Mode.EXCLUSIVE)
    assert env.session.downgrades._by_grant == {}


@pytest.mark.parametrize(
    "weaken",
    [
        lambda handle: handle.downgrade(),
        lambda handle: handle.convert("a", holdfast.Mode.SHARED),
        lambda handle: handle.drop("b"),
    ],
    ids=["downgrade", "convert", "drop"],
)
async def test_shared_grant_is_not_weakened(
    weaken: Callable[[holdfast.AsyncHandle], Awaitable[None]],
) -> None:
    env = SessionHarness()
    hold = await acquire_hold(env)
    hold.claims = claims = (holdfast.Claim("a"), holdfast.Claim("b"))
    core, state = Core(Config(("http://a",))), HandleState()
    await acquire_as_owner(hold, state)
    assert state.hold is hold
    owner = holdfast.Owner()
    outer, inner = (
        holdfast.AsyncHandle(core, u, owner) for u in (next(iter(hold.handles - {state})), state)
    )
    tasks = [asyncio.ensure_future(weaken(handle)) for handle in (inner, outer)]
    await run_ready_tasks()
    assert all(task.done() for task in tasks)
    assert len(env.transport.batches) == 1  # the acquire
    await inner.release()
    assert outer.claims == claims
    env.transport.respond(lambda r: results(converted(holdfast.Mode.EXCLUSIVE, 11)))
    await outer.drop("b")
    assert last_batch_kinds(env) == ["convert"]
    assert outer.claims == claims[:1]


async def test_shared_grant_stays_in_six_mode() -> None:
    env = SessionHarness()
    hold = await acquire_hold(env)
    hold.claims = (holdfast.Claim("a", holdfast.Mode.INTENTION_EXCLUSIVE),)
    hold.add(HandleState())
    converting = start_conversion(hold, holdfast.Mode.SHARED)
    env.transport.respond(
        lambda r: results(converted(mode_from_proto(r.operations[0].operation.value.mode), 11))
    )
    await converting
    assert hold.claims[0].mode is holdfast.Mode.SHARED_INTENTION_EXCLUSIVE


async def test_reentered_upgrade_is_not_rolled_back(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("holdfast._session.batch.retry_delay", lambda failures, e: 0.0)
    env = SessionHarness()
    hold = await acquire_hold(env)
    abandoned = upgrade(hold)
    await run_ready_tasks()
    env.set_time(1)  # The upgrade is overdue.
    inner = HandleState()
    acquired = acquire_as_owner(hold, inner)
    await run_ready_tasks()
    abandoned.cancel()
    env.transport.respond(lambda r: error(Reason.OUTCOME_UNKNOWN, "?"))
    env.transport.respond(lambda r: results(("acquire", granted(1, index=12, depth=2))))
    await acquired
    await run_ready_tasks()
    assert last_batch_kinds(env) == ["convert", "cancel"]
    env.transport.respond(
        lambda r: results(
            converted(holdfast.Mode.EXCLUSIVE, 13), ("cancel", lock_pb.CancelResponse())
        )
    )
    await run_ready_tasks()
    assert last_batch_kinds(env) == ["convert", "cancel"]  # no rollback follows
    assert inner.hold is hold
    assert not hold.conversions


async def test_rejected_rollback_is_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    """A dropped rollback would keep the stronger mode and stall the request ID window."""
    monkeypatch.setattr("holdfast._session.batch.retry_delay", lambda failures, e: 0.0)
    env = SessionHarness()
    hold = await acquire_hold(env)
    abandoned = upgrade(hold)
    await run_ready_tasks()
    abandoned.cancel()
    await run_ready_tasks()

    def respond(request: lock_pb.ExecuteRequest) -> lock_pb.ExecuteResponse:
        return results(
            *[
                converted(holdfast.Mode.EXCLUSIVE, 11)
                if o.operation.field == "convert"
                else ("cancel", lock_pb.CancelResponse())
                for o in request.operations
            ]
        )

    env.transport.respond(respond)
    env.transport.respond(lambda r: error(Reason.UNAVAILABLE, "busy"))
    for _ in range(6):
        env.transport.respond(lambda r: error(Reason.PERMISSION_DENIED, "403"))
    for _ in range(12):
        await run_ready_tasks()
    env.transport.responses.clear()
    for _ in range(3):
        env.transport.respond(
            lambda r: results(
                *[
                    converted(holdfast.Mode.SHARED, 13)
                    if o.operation.field == "convert"
                    else ("cancel", lock_pb.CancelResponse())
                    for o in r.operations
                ]
            )
        )
    for _ in range(12):
        await run_ready_tasks()
    assert not env.session.batcher.unfinished
    assert hold.claims[0].mode == holdfast.Mode.SHARED


S, IX, SIX = Mode.SHARED, Mode.INTENTION_EXCLUSIVE, Mode.SHARED_INTENTION_EXCLUSIVE


@pytest.mark.parametrize(("old", "new"), [(S, IX), (IX, S)])
@pytest.mark.parametrize("cancel_at", [None, 0, 1], ids=["completed", "upgrading", "downgrading"])
async def test_conversion_between_s_and_ix_goes_through_six(
    old: Mode, new: Mode, cancel_at: int | None
) -> None:
    env, modes = SessionHarness(), []
    hold = await acquire_hold(env)
    hold.claims = (Claim("a", old),)

    def respond(operation) -> tuple[str, object]:
        if operation.field == "convert":
            modes.append(mode_from_proto(operation.value.mode))
            return converted(modes[-1], 10 + len(modes))
        if operation.field == "cancel":
            return "cancel", lock_pb.CancelResponse()
        return "release", lock_pb.ReleaseResponse()

    conversion = start_conversion(hold, new)
    for step in range(3):
        await run_ready_tasks()
        if step == cancel_at:
            conversion.cancel()
            await run_ready_tasks()
        env.transport.respond(lambda r: results(*(respond(o.operation) for o in r.operations)))
    await run_ready_tasks()
    (result,) = await asyncio.gather(conversion, return_exceptions=True)
    assert (result is None) == (cancel_at is None)
    assert modes == [SIX, old if cancel_at == 0 else new]
    assert (hold.check() is not None, released_grants(env)) == (
        (True, [1]) if cancel_at == 1 else (False, [])
    )
    assert not hold.conversions
