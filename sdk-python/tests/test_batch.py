"""Batching, request IDs and retries, on a virtual clock."""

import asyncio

import pytest
from protobuf.wkt.google.protobuf.duration_pb import Duration

import holdfast
from conftest import fails_with
from fakes import (
    SessionHarness,
    acquire_as_owner,
    acquire_hold,
    converted,
    granted,
    last_batch_kinds,
    queued,
    results,
    run_ready_tasks,
    upgrade,
)
from holdfast._errors import Reason, error, has_reason
from holdfast._gen.holdfast.v1 import errors_pb, lock_pb, types_pb
from holdfast._session.batch import REQUEST_ID_WINDOW
from holdfast._session.state import HandleState


async def test_retry_keeps_request_id(monkeypatch: pytest.MonkeyPatch) -> None:
    """HF-11.7, HF-7.1."""
    monkeypatch.setattr("holdfast._session.batch.retry_delay", lambda failures, e: 0.0)
    env = SessionHarness()
    op = env.submit()
    env.transport.respond(lambda r: error(Reason.OUTCOME_UNKNOWN, "?"))
    env.transport.respond(
        lambda r: results(("error", errors_pb.Error(reason=errors_pb.ErrorReason.NO_QUORUM)))
    )
    env.transport.respond(lambda r: results(("acquire", granted(3))))
    for _ in range(5):
        await run_ready_tasks()
    assert op.hold is not None
    sent = [b.operations[0] for b in env.transport.batches]
    assert len(sent) == 3
    assert sent[0] == sent[1] == sent[2]
    assert sent[0].operation is not None
    assert sent[0].operation.value.request_id == 1


async def test_operations_accumulate_while_batch_is_in_flight() -> None:
    """HF-11.6."""
    env = SessionHarness()
    first = env.submit("a")
    await run_ready_tasks()
    later = [env.submit(f"c{i}") for i in range(5)]
    await run_ready_tasks()
    assert [len(b.operations) for b in env.transport.batches] == [1]
    env.transport.respond(lambda r: results(("acquire", granted(1))))
    await run_ready_tasks()
    assert first.hold is not None
    assert [len(b.operations) for b in env.transport.batches] == [1, 5]
    assert [b.acked for b in env.transport.batches] == [0, 1]
    assert [op.id for op in later] == [2, 3, 4, 5, 6]


async def test_second_batch_needs_32_operations_or_overdue_first() -> None:
    """HF-11.6: at most two batches are in flight."""
    env = SessionHarness()
    env.submit("a")
    await run_ready_tasks()
    for i in range(32):
        env.submit(f"b{i}")
    await run_ready_tasks()
    assert [len(b.operations) for b in env.transport.batches] == [1, 32]
    for i in range(50):
        env.submit(f"c{i}")
    env.set_time(1)
    await run_ready_tasks()
    assert len(env.transport.batches) == 2
    env = SessionHarness(trip_ms=10)
    env.submit("a")
    await run_ready_tasks()
    env.submit("b")
    env.set_time(0.019)
    env.session.batcher._flush()
    await run_ready_tasks()
    assert len(env.transport.batches) == 1
    env.set_time(0.021)
    env.session.batcher._flush()
    await run_ready_tasks()
    assert len(env.transport.batches) == 2


async def test_request_id_window_limits_batch() -> None:
    """HF-7.2: IDs stay within 512 of the oldest request without a response. QUEUED counts as one."""
    env = SessionHarness()
    for i in range(REQUEST_ID_WINDOW + 10):
        env.submit(f"n{i}")
    await run_ready_tasks()
    assert [len(b.operations) for b in env.transport.batches] == [REQUEST_ID_WINDOW]
    env.transport.respond(lambda r: results(*[("acquire", queued()) for _ in r.operations]))
    await run_ready_tasks()
    assert [len(b.operations) for b in env.transport.batches] == [REQUEST_ID_WINDOW, 10]


async def test_acquire_without_result_fails_and_is_cancelled() -> None:
    env = SessionHarness()
    op = env.submit()
    env.transport.respond(lambda r: results())
    await run_ready_tasks()
    assert has_reason(op.error, Reason.INTERNAL)
    assert last_batch_kinds(env) == ["cancel"]


async def test_only_malformed_operation_is_rejected() -> None:
    """HF-11.6: the operations of a rejected batch are resent individually."""
    env = SessionHarness()
    ops = [env.submit(name) for name in ("a", "b//c")]
    batch_error = error(
        Reason.INVALID_NAME,
        "operations[1].acquire.claims[0].name: empty segment",
        field="operations[1].acquire.claims[0].name",
    )
    single_error = error(
        Reason.INVALID_NAME,
        "operations[0].acquire.claims[0].name: empty segment",
        field="operations[0].acquire.claims[0].name",
    )
    env.transport.respond(lambda r: batch_error)
    await run_ready_tasks()
    env.transport.respond(lambda r: results(("acquire", granted(1))))
    env.transport.respond(lambda r: single_error)
    await run_ready_tasks()
    assert ops[0].hold is not None
    assert has_reason(ops[1].error, Reason.INVALID_NAME)
    assert ops[1].error.field == "claims[0].name"
    assert ops[1].error.message == "claims[0].name: empty segment"


