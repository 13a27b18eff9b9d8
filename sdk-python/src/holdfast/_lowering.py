"""Conversions that take a mode from a grant: by their caller's wish, or to undo one whose caller has gone.

The service may have let an acquire of the same owner re-enter the grant as it was before. So one whose
request may be older is given back and asked anew.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from ._batch import Op
from ._convert import mode_in
from ._engine import Latch

if TYPE_CHECKING:
    from ._session import Session


def lowers(op: Op) -> bool:
    """Whether a conversion weakens a claim, or drops it."""
    return op.request.drop or not mode_in(op.request.mode).covers(op.before)


def raises(op: Op) -> bool:
    """Whether a conversion asks for more than is held."""
    return not op.request.drop and not op.before.covers(mode_in(op.request.mode))


@dataclass
class Lowering:
    op: Op  # final when its outcome is known
    last: int = 0  # from then on: the latest request that may be older


class Lowerings:
    """Those of a session, under its lock."""

    def __init__(self, session: Session) -> None:
        self._s = session
        self._by_grant: dict[int, Lowering] = {}

    def begin(self, op: Op) -> None:
        """Note that a conversion which is about to be sent lowers its grant."""
        assert op.hold is not None
        self._by_grant[op.hold.id] = Lowering(op)

    def end(self, op: Op) -> None:
        """Note that the outcome of a conversion is known, and forget what no answer can be about any
        more."""
        assert op.hold is not None
        ended = self._by_grant.get(op.hold.id)
        if ended is not None and ended.op is op:
            ended.last = self._s.batcher.last_id
        while self._by_grant:
            grant_id, oldest = next(iter(self._by_grant.items()))
            if not oldest.op.final or oldest.last > self._s.batcher.acked():
                break
            del self._by_grant[grant_id]

    def outdated(self, op: Op, grant_id: int) -> Latch | None:
        """When to ask an acquire anew that is answered with a grant; None if the answer is good."""
        lowering = self._by_grant.get(grant_id)
        if lowering is None or (lowering.op.final and op.id > lowering.last):
            return None
        return lowering.op.over
