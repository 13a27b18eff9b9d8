"""Detects acquires that raced with a downgrade of the grant that they re-entered (HF-11.5).

For example, two tasks share an owner that holds a lock in exclusive mode:

    request 7    task A acquires X, and the server re-enters the grant
    request 8    task B downgrades the grant to S
    response 7   arrives late and reports X, which is no longer held

A's re-entry is released and its acquire is retried. The same applies when a name is dropped or an
abandoned upgrade is rolled back.
"""

from dataclasses import dataclass
from typing import Protocol

from .._protoconv import mode_from_proto
from .._runtime.engine import Latch
from .state import Op


def is_downgrade(op: Op) -> bool:
    """Report whether a conversion gives up any part of a claim."""
    return op.request.drop or not mode_from_proto(op.request.mode).covers(op.previous_mode)


def is_upgrade(op: Op) -> bool:
    """Report whether a conversion requests more than is held."""
    return not op.request.drop and not op.previous_mode.covers(mode_from_proto(op.request.mode))


@dataclass
class Downgrade:
    op: Op
    last_request_id: int = 0  # once `op` is final: the highest request ID that may precede it


class _RequestIDs(Protocol):
    """The members of `Batcher` that the tracker uses."""

    last_id: int

    def acked(self) -> int: ...


class DowngradeTracker:
    """Tracks the latest downgrade of each grant. Guarded by the session lock."""

    def __init__(self, batcher: _RequestIDs) -> None:
        self._batcher = batcher
        self._by_grant: dict[int, Downgrade] = {}

    def start(self, op: Op) -> None:
        """Record a downgrade that is about to be sent."""
        assert op.hold is not None
        self._by_grant[op.hold.id] = Downgrade(op)

    def end(self, op: Op) -> None:
        """Record that a conversion has finished, and prune downgrades that no request can race with."""
        assert op.hold is not None
        ended = self._by_grant.get(op.hold.id)
        if ended is not None and ended.op is op:
            ended.last_request_id = self._batcher.last_id
        while self._by_grant:
            grant_id, oldest = next(iter(self._by_grant.items()))
            if not oldest.op.final or oldest.last_request_id > self._batcher.acked():
                break
            del self._by_grant[grant_id]

    def retry_latch(self, op: Op, grant_id: int) -> Latch | None:
        """If a granted acquire may predate a downgrade, return the latch to wait on before retrying."""
        downgrade = self._by_grant.get(grant_id)
        if downgrade is None or (downgrade.op.final and op.id > downgrade.last_request_id):
            return None
        return downgrade.op.finished
