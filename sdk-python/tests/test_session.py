"""Session deadlines, the at-risk signal and loss, on a virtual clock."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable

import pytest
from protobuf.wkt.google.protobuf.duration_pb import Duration

import holdfast
from fakes import (
    CLUSTER,
    MS,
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
from holdfast._batch import WINDOW, Op
from holdfast._convert import claims_out, mode_in
from holdfast._core import Core
from holdfast._engine import Awaiting, Latch
from holdfast._errors import LostReason, Reason, error
from holdfast._gen.holdfast.v1 import errors_pb, lock_pb, session_pb, types_pb
from holdfast._handle import convert_all
from holdfast._hold import Hold, Owner, Use, convert_op, renew_op
from holdfast._options import Config, Options
from holdfast._transport import Timing

Kind = session_pb.SessionEventKind


async def test_usable_until_99_percent_less_the_margin() -> None:
    """HF-2.9, HF-11.2: a 30 s TTL is valid locally for 30 s * 0.99 - 50 ms."""
    w = World()
    h = await hold(w)
    w.at(29.649)
    assert h.check() is None
    w.at(29.651)
    lost = h.check()
    assert lost is not None
    assert lost.lost_reason is LostReason.EXPIRED
    assert [use.loss.is_set() for use in h.uses] == [True]
    assert w.session.ended is not None
    await settle()
    assert w.script.closed == [True]  # The session was abandoned on the server.


async def test_margin_is_two_round_trips() -> None:
    w = World(trip_ms=100)
    assert w.session.usable(w.session.expires) - w.start == int(29.7e9) - 200 * MS
    w = World(margin=1.0)
    assert w.session.usable(w.session.expires) - w.start == int(29.7e9) - 1050 * MS


async def test_anchor_is_the_instant_before_sending() -> None:
    w = World()
    s = w.session
    s.anchor(Timing(w.start + 5 * 10**9, 0), types_pb.Stamp(index=9, time_ms=6000),
             types_pb.Deadlines(session_ms=36000))
    late = s.usable(s.expires)
    assert late - w.start == 5 * 10**9 + int(29.7e9) - 50 * MS
    # An anchor that yields an earlier deadline is ignored.
    s.anchor(Timing(w.start + 5 * 10**9, 0), types_pb.Stamp(index=10, time_ms=9000),
             types_pb.Deadlines(session_ms=36000))
    assert s.usable(s.expires) == late
    s.anchor(Timing(w.start, 0), None, types_pb.Deadlines(session_ms=99000))  # no stamp
    assert s.usable(s.expires) == late


async def test_at_risk_and_calm_again() -> None:
    """HF-11.3."""
    w = World()
    s = w.session
    w.at(14.9)
    s.inspect_once()
    assert not s.at_risk.is_set()
    w.at(15.1)
    s.inspect_once()
    risk = s.at_risk
    assert risk.is_set()
    s.anchor(Timing(w.now, 0), types_pb.Stamp(index=9, time_ms=16000),
             types_pb.Deadlines(session_ms=46000))
    assert not s.at_risk.is_set()
    assert risk.is_set()
    w.at(60)
    s.inspect_once()
    assert isinstance(s.ended, holdfast.SessionExpiredError)


async def test_looks_at_least_every_second_and_at_every_deadline() -> None:
    w = World()
    assert w.session.inspect_once() == 10**9
    await hold(w, lease_ms=1500)
    look = w.session.inspect_once()
    assert look is not None
    assert abs(look - (495 - 50) * MS) <= MS
    w.at(0.5)
    w.session.inspect_once()
    await settle()
    assert [h.lost.lost_reason for h in w.lost if h.lost] == [LostReason.EXPIRED]
    assert w.session.ended is None  # Losing a grant does not end the session.


async def test_renewal_is_due_at_a_third_with_jitter() -> None:
    """HF-11.1: TTL/3 with 10% jitter, and at most TTL/10 after a failure."""
    w = World()
    s = w.session
    drawn = [s.until_renewal(0) for _ in range(500)]
    assert 9.0 <= min(drawn) < 9.2
    assert 10.8 < max(drawn) <= 11.0
    w.at(4)
    await hold(w)  # Any command renews the session.
    assert 9.0 <= s.until_renewal(0) <= 11.0
    assert max(s.until_renewal(9) for _ in range(500)) <= 3.0 * 1.0


@pytest.mark.parametrize(
    ("ended", "reason"),
    [
        (types_pb.EndReason.REVOKED, LostReason.REVOKED),
        (types_pb.EndReason.RESTORED, LostReason.FORKED),
        (types_pb.EndReason.SESSION_EXPIRED, LostReason.EXPIRED),
    ],
)
async def test_session_that_the_service_ended(
    ended: types_pb.EndReason, reason: LostReason
) -> None:
    w = World()
    h = await hold(w)
    waiting = w.submit("b")
    w.script.answer(lambda r: results(("acquire", queued())))
    await settle()
    w.session.listener._take(
        session_pb.EventsResponse(kind=Kind.ENDED, ended=ended, detail="why", cluster=CLUSTER),
        anew=False,
    )
    assert h.lost is not None
    assert (h.lost.lost_reason, h.lost.detail) == (reason, "why")
    assert isinstance(waiting.error, holdfast.SessionExpiredError)
    await settle()
    assert w.script.closed == []  # The server needs no CloseSession call.


async def test_unknown_session_and_new_epoch_are_forks() -> None:
    w = World()
    h = await hold(w)
    w.session.refused(error(Reason.SESSION_NOT_FOUND, "session 7 is not known"))
    assert h.lost is not None
    assert h.lost.lost_reason is LostReason.FORKED
    w = World()
    w.session.same_history(types_pb.ClusterRef(cluster_id="c", epoch=1))
    assert w.session.ended is None
    w.session.same_history(types_pb.ClusterRef(cluster_id="c", epoch=2))
    assert w.session.ended is not None


async def test_conversion_that_ends_with_its_grant_is_a_loss() -> None:
    """HF-5.2: the CANCELLED result can arrive before the LOST event."""
    w = World()
    h = await hold(w)
    op = convert_op(h, "a", holdfast.Mode.EXCLUSIVE, Options(), Latch())
    w.session.batcher.submit(op)
    out = lock_pb.ConvertResponse(outcome=types_pb.Outcome.CANCELLED,
                                  ended=types_pb.EndReason.REVOKED)
    w.script.answer(lambda r: results(("convert", out)))
    await settle()
    assert h.lost is not None
    assert h.lost.lost_reason is LostReason.REVOKED
    w.session.listener._take(
        session_pb.EventsResponse(kind=Kind.LOST, grant=types_pb.Grant(id=h.id), detail="why",
                                  ended=types_pb.EndReason.REVOKED, cluster=CLUSTER),
        anew=False,
    )
    assert h.lost.detail == "why"


async def test_retry_has_the_same_id(monkeypatch: pytest.MonkeyPatch) -> None:
    """HF-11.7, HF-7.1."""
    monkeypatch.setattr("holdfast._batch.pause", lambda failures, e: 0.0)
    w = World()
    op = w.submit()
    w.script.answer(lambda r: error(Reason.OUTCOME_UNKNOWN, "?"))
    w.script.answer(lambda r: results(("error", errors_pb.Error(
        reason=errors_pb.ErrorReason.NO_QUORUM))))
    w.script.answer(lambda r: results(("acquire", granted(3))))
    for _ in range(5):
        await settle()
    assert op.hold is not None
    sent = [b.operations[0] for b in w.script.batches]
    assert len(sent) == 3
    assert sent[0] == sent[1] == sent[2]
    assert sent[0].operation is not None
    assert sent[0].operation.value.request_id == 1


async def test_company_gathers_while_a_batch_is_away() -> None:
    """HF-11.6."""
    w = World()
    first = w.submit("a")
    await settle()
    later = [w.submit(f"c{i}") for i in range(5)]
    await settle()
    assert [len(b.operations) for b in w.script.batches] == [1]
    w.script.answer(lambda r: results(("acquire", granted(1))))
    await settle()
    assert first.hold is not None
    assert [len(b.operations) for b in w.script.batches] == [1, 5]
    assert [b.acked for b in w.script.batches] == [0, 1]
    assert [op.id for op in later] == [2, 3, 4, 5, 6]


async def test_a_second_batch_goes_for_32_or_beside_one_that_is_late() -> None:
    """HF-11.6: at most two batches are in flight."""
    w = World()
    w.submit("a")
    await settle()
    for i in range(32):
        w.submit(f"b{i}")
    await settle()
    assert [len(b.operations) for b in w.script.batches] == [1, 32]
    for i in range(50):
        w.submit(f"c{i}")
    w.at(1)
    await settle()
    assert len(w.script.batches) == 2
    w = World(trip_ms=10)
    w.submit("a")
    await settle()
    w.submit("b")
    w.at(0.019)
    w.session.batcher._pump()
    await settle()
    assert len(w.script.batches) == 1
    w.at(0.021)
    w.session.batcher._pump()
    await settle()
    assert len(w.script.batches) == 2


async def test_window_of_ids() -> None:
    """HF-7.2: IDs stay within 512 of the oldest request without a response. QUEUED counts as one."""
    w = World()
    for i in range(WINDOW + 10):
        w.submit(f"n{i}")
    await settle()
    assert [len(b.operations) for b in w.script.batches] == [WINDOW]
    w.script.answer(lambda r: results(*[("acquire", queued()) for _ in r.operations]))
    await settle()
    assert [len(b.operations) for b in w.script.batches] == [WINDOW, 10]


async def test_malformed_operation_alone_is_refused() -> None:
    """HF-11.6: the operations of a rejected batch are resent individually."""
    w = World()
    ops = [w.submit(n) for n in ("a", "b//c")]
    refusal = error(Reason.INVALID_NAME, "operations[1].acquire.claims[0].name: empty segment",
                    field="operations[1].acquire.claims[0].name")
    alone = error(Reason.INVALID_NAME, "operations[0].acquire.claims[0].name: empty segment",
                  field="operations[0].acquire.claims[0].name")
    w.script.answer(lambda r: refusal)
    await settle()
    w.script.answer(lambda r: results(("acquire", granted(1))))
    w.script.answer(lambda r: alone)
    await settle()
    assert ops[0].hold is not None
    assert isinstance(ops[1].error, holdfast.InvalidNameError)
    assert ops[1].error.field == "claims[0].name"
    assert ops[1].error.message == "claims[0].name: empty segment"


async def test_abandoned_before_it_was_sent() -> None:
    w = World()
    op = w.submit()
    w.session.batcher.abandon(op)
    await settle()
    assert w.script.batches == []
    assert isinstance(op.error, holdfast.WaitCancelledError)


async def test_grant_that_came_first_is_given_back() -> None:
    """HF-7.5."""
    w = World()
    op = w.submit()
    await settle()
    w.at(1)  # The first batch is overdue.
    w.session.batcher.abandon(op)
    await settle()
    (cancel,) = w.script.batches[1].operations
    assert cancel.operation is not None
    assert (cancel.operation.field, cancel.operation.value.request_id) == ("cancel", 1)
    w.at(2)  # The second batch is overdue.
    w.script.answer(lambda r: results(("acquire", granted(4))))
    await settle()
    (release,) = w.script.batches[2].operations
    assert release.operation is not None
    assert (release.operation.field, release.operation.value.grant_id) == ("release", 4)
    assert w.session.holds == {}


def tell(op: Op, out: lock_pb.AcquireResponse) -> None:
    """Deliver the outcome of an acquire as an event."""
    assert op.owner is not None
    op.owner.s.listener._take(
        session_pb.EventsResponse(kind=Kind.OUTCOME, request_id=op.id, outcome=out.outcome,
                                  grant=out.grant, stamp=out.stamp, cluster=CLUSTER),
        anew=False,
    )


async def test_event_is_faster_than_its_answer() -> None:
    w = World()
    op = w.submit()
    await settle()
    tell(op, granted(6))
    assert op.hold is not None
    w.script.answer(lambda r: results(("acquire", queued())))
    await settle()
    assert (len(op.hold.uses), op.hold.depth) == (1, 1)


async def test_loss_is_told_before_its_grant() -> None:
    w = World()
    op = w.submit()
    await settle()
    w.session.listener._take(
        session_pb.EventsResponse(kind=Kind.LOST, grant=types_pb.Grant(id=8),
                                  ended=types_pb.EndReason.REVOKED, cluster=CLUSTER),
        anew=False,
    )
    w.script.answer(lambda r: results(("acquire", granted(8))))
    await settle()
    assert op.hold is not None
    assert op.hold.lost is not None
    assert op.hold.lost.lost_reason is LostReason.REVOKED


async def test_stream_that_begins_anew_is_repaired() -> None:
    """HF-11.6: grants are verified by a renewal, unless that would extend a lease."""
    w = World()
    h = await hold(w, 1, index=10)
    timed = await hold(w, 2, index=10, lease_ms=20000)
    op = w.submit("b")
    w.script.answer(lambda r: results(("acquire", queued(index=20))))
    await settle()
    before = len(w.script.batches)
    w.session.listener._take(
        session_pb.EventsResponse(kind=Kind.STATE, stamp=types_pb.Stamp(index=30),
                                  deadlines=types_pb.Deadlines(session_ms=31000), cluster=CLUSTER),
        anew=True,
    )
    await settle()
    sent = [o.operation for b in w.script.batches[before:] for o in b.operations]
    fields = sorted((o.field, o.value.request_id) for o in sent if o is not None)
    assert fields == [("acquire", op.id), ("renew", op.id + 1)]
    assert timed.untold == 30

    def answer(r: lock_pb.ExecuteRequest) -> lock_pb.ExecuteResponse:
        made = []
        for o in r.operations:
            assert o.operation is not None
            if o.operation.field == "acquire":
                made.append(("acquire", granted(9, index=25)))
            else:
                # No end reason is given. The grant has not expired, so it must have been revoked.
                made.append(("error", errors_pb.Error(reason=errors_pb.ErrorReason.NOT_HOLDER)))
        return results(*made)

    w.script.answer(answer)
    w.script.answer(answer)
    await settle()
    assert op.hold is not None
    assert h.lost is not None
    assert h.lost.lost_reason is LostReason.REVOKED
    w.session.end(error(Reason.CLOSED), LostReason.CLOSED, "")
    await settle()


@pytest.mark.parametrize("failure", [None, error(Reason.UNAVAILABLE, "no answer in time")])
async def test_wait_while_no_stream_begins(
    failure: Exception | None, monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A proxy may block streams but allow unary calls."""
    monkeypatch.setattr("holdfast._events.pause", lambda failures, e: 0.0)
    w = World()
    op = w.submit(wait=None)
    w.script.answer(lambda r: results(("acquire", queued())))
    await settle()

    async def stream(begin: object, **_: object) -> AsyncIterator[session_pb.EventsResponse]:
        if failure is not None:
            raise failure
        for nothing in ():
            yield nothing

    w.script.stream = stream  # type: ignore[method-assign]
    listening = asyncio.create_task(w.session.listener.run())
    w.script.answer(lambda r: results(("acquire", queued())))
    w.script.answer(lambda r: results(("acquire", granted(1))))
    await settle()
    listening.cancel()
    assert op.hold is not None
    assert len({b.operations[0].to_binary() for b in w.script.batches}) == 1  # the same request


