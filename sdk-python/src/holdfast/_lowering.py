"""Detects acquires that raced with a downgrade of the grant that they re-entered (HF-11.5).

For example, two tasks share an owner that holds a lock in exclusive mode:

    request 7    task A acquires X, and the server re-enters the grant
    request 8    task B downgrades the grant to S
    response 7   arrives late and reports X, which is no longer held

A's re-entry is released and its acquire is retried. The same applies when a name is dropped or an
abandoned upgrade is rolled back.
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
    """Report whether a conversion gives up any part of a claim."""
    return op.request.drop or not mode_in(op.request.mode).covers(op.before)


def raises(op: Op) -> bool:
    """Report whether a conversion requests more than is held."""
    return not op.request.drop and not op.before.covers(mode_in(op.request.mode))


@dataclass
class Lowering:
    op: Op
    last: int = 0  # once `op` is final: the highest request ID that may precede it


class Lowerings:
    """Tracks the latest downgrade of each grant. Guarded by the session lock."""

    def __init__(self, session: Session) -> None:
        self._s = session
        self._by_grant: dict[int, Lowering] = {}

    def begin(self, op: Op) -> None:
        """Record a downgrade that is about to be sent."""
        assert op.hold is not None
        self._by_grant[op.hold.id] = Lowering(op)

    def end(self, op: Op) -> None:
        """Record that a conversion has finished, and prune downgrades that no request can race
        with.
        """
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
        """If a granted acquire may predate a downgrade, return the latch to wait on before
        retrying.
        """
        lowering = self._by_grant.get(grant_id)
        if lowering is None or (lowering.op.final and op.id > lowering.last):
            return None
        return lowering.op.over
