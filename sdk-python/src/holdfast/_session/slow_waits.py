"""Warns about acquires that wait for a handle of their own client, and may hang (HF-11.5)."""

from __future__ import annotations

import asyncio
import itertools
import logging
from collections import defaultdict
from typing import Protocol

from .._names import overlap_unshared
from .._protoconv import claims_from_proto
from .batch import Batcher
from .control import SessionControl
from .state import Hold, Op

WARN_AFTER = 3.0  # seconds
CHECKS_PER_PERIOD = 3


class _Session(SessionControl, Protocol):
    @property
    def batcher(self) -> Batcher: ...


async def warn_about_slow_waits(session: _Session, log: logging.Logger) -> None:
    """Log one warning for each grant that blocks a slow wait, until the task is cancelled."""
    while True:
        await asyncio.sleep(WARN_AFTER / CHECKS_PER_PERIOD)
        with session.lock:
            now, period = session.clock(), int(WARN_AFTER * 1e9)
            slow = [
                op
                for op in session.batcher.unfinished.values()
                if op.waiting and not op.abandoned and op.unchecked_since is not None
                if now - op.unchecked_since >= period
            ]
            for op in slow:
                op.unchecked_since = now
            holds = [hold for hold in session.holds.values() if not hold.warned] if slow else []
        for op, hold in _blocked(slow, holds):
            hold.warned = True
            session.engine.call_soon(
                log.warning,
                "the acquire of %s has waited over %g s for %s, which this client holds; if the "
                "holder is waiting for it, use rlock() or parent=, and otherwise background=True",
                op.label,
                WARN_AFTER,
                hold.name,
            )


def _blocked(ops: list[Op], holds: list[Hold]) -> list[tuple[Op, Hold]]:
    """Pair each hold with one request that it blocks. The index avoids comparing all pairs."""
    claims = {op: claims_from_proto(op.request.claims) for op in ops}
    at, below = defaultdict(list), defaultdict(list)
    for op in ops:
        for claim in claims[op]:
            at[claim.name].append(op)
            for prefix in _prefixes(claim.name)[:-1]:
                below[prefix].append(op)
    pairs = []
    for hold in holds:
        groups = [at.get(prefix, []) for claim in hold.claims for prefix in _prefixes(claim.name)]
        groups += [below.get(claim.name, []) for claim in hold.claims]
        for op in itertools.chain(*groups):
            entered = hold.owner is op.owner or any(hold is parent for parent, _ in op.parents)
            if not entered and overlap_unshared(hold.claims, claims[op]):
                pairs.append((op, hold))
                break
    return pairs


def _prefixes(name: str) -> list[str]:
    return list(itertools.accumulate(name.split("/"), lambda a, b: f"{a}/{b}"))