@pytest.mark.parametrize("entered", [False, True])
async def test_grant_of_a_request_that_the_service_has_forgotten(entered: bool) -> None:
    """Exactly one release is sent, even if the owner has re-entered the grant."""
    w = World()
    op = w.submit()
    w.script.answer(lambda r: results(("acquire", queued())))
    await settle()
    w.session.batcher.abandon(op)
    w.script.answer(lambda r: results(STALE))
    await settle()
    assert w.session.batcher.acked() == op.id  # The stale request does not block `acked`.
    assert op.owner is not None
    h = await again(w, op.owner, index=12, depth=2) if entered else None
    tell(op, granted(1, index=11))
    tell(op, granted(1, index=11))
    await settle()
    assert releases(w) == [1]
    assert list(w.session.holds.values()) == ([h] if entered else [])


@pytest.mark.parametrize("anew", [False, True])
async def test_wait_that_the_service_has_forgotten(anew: bool) -> None:
    w = World()
    begin_stream(w, 5)
    op = w.submit()
    w.script.answer(lambda r: results(("acquire", queued(index=10))))
    await settle()
    if anew:
        begin_stream(w, 20)
    else:
        w.session.listener._repeat_waits()
    w.script.answer(lambda r: results(STALE))
    await settle()
    assert len(w.script.batches) == 2
    assert isinstance(op.error, holdfast.StaleRequestError) is op.final is anew
    tell(op, granted(1, index=21))
    await settle()
    assert releases(w) == [1] * anew
    assert (op.hold is None) is anew


