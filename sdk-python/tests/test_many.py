"""Operations on one hold must not scan all holds of the session."""

from __future__ import annotations

from typing import Any

import pytest

from fakes import MS, World, begin_stream, granted, hold, results, settle
from holdfast._convert import claims_out
from holdfast._gen.holdfast.v1 import lock_pb, types_pb
from holdfast._hold import Hold, Use
from holdfast._types import Claim, Mode

SCHEMA = Claim("schema", Mode.SHARED)


def give_back(h: Hold) -> None:
    for use in list(h.uses):
        use.give_back()


async def test_reentry_among_many_holds(monkeypatch: pytest.MonkeyPatch) -> None:
    """HF-11.5."""
    w = World()
    owner = w.session.new_owner()
    rows = [(SCHEMA, Claim(f"row/{i}")) for i in range(100)]
    ops = [w.submit(row[1].name, owner) for row in rows]
    answers = [granted(i + 1) for i in range(100)]
    for made, row in zip(answers, rows):
        assert made.grant is not None
        made.grant.claims = claims_out(row)
    w.script.answer(lambda r: results(*(("acquire", made) for made in answers)))
    await settle()
    holds = [op.hold for op in ops if op.hold is not None]
    looked: list[Hold] = []
    covers = Hold.covers
    monkeypatch.setattr(Hold, "covers", lambda h, c: looked.append(h) or covers(h, c))  # type: ignore[func-returns-value]

    def entered(*claims: Claim) -> Hold | None:
        use = Use()
        return use.hold if owner.reenter(claims, use) else None

    assert [entered(*row) for row in rows] == holds
    assert entered(Claim("other")) is None
    assert looked == holds

    holds[99].update(types_pb.Grant(claims=claims_out((SCHEMA,))), types_pb.Stamp(index=11))
    assert entered(Claim("row/99")) is None  # it was dropped
    for h in holds:
        assert entered(SCHEMA) is h  # the lowest remaining grant ID
        give_back(h)
    assert not owner.holds
    assert owner.holds._by_name == {}


async def test_many_leases_run_out() -> None:
    """HF-11.2."""
    w = World()
    holds = [await hold(w, i + 1, lease_ms=3000 + i * 7 % 300 * 10) for i in range(300)]
    for i in range(0, 300, 3):
        holds[i].update(granted(i + 1, lease_ms=holds[i].lease_ms + 1005).grant, None)
        give_back(holds[i + 1])
    left = sorted((h for h in holds if not h.gone), key=lambda h: h.lease_ms)
    reads = 0

    def clock() -> int:
        nonlocal reads
        reads += 1
        return w.now

    w.session.clock = clock
    for h in left:
        while h.lost is None:
            w.now += w.session.inspect_once() or 0
            w.session.inspect_once()
        assert 0 <= w.now - h.usable() <= MS
    assert len(left) == 200
    assert reads < 10 * 200
    assert w.session.timed._heap == []


async def test_released_leases_are_not_kept_behind_one_that_stays() -> None:
    w = World()
    await hold(w, 1, lease_ms=9000)
    for i in range(2, 50):
        give_back(await hold(w, i, lease_ms=10_000))
        w.script.answer(lambda r: results(("release", lock_pb.ReleaseResponse())))
        await settle()
    w.session.inspect_once()
    assert len(w.session.timed._heap) == 1


async def test_many_leases_are_looked_at() -> None:
    w = World()
    holds = [await hold(w, i + 1, lease_ms=9000) for i in range(30)]
    looked: list[int] = []

    async def looks_held(name: str, grant_id: int) -> Any:
        looked.append(grant_id)
        return True

    w.session.listener._looks_held = looks_held  # type: ignore[method-assign]
    for gone, index in enumerate((20, 30), start=1):
        begin_stream(w, index)
        begin_stream(w, index + 1)
        give_back(holds[gone - 1])
        await settle()
        assert sorted(looked) == list(range(gone + 1, 31))
        looked.clear()
