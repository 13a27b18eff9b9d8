"""Session deadlines, the at-risk signal and loss, on a virtual clock."""

import pytest

import holdfast
from fakes import (
    CLUSTER,
    MS,
    EventKind,
    SessionHarness,
    acquire_hold,
    queued,
    results,
    run_ready_tasks,
)
from holdfast._api.core import Core
from holdfast._api.options import Config
from holdfast._errors import LostReason, Reason, error, has_reason
from holdfast._gen.holdfast.v1 import session_pb, types_pb
from holdfast._transport.call import Timing


async def test_local_deadline_allows_for_drift_and_margin() -> None:
    """HF-2.9, HF-11.2: a 30 s TTL is valid locally for 30 s * 0.99 - 50 ms."""
    env = SessionHarness()
    hold = await acquire_hold(env)
    env.set_time(29.649)
    assert hold.check() is None
    env.set_time(29.651)
    lost = hold.check()
    assert lost is not None
    assert lost.lost_reason is LostReason.EXPIRED
    assert [state.loss.is_set() for state in hold.handles] == [True]
    assert env.session.ended is not None
    await run_ready_tasks()
    assert env.transport.closed == [True]  # The session was abandoned on the server.


async def test_loss_without_a_detail_ends_with_its_reason(caplog: pytest.LogCaptureFixture) -> None:
    env = SessionHarness()
    await acquire_hold(env)
    env.session.ended_by_server("EXPIRED", "")
    await run_ready_tasks()
    expected = f"session {env.session.id} is lost: expired"
    assert env.session.ended.message == expected
    assert expected in caplog.messages


async def test_margin_is_two_round_trips() -> None:
    env = SessionHarness(trip_ms=100)
    assert env.session.valid_until(env.session.expires_ms) - env.start == int(29.7e9) - 200 * MS
    env = SessionHarness(margin=1.0)
    assert env.session.valid_until(env.session.expires_ms) - env.start == int(29.7e9) - 1050 * MS


async def test_deadline_is_anchored_at_send_time() -> None:
    env = SessionHarness()
    session = env.session
    session.update_anchor(
        Timing(env.start + 5 * 10**9, 0),
        types_pb.Stamp(index=9, time_ms=6000),
        types_pb.Deadlines(session_ms=36000),
    )
    deadline = session.valid_until(session.expires_ms)
    assert deadline - env.start == 5 * 10**9 + int(29.7e9) - 50 * MS
    # An anchor that yields an earlier deadline is ignored.
    session.update_anchor(
        Timing(env.start + 5 * 10**9, 0),
        types_pb.Stamp(index=10, time_ms=9000),
        types_pb.Deadlines(session_ms=36000),
    )
    assert session.valid_until(session.expires_ms) == deadline
    # no stamp
    session.update_anchor(Timing(env.start, 0), None, types_pb.Deadlines(session_ms=99000))
    assert session.valid_until(session.expires_ms) == deadline


async def test_at_risk_is_set_at_half_ttl_and_cleared_by_renewal() -> None:
    """HF-11.3."""
    env = SessionHarness()
    session = env.session
    env.set_time(14.9)
    session.check_deadlines_once()
    assert not session.at_risk.is_set()
    env.set_time(15.1)
    session.check_deadlines_once()
    risk = session.at_risk
    assert risk.is_set()
    session.update_anchor(
        Timing(env.now, 0),
        types_pb.Stamp(index=9, time_ms=16000),
        types_pb.Deadlines(session_ms=46000),
    )
    assert not session.at_risk.is_set()
    assert risk.is_set()
    env.set_time(60)
    session.check_deadlines_once()
    assert has_reason(session.ended, Reason.SESSION_EXPIRED)


async def test_checks_run_every_second_and_at_each_deadline() -> None:
    env = SessionHarness()
    assert env.session.check_deadlines_once() == 10**9
    await acquire_hold(env, lease_ms=1500)
    delay = env.session.check_deadlines_once()
    assert delay is not None
    assert abs(delay - (495 - 50) * MS) <= MS
    env.set_time(0.5)
    env.session.check_deadlines_once()
    await run_ready_tasks()
    assert [hold.lost.lost_reason for hold in env.lost if hold.lost] == [LostReason.EXPIRED]
    assert env.session.ended is None  # Losing a grant does not end the session.


@pytest.mark.parametrize(
    ("ended", "reason"),
    [
        (types_pb.EndReason.REVOKED, LostReason.REVOKED),
        (types_pb.EndReason.RESTORED, LostReason.FORKED),
        (types_pb.EndReason.SESSION_EXPIRED, LostReason.EXPIRED),
    ],
)
async def test_ended_event_loses_grants_and_fails_waits(
    ended: types_pb.EndReason, reason: LostReason
) -> None:
    env = SessionHarness()
    hold = await acquire_hold(env)
    waiting = env.submit("b")
    env.transport.respond(lambda r: results(("acquire", queued())))
    await run_ready_tasks()
    env.session.listener._handle_event(
        session_pb.EventsResponse(kind=EventKind.ENDED, ended=ended, detail="why", cluster=CLUSTER),
        restarted=False,
    )
    assert hold.lost is not None
    assert (hold.lost.lost_reason, hold.lost.detail) == (reason, "why")
    assert has_reason(waiting.error, Reason.SESSION_EXPIRED)
    await run_ready_tasks()
    assert env.transport.closed == []  # The server needs no CloseSession call.


async def test_unknown_session_and_new_epoch_report_forked() -> None:
    env = SessionHarness()
    hold = await acquire_hold(env)
    env.session.handle_error(error(Reason.SESSION_NOT_FOUND, "session 7 is not known"))
    assert hold.lost is not None
    assert hold.lost.lost_reason is LostReason.FORKED
    env = SessionHarness()
    env.session.check_epoch(types_pb.ClusterRef(cluster_id="c", epoch=1))
    assert env.session.ended is None
    env.session.check_epoch(types_pb.ClusterRef(cluster_id="c", epoch=2))
    assert env.session.ended is not None


async def test_on_at_risk_runs_for_each_overdue_renewal() -> None:
    env = SessionHarness()
    hold = await acquire_hold(env)
    seen: list[float] = []
    (state,) = hold.handles
    handle = holdfast.Handle(Core(Config(("http://a",))), state, holdfast.Owner())
    handle.on_at_risk(lambda: seen.append((env.now - env.start) / 10**9))
    for seconds, time_ms in ((16, 17000), (33, 34000)):
        env.set_time(seconds)
        env.session.check_deadlines_once()
        env.session.check_deadlines_once()
        await run_ready_tasks()
        assert seen[-1] == seconds
        handle.on_at_risk(lambda: seen.append(0))  # already at risk
        await run_ready_tasks()
        assert seen.pop() == 0
        state.at_risk_callbacks.pop()
        env.session.update_anchor(
            Timing(env.now, 0),
            types_pb.Stamp(index=9, time_ms=time_ms),
            types_pb.Deadlines(session_ms=time_ms + 30000),
        )
    assert seen == [16, 33]


async def test_interrupted_session_end_is_completed() -> None:
    """KeyboardInterrupt can stop Session.end after it has set `ended`."""
    env = SessionHarness()
    hold = await acquire_hold(env)
    waiting = env.submit("b")
    env.session.ended = error(Reason.SESSION_EXPIRED, "session 7 is lost")
    lost = hold.check()
    assert lost is not None
    assert lost.lost_reason is LostReason.EXPIRED
    env.session.check_deadlines_once()
    assert has_reason(waiting.error, Reason.SESSION_EXPIRED)
    await run_ready_tasks()