@pytest.mark.parametrize("lease_ms", [0, 20000])
async def test_grant_that_is_older_than_the_stream_and_answered_later(lease_ms: int) -> None:
    """HF-11.6: the grant's LOST event may have been missed."""
    w = World()
    op = w.submit()
    await settle()
    looked: list[str] = []

    async def get_lock(request: lock_pb.GetLockRequest) -> lock_pb.GetLockResponse:
        looked.append(request.name)
        return lock_pb.GetLockResponse()

    w.script.get_lock = get_lock  # type: ignore[attr-defined]
    w.session.listener._take(
        session_pb.EventsResponse(kind=Kind.STATE, stamp=types_pb.Stamp(index=30), cluster=CLUSTER),
        anew=True,
    )
    w.script.answer(lambda r: results(("acquire", granted(1, index=10, lease_ms=lease_ms))))
    await settle()
    assert op.hold is not None
    assert looked == ["a"] * (lease_ms > 0)
    assert fields(w) == ["renew"]
    w.script.answer(lambda r: results(("error", errors_pb.Error(
        reason=errors_pb.ErrorReason.NOT_HOLDER))))
    await settle()
    assert op.hold.lost is not None
    assert await hold(w, 2, index=31) is not None
    assert fields(w) == ["acquire"]  # A newer grant is not verified.