async def test_abandoned_unsent_operation_is_dropped() -> None:
    env = SessionHarness()
    op = env.submit()
    env.session.batcher.abandon(op)
    await run_ready_tasks()
    assert env.transport.batches == []
    assert has_reason(op.error, Reason.CANCELLED)


async def test_retry_after_is_respected(monkeypatch: pytest.MonkeyPatch) -> None:
    delays: list[float] = []
    env = SessionHarness()
    loop = asyncio.get_running_loop()
    monkeypatch.setattr(loop, "call_later", lambda delay, f: delays.append(delay))
    env.submit()
    env.transport.respond(
        lambda r: results(
            (
                "error",
                errors_pb.Error(
                    reason=errors_pb.ErrorReason.RATE_LIMITED, retry_after=Duration(seconds=3)
                ),
            )
        )
    )
    await run_ready_tasks()
    (delay,) = delays
    assert 3 <= delay <= 3.75


@pytest.mark.parametrize("kind", ["release", "cancel"])
async def test_rejected_release_and_cancel_are_retried(
    kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Dropping either operation would leak a lock until the client closes."""
    monkeypatch.setattr("holdfast._session.batch.retry_delay", lambda failures, e: 0.0)
    env = SessionHarness()
    if kind == "release":
        hold = await acquire_hold(env)
        op = hold.drop(next(iter(hold.handles)))
        assert op is not None
    else:
        op = env.submit()
        env.transport.respond(lambda r: results(("acquire", queued())))
        await run_ready_tasks()
        env.session.batcher.abandon(op)
    before = len(env.transport.batches)
    for _ in range(3):
        env.transport.respond(lambda r: error(Reason.PERMISSION_DENIED, "403"))
    for _ in range(5):
        await run_ready_tasks()
    assert not op.final
    if kind == "release":
        env.transport.respond(lambda r: results(("release", lock_pb.ReleaseResponse())))
    else:
        env.transport.respond(
            lambda r: results(
                (
                    "cancel",
                    lock_pb.CancelResponse(
                        outcome=types_pb.Outcome.GRANTED, grant=types_pb.Grant(id=4)
                    ),
                )
            )
        )
    for _ in range(5):
        await run_ready_tasks()
    assert op.final
    sent = [
        o.operation.field
        for b in env.transport.batches[before:]
        for o in b.operations
        if o.operation
    ]
    assert sent == [kind] * 4 + ["release"] * (kind == "cancel")


async def test_rejected_release_does_not_delay_other_operations() -> None:
    env = SessionHarness()
    hold = await acquire_hold(env)
    hold.drop(next(iter(hold.handles)))
    env.transport.respond(lambda r: error(Reason.PERMISSION_DENIED, "403"))
    await run_ready_tasks()
    op = env.submit("b")
    for _ in range(3):  # The release may be retried in between.
        env.transport.respond(lambda r: error(Reason.PERMISSION_DENIED, "403"))
    await run_ready_tasks()
    assert has_reason(op.error, Reason.PERMISSION_DENIED)


@pytest.mark.parametrize("kind", ["acquire", "convert"])
async def test_rejection_after_lost_response_sends_cancel(
    kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first attempt may have taken effect."""
    monkeypatch.setattr("holdfast._session.batch.retry_delay", lambda failures, e: 0.0)
    env = SessionHarness()
    hold = await acquire_hold(env)
    hold.claims = (holdfast.Claim("a", holdfast.Mode.SHARED),)
    env.transport.respond(lambda r: error(Reason.UNAVAILABLE, "response lost"))
    env.transport.respond(lambda r: error(Reason.PERMISSION_DENIED, "403"))
    with fails_with(Reason.PERMISSION_DENIED):
        await (upgrade(hold) if kind == "convert" else acquire_as_owner(hold, HandleState()))
    await run_ready_tasks()
    assert last_batch_kinds(env) == ["cancel"]
    assert len(hold.conversions) == (kind == "convert")  # the next conversion waits for the outcome
    env.transport.respond(
        lambda r: results(
            (
                "cancel",
                lock_pb.CancelResponse(
                    outcome=types_pb.Outcome.GRANTED,
                    grant=types_pb.Grant(id=1 if kind == "convert" else 4),
                ),
            )
        )
    )
    await run_ready_tasks()
    assert last_batch_kinds(env) == ["convert" if kind == "convert" else "release"]
    if kind == "convert":
        env.transport.respond(lambda r: results(converted(holdfast.Mode.SHARED, 12)))
    await run_ready_tasks()
    assert not hold.conversions
