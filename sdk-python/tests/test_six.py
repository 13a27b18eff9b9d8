"""Conversions between S and IX go through SIX (HF-11.5)."""

from __future__ import annotations

import asyncio

import pytest
from test_session import change, converted

from fakes import World, hold, releases, results, settle
from holdfast import Claim, Mode
from holdfast._convert import mode_in
from holdfast._gen.holdfast.v1 import lock_pb

S, IX, SIX = Mode.SHARED, Mode.INTENTION_EXCLUSIVE, Mode.SHARED_INTENTION_EXCLUSIVE


@pytest.mark.parametrize(("old", "new"), [(S, IX), (IX, S)])
@pytest.mark.parametrize("cancel_at", [None, 0, 1], ids=["completed", "raising", "lowering"])
async def test_handle_never_silently_loses_its_mode(old: Mode, new: Mode, cancel_at: int | None) -> None:
    w, modes = World(), []
    h = await hold(w)
    h.claims = (Claim("a", old),)

    def respond(operation) -> tuple[str, object]:
        if operation.field == "convert":
            modes.append(mode_in(operation.value.mode))
            return converted(modes[-1], 10 + len(modes))
        if operation.field == "cancel":
            return "cancel", lock_pb.CancelResponse()
        return "release", lock_pb.ReleaseResponse()

    conversion = change(h, new)
    for step in range(3):
        await settle()
        if step == cancel_at:
            conversion.cancel()
            await settle()
        w.script.answer(lambda r: results(*(respond(o.operation) for o in r.operations)))
    await settle()
    (result,) = await asyncio.gather(conversion, return_exceptions=True)
    assert (result is None) == (cancel_at is None)
    assert modes == [SIX, old if cancel_at == 0 else new]
    assert (h.check() is not None, releases(w)) == ((True, [1]) if cancel_at == 1 else (False, []))
    assert not h.turns