async def test_rate_limit_waits_as_long_as_it_is_told(monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[float] = []
    w = World()
    loop = asyncio.get_running_loop()
    monkeypatch.setattr(loop, "call_later", lambda delay, f: asked.append(delay))
    w.submit()
    w.script.answer(lambda r: results(("error", errors_pb.Error(
        reason=errors_pb.ErrorReason.RATE_LIMITED, retry_after=Duration(seconds=3)))))
    await settle()
    assert asked == [3.0]


async def test_renewal_is_on_time_after_a_suspend() -> None:
    """HF-11.1: timers stop during a suspend, so the clock is polled every second."""
    w = World(ttl=3600)
    await hold(w)
    w.submit("b")  # gets no response, so the renewal acknowledges only request 1
    loop = asyncio.get_running_loop()
    asked: list[float] = []
    at = loop.call_later
    loop.call_later = lambda delay, f, *args, **more: asked.append(delay) or at(0, f, *args, **more)  # type: ignore[method-assign, assignment, func-returns-value]
    task = asyncio.ensure_future(w.session._keep_alive())
    for _ in range(5):
        await settle()
    assert w.script.renewals == []
    assert set(asked) == {1.0}
    w.at(1081)  # just after the earliest possible renewal, at 0.9 * TTL/3
    w.session.renewed = w.now  # Another command renews the session.
    for _ in range(5):
        await settle()
    assert w.script.renewals == []
    w.at(1081 + 1321)
    for _ in range(5):
        await settle()
    assert w.script.renewals == [session_pb.RenewSessionRequest(session_id=7, acked=1)]
    task.cancel()
    del loop.call_later  # type: ignore[method-assign]


async def test_callback_each_time_a_renewal_is_overdue() -> None:
    w = World()
    h = await hold(w)
    told: list[float] = []
    (use,) = h.uses
    handle = holdfast.Handle(Core(Config(("http://a",))), use, holdfast.Owner())
    handle.on_at_risk(lambda: told.append((w.now - w.start) / 10**9))
    for seconds, time_ms in ((16, 17000), (33, 34000)):
        w.at(seconds)
        w.session.inspect_once()
        w.session.inspect_once()
        await settle()
        assert told[-1] == seconds
        handle.on_at_risk(lambda: told.append(0))  # already at risk
        await settle()
        assert told.pop() == 0
        use.when_at_risk.pop()
        w.session.anchor(Timing(w.now, 0), types_pb.Stamp(index=9, time_ms=time_ms),
                         types_pb.Deadlines(session_ms=time_ms + 30000))
    assert told == [16, 33]


@pytest.mark.parametrize("kind", ["release", "cancel"])
async def test_proxy_refuses_what_gives_back(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Dropping either operation would leak a lock until the client closes."""
    monkeypatch.setattr("holdfast._batch.pause", lambda failures, e: 0.0)
    w = World()
    if kind == "release":
        h = await hold(w)
        op = h.drop(next(iter(h.uses)))
        assert op is not None
    else:
        op = w.submit()
        w.script.answer(lambda r: results(("acquire", queued())))
        await settle()
        w.session.batcher.abandon(op)
    before = len(w.script.batches)
    for _ in range(3):
        w.script.answer(lambda r: error(Reason.PERMISSION_DENIED, "403"))
    for _ in range(5):
        await settle()
    assert not op.final
    if kind == "release":
        w.script.answer(lambda r: results(("release", lock_pb.ReleaseResponse())))
    else:
        w.script.answer(lambda r: results(("cancel", lock_pb.CancelResponse(
            outcome=types_pb.Outcome.GRANTED, grant=types_pb.Grant(id=4)))))
    for _ in range(5):
        await settle()
    assert op.final
    sent = [o.operation.field for b in w.script.batches[before:] for o in b.operations if o.operation]
    assert sent == [kind] * 4 + ["release"] * (kind == "cancel")


async def test_refused_release_holds_up_nobody() -> None:
    w = World()
    h = await hold(w)
    h.drop(next(iter(h.uses)))
    w.script.answer(lambda r: error(Reason.PERMISSION_DENIED, "403"))
    await settle()
    op = w.submit("b")
    for _ in range(3):  # The release may be retried in between.
        w.script.answer(lambda r: error(Reason.PERMISSION_DENIED, "403"))
    await settle()
    assert isinstance(op.error, holdfast.PermissionDeniedError)


@pytest.mark.parametrize("kind", ["acquire", "convert"])
async def test_refused_after_a_lost_answer(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first attempt may have taken effect."""
    monkeypatch.setattr("holdfast._batch.pause", lambda failures, e: 0.0)
    w = World()
    h = await hold(w)
    h.claims = (holdfast.Claim("a", holdfast.Mode.SHARED),)
    w.script.answer(lambda r: error(Reason.UNAVAILABLE, "the answer is lost"))
    w.script.answer(lambda r: error(Reason.PERMISSION_DENIED, "403"))
    with pytest.raises(holdfast.PermissionDeniedError):
        await (upgrade(h) if kind == "convert" else acquire_within(h, Use()))
    await settle()
    assert fields(w) == ["cancel"]
    assert len(h.turns) == (kind == "convert")  # the next conversion waits for the outcome
    w.script.answer(lambda r: results(("cancel", lock_pb.CancelResponse(
        outcome=types_pb.Outcome.GRANTED, grant=types_pb.Grant(id=1 if kind == "convert" else 4)))))
    await settle()
    assert fields(w) == ["convert" if kind == "convert" else "release"]
    if kind == "convert":
        w.script.answer(lambda r: results(converted(holdfast.Mode.SHARED, 12)))
    await settle()
    assert not h.turns


async def again(w: World, owner: Owner, **more: int) -> Hold:
    """Re-enter grant 1 on the server, requesting a lease if the response has one."""
    op = w.submit(owner=owner, lease=1.0 if "lease_ms" in more else None)
    w.script.answer(lambda r: results(("acquire", granted(1, **more))))
    await settle()
    assert op.hold is not None
    return op.hold


async def test_lost_grant_that_is_entered_again() -> None:
    """The server still counts the acquires of a grant that has expired only locally."""
    w = World()
    h = await hold(w, lease_ms=2000)
    await again(w, h.owner, lease_ms=2000, depth=2)
    assert h.depth == 2
    w.at(1)
    assert h.check() is not None
    new = await again(w, h.owner, lease_ms=9000, depth=3)
    assert new is not h
    assert new.check() is None
    assert releases(w) == [1, 1]
    new.drop(next(iter(new.uses)))
    w.script.answer(lambda r: results(*[("release", lock_pb.ReleaseResponse())] * 2))
    await settle()
    assert releases(w) == [1, 1, 1]


@pytest.mark.parametrize("why", ["its caller has gone", "the grant was lowered"])
async def test_lost_grant_that_is_entered_again_and_given_back(why: str) -> None:
    w = World()
    h = await hold(w, lease_ms=2000)
    op = w.submit(owner=h.owner)
    if why == "the grant was lowered":
        w.session.lowerings.begin(convert_op(h, "a", holdfast.Mode.SHARED, Options(), Latch()))
    await settle()
    w.at(1)
    assert h.check() is not None
    if why == "its caller has gone":
        w.session.batcher.abandon(op)
        await settle()
        w.at(1.5)  # The cancel is overdue.
    w.script.answer(lambda r: results(("acquire", granted(1, lease_ms=9000, depth=2))))
    await settle()
    assert releases(w) == [1, 1]
    assert w.session.holds == {}


async def test_lost_grant_that_is_entered_again_before_it_ends() -> None:
    """The new handle must not inherit the old deadline, even if a new anchor makes it valid again."""
    w = World()
    h = await hold(w, lease_ms=6000)
    w.submit("b", h.owner)  # keeps the owner key in use
    w.script.answer(lambda r: results(("acquire", granted(2))))
    await settle()
    w.at(4.91)
    assert h.check() is not None
    inner = Use()
    acquired = acquire_within(h, inner)
    gone = w.submit(owner=h.owner)
    await settle()
    w.session.batcher.abandon(gone)
    entered = [("acquire", granted(1, lease_ms=6000, time_ms=5910, depth=depth)) for depth in (2, 3)]
    w.script.answer(lambda r: results(*entered))
    await settle()
    assert w.session.usable(6000) > w.now
    assert fields(w) == ["cancel", "release", "release", "release"]
    assert releases(w) == [1, 1, 1]
    w.script.answer(lambda r: results(("cancel", lock_pb.CancelResponse()), *[
        ("release", lock_pb.ReleaseResponse(depth=depth)) for depth in (2, 1, 0)]))
    await settle()
    assert w.session.forsaken == {}
    assert fields(w) == ["acquire"]
    w.script.answer(lambda r: results(("acquire", granted(3))))
    await acquired
    assert inner.hold.id == 3
    assert inner.hold.check() is None


async def test_lost_grant_that_is_renewed_after_all() -> None:
    w = World()
    h = await hold(w, lease_ms=2000)
    w.session.batcher.submit(renew_op(h))
    w.at(1)
    assert h.check() is not None
    w.script.answer(lambda r: results(("renew", lock_pb.RenewResponse(
        grant=granted(1, lease_ms=9000).grant))))
    await settle()
    assert releases(w) == [1]
    assert len(w.session.timed) == 0


async def test_lost_grant_that_has_ended() -> None:
    w = World()
    h = await hold(w, lease_ms=2000)
    w.at(1)
    assert h.check() is not None
    w.session.listener._take(lost_event(1), anew=False)
    assert w.session.forsaken == {}


async def test_loss_is_told_before_its_reentry() -> None:
    w = World()
    h = await hold(w, lease_ms=20000)
    op = w.submit(owner=h.owner)
    await settle()
    w.session.listener._take(lost_event(1), anew=False)
    assert h.lost is not None
    w.script.answer(lambda r: results(("acquire", granted(1, depth=2))))
    await settle()
    assert op.hold is not None
    assert op.hold.check() is not None


async def test_older_answer_does_not_bring_old_claims_back() -> None:
    w = World()
    h = await hold(w)

    def told(mode: holdfast.Mode, index: int, offset: int) -> holdfast.Mode:
        claims = claims_out((holdfast.Claim("a", mode),))
        h.update(types_pb.Grant(id=1, claims=claims), types_pb.Stamp(index=index, offset=offset))
        return h.claims[0].mode

    assert told(holdfast.Mode.SHARED, 20, 1) is holdfast.Mode.SHARED
    assert told(holdfast.Mode.EXCLUSIVE, 20, 0) is holdfast.Mode.SHARED
    assert told(holdfast.Mode.EXCLUSIVE, 19, 9) is holdfast.Mode.SHARED
    assert told(holdfast.Mode.EXCLUSIVE, 21, 0) is holdfast.Mode.EXCLUSIVE


async def test_interrupted_loss_is_finished() -> None:
    """KeyboardInterrupt can stop Session.end after it has set `ended`."""
    w = World()
    h = await hold(w)
    waiting = w.submit("b")
    w.session.ended = error(Reason.SESSION_EXPIRED, "session 7 is lost")
    lost = h.check()
    assert lost is not None
    assert lost.lost_reason is LostReason.EXPIRED
    w.session.inspect_once()
    assert isinstance(waiting.error, holdfast.SessionExpiredError)
    await settle()


def converted(mode: holdfast.Mode, index: int) -> tuple[str, lock_pb.ConvertResponse]:
    """Return the result of converting grant 1."""
    return "convert", lock_pb.ConvertResponse(
        outcome=types_pb.Outcome.GRANTED, stamp=types_pb.Stamp(index=index, time_ms=1000),
        grant=types_pb.Grant(id=1, claims=claims_out((holdfast.Claim("a", mode),))),
    )


async def test_upgrade_beside_a_conversion_that_is_undone() -> None:
    """The claim is exclusive only until the rollback, so the upgrade must not be skipped."""
    w = World()
    h = await hold(w)
    h.claims = (holdfast.Claim("a", holdfast.Mode.SHARED),)
    turn = Latch()
    h.queue(turn)
    gone = convert_op(h, "a", holdfast.Mode.EXCLUSIVE, Options(), turn)
    gone.before, gone.abandoned = holdfast.Mode.SHARED, True
    w.session.batcher.submit(gone)
    w.script.answer(lambda r: results(converted(holdfast.Mode.EXCLUSIVE, 11)))
    await settle()
    assert h.claims[0].mode is holdfast.Mode.EXCLUSIVE
    core = Core(Config(("http://a",)))
    upgrade = asyncio.create_task(
        convert_all(core, Awaiting(), next(iter(h.uses)), holdfast.Mode.EXCLUSIVE, Options())
    )
    await settle()
    assert not upgrade.done()
    w.script.answer(lambda r: results(converted(holdfast.Mode.SHARED, 12)))
    w.script.answer(lambda r: results(converted(holdfast.Mode.EXCLUSIVE, 13)))
    await upgrade
    assert w.script.answers == []
    assert h.claims[0].mode is holdfast.Mode.EXCLUSIVE


def change(h: Hold, mode: holdfast.Mode) -> asyncio.Task[None]:
    """Start converting all claims of a hold."""
    core, use = Core(Config(("http://a",))), next(iter(h.uses))
    return asyncio.create_task(convert_all(core, Awaiting(), use, mode, Options()))


def upgrade(h: Hold) -> asyncio.Task[None]:
    """Make a hold shared, and start upgrading it."""
    h.claims = (holdfast.Claim("a", holdfast.Mode.SHARED),)
    return change(h, holdfast.Mode.EXCLUSIVE)


@pytest.mark.parametrize("released", [False, True])
async def test_acquire_while_an_upgrade_is_undone(
    released: bool, monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The acquire must not rely on the upgraded mode, even if the hold has been released."""
    monkeypatch.setattr("holdfast._batch.LATE_AT_LEAST", 10**9)  # Only set_time makes batches overdue.
    w = World()
    h = await hold(w)
    await again(w, h.owner, depth=2)  # before the upgrade
    gone = upgrade(h)
    await settle()
    gone.cancel()
    await settle()
    w.at(1)  # The upgrade is overdue.
    inner = Use()
    acquired = acquire_within(h, inner)
    await settle()
    assert fields(w) == ["cancel", "acquire"]
    w.script.answer(lambda r: results(converted(holdfast.Mode.EXCLUSIVE, 11)))
    await settle()
    if released:
        for use in list(h.uses):
            h.drop(use)
        assert w.session.holds == {}
    w.script.answer(lambda r: results(
        ("cancel", lock_pb.CancelResponse()), ("acquire", granted(1, index=12, depth=3))))
    await settle()
    w.at(2)  # The rollback has waited long enough to be sent.
    w.session.batcher._pump()
    await settle()
    given_back = ["release"] * (3 if released else 1)
    assert fields(w) == ["convert", *given_back]
    w.script.answer(lambda r: results(
        converted(holdfast.Mode.SHARED, 13), *[(field, lock_pb.ReleaseResponse()) for field in given_back]))
    await settle()
    assert fields(w) == ["acquire"]
    w.script.answer(lambda r: results(("acquire", granted(2, index=14))))
    await acquired
    assert inner.hold.id == 2


async def test_acquire_that_may_be_older_than_a_downgrade() -> None:
    """An acquire sent after the downgrade keeps its grant."""
    w = World()
    h = await hold(w)
    old = w.submit(owner=h.owner)
    w.script.answer(lambda r: results(("acquire", queued())))
    await settle()
    w.script.answer(lambda r: results(converted(holdfast.Mode.SHARED, 12)))
    await change(h, holdfast.Mode.SHARED)
    tell(old, granted(1, index=11, depth=2))
    assert old.anew is not None
    assert old.anew.is_set()
    w.script.answer(lambda r: results(("release", lock_pb.ReleaseResponse())))
    await settle()
    assert releases(w) == [1]
    assert await again(w, h.owner, index=13, depth=2) is h
    w.script.answer(lambda r: results(converted(holdfast.Mode.EXCLUSIVE, 14)))
    await change(h, holdfast.Mode.EXCLUSIVE)
    assert w.session.lowerings._by_grant == {}


@pytest.mark.parametrize("lower", [
    lambda handle: handle.downgrade(),
    lambda handle: handle.convert("a", holdfast.Mode.SHARED),
    lambda handle: handle.drop("b"),
], ids=["downgrade", "convert", "drop"])
async def test_lowering_beside_another_handle(
    lower: Callable[[holdfast.AsyncHandle], Awaitable[None]],
) -> None:
    w = World()
    h = await hold(w)
    h.claims = claims = (holdfast.Claim("a"), holdfast.Claim("b"))
    core, use = Core(Config(("http://a",))), Use()
    await acquire_within(h, use)
    assert use.hold is h
    owner = holdfast.Owner()
    outer, inner = (holdfast.AsyncHandle(core, u, owner) for u in (next(iter(h.uses - {use})), use))
    lowered = [asyncio.ensure_future(lower(handle)) for handle in (inner, outer)]
    await settle()
    assert all(task.done() for task in lowered)
    assert len(w.script.batches) == 1  # the acquire
    await inner.release()
    assert outer.claims == claims
    w.script.answer(lambda r: results(converted(holdfast.Mode.EXCLUSIVE, 11)))
    await outer.drop("b")
    assert fields(w) == ["convert"]
    assert outer.claims == claims[:1]


async def test_conversion_that_gives_and_takes_beside_another_handle() -> None:
    w = World()
    h = await hold(w)
    h.claims = (holdfast.Claim("a", holdfast.Mode.INTENTION_EXCLUSIVE),)
    h.add(Use())
    converting = change(h, holdfast.Mode.SHARED)
    w.script.answer(lambda r: results(converted(mode_in(r.operations[0].operation.value.mode), 11)))
    await converting
    assert h.claims[0].mode is holdfast.Mode.SHARED_INTENTION_EXCLUSIVE


async def test_upgrade_that_somebody_relies_on_is_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("holdfast._batch.pause", lambda failures, e: 0.0)
    w = World()
    h = await hold(w)
    gone = upgrade(h)
    await settle()
    w.at(1)  # The upgrade is overdue.
    inner = Use()
    acquired = acquire_within(h, inner)
    await settle()
    gone.cancel()
    w.script.answer(lambda r: error(Reason.OUTCOME_UNKNOWN, "?"))
    w.script.answer(lambda r: results(("acquire", granted(1, index=12, depth=2))))
    await acquired
    await settle()
    assert fields(w) == ["convert", "cancel"]
    w.script.answer(lambda r: results(
        converted(holdfast.Mode.EXCLUSIVE, 13), ("cancel", lock_pb.CancelResponse())))
    await settle()
    assert fields(w) == ["convert", "cancel"]  # no rollback follows
    assert inner.hold is h
    assert not h.turns


async def test_undoing_outlives_a_proxy_that_refuses(monkeypatch: pytest.MonkeyPatch) -> None:
    """A dropped rollback would keep the stronger mode and stall the request ID window."""
    monkeypatch.setattr("holdfast._batch.pause", lambda failures, e: 0.0)
    w = World()
    h = await hold(w)
    gone = upgrade(h)
    await settle()
    gone.cancel()
    await settle()

    def answer(request: lock_pb.ExecuteRequest) -> lock_pb.ExecuteResponse:
        return results(*[
            converted(holdfast.Mode.EXCLUSIVE, 11) if o.operation.field == "convert"
            else ("cancel", lock_pb.CancelResponse()) for o in request.operations
        ])

    w.script.answer(answer)
    w.script.answer(lambda r: error(Reason.UNAVAILABLE, "busy"))
    for _ in range(6):
        w.script.answer(lambda r: error(Reason.PERMISSION_DENIED, "403"))
    for _ in range(12):
        await settle()
    w.script.answers.clear()
    for _ in range(3):
        w.script.answer(lambda r: results(*[
            converted(holdfast.Mode.SHARED, 13) if o.operation.field == "convert"
            else ("cancel", lock_pb.CancelResponse()) for o in r.operations
        ]))
    for _ in range(12):
        await settle()
    assert not w.session.batcher.unfinished
    assert h.claims[0].mode == holdfast.Mode.SHARED
