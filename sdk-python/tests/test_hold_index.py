"""Operations on one hold must not scan all holds of the session."""

from typing import Any

import pytest

from fakes import (
    MS,
    SessionHarness,
    acquire_hold,
    granted,
    restart_stream,
    results,
    run_ready_tasks,
)
from holdfast._gen.holdfast.v1 import lock_pb, types_pb
from holdfast._protoconv import claims_to_proto
from holdfast._session.state import HandleState, Hold
from holdfast._types import Claim, Mode

SCHEMA = Claim("schema", Mode.SHARED)


def release_all(hold: Hold) -> None:
    for state in list(hold.handles):
        state.dispose()


async def test_reentry_does_not_scan_other_holds(monkeypatch: pytest.MonkeyPatch) -> None:
    """HF-11.5."""
    env = SessionHarness()
    owner = env.session.new_owner()
    rows = [(SCHEMA, Claim(f"row/{i}")) for i in range(100)]
    ops = [env.submit(row[1].name, owner) for row in rows]
    responses = [granted(i + 1) for i in range(100)]
    for result, row in zip(responses, rows):
        assert result.grant is not None
        result.grant.claims = claims_to_proto(row)
    env.transport.respond(lambda r: results(*(("acquire", result) for result in responses)))
    await run_ready_tasks()
    holds = [op.hold for op in ops if op.hold is not None]
    checked: list[Hold] = []
    covers = Hold.covers
    monkeypatch.setattr(Hold, "covers", lambda hold, c: checked.append(hold) or covers(hold, c))

    def entered(*claims: Claim) -> Hold | None:
        state = HandleState()
        return state.hold if owner.reenter(claims, state) else None

    assert [entered(*row) for row in rows] == holds
    assert entered(Claim("other")) is None
    assert checked == holds

    holds[99].update(types_pb.Grant(claims=claims_to_proto((SCHEMA,))), types_pb.Stamp(index=11))
    assert entered(Claim("row/99")) is None  # it was dropped
    for hold in holds:
        assert entered(SCHEMA) is hold  # the lowest remaining grant ID
        release_all(hold)
    assert not owner.holds
    assert owner.holds._by_name == {}


async def test_each_lease_expires_on_time() -> None:
    """HF-11.2."""
    env = SessionHarness()
    holds = [await acquire_hold(env, i + 1, lease_ms=3000 + i * 7 % 300 * 10) for i in range(300)]
    for i in range(0, 300, 3):
        holds[i].update(granted(i + 1, lease_ms=holds[i].lease_ms + 1005).grant, None)
        release_all(holds[i + 1])
    remaining = sorted(
        (hold for hold in holds if not hold.released), key=lambda hold: hold.lease_ms
    )
    reads = 0

    def clock() -> int:
        nonlocal reads
        reads += 1
        return env.now

    env.session.clock = clock
    for hold in remaining:
        while hold.lost is None:
            env.now += env.session.check_deadlines_once() or 0
            env.session.check_deadlines_once()
        assert 0 <= env.now - hold.valid_until() <= MS
    assert len(remaining) == 200
    assert reads < 10 * 200
    assert env.session.deadline_heap._heap == []


async def test_deadline_heap_is_compacted() -> None:
    env = SessionHarness()
    await acquire_hold(env, 1, lease_ms=9000)
    for i in range(2, 50):
        release_all(await acquire_hold(env, i, lease_ms=10_000))
        env.transport.respond(lambda r: results(("release", lock_pb.ReleaseResponse())))
        await run_ready_tasks()
    env.session.check_deadlines_once()
    assert len(env.session.deadline_heap._heap) == 1


async def test_each_held_lease_is_verified_once_after_stream_restart() -> None:
    env = SessionHarness()
    holds = [await acquire_hold(env, i + 1, lease_ms=9000) for i in range(30)]
    checked: list[int] = []

    async def may_be_held(name: str, grant_id: int) -> Any:
        checked.append(grant_id)
        return True

    env.session.listener._may_be_held = may_be_held
    for released, index in enumerate((20, 30), start=1):
        restart_stream(env, index)
        restart_stream(env, index + 1)
        release_all(holds[released - 1])
        await run_ready_tasks()
        assert sorted(checked) == list(range(released + 1, 31))
        checked.clear()
