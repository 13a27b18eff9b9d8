"""Warns about acquires that wait for a handle of their own client, thread or task (HF-11.5)."""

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
_OWN_CLIENT = (
    "the acquire of %s has waited over %g s for %s, which this client holds; if the "
    "holder is waiting for it, use rlock() or parent=, and otherwise background=True"
)
_OWN_CALLER = (
    "the acquire of %s has waited over %g s for %s, which the same thread or task holds; "
    "release that lock first, or enter it with rlock() or parent= of the same client"
)
_OWN_PERMITS = (
    "the acquire of %s has waited over %g s for %s, of which this process holds permits; permits "
    "are not reentrant, so if the holder is waiting for it, take them all in one acquire"
)


class _Session(SessionControl, Protocol):
    @property
    def batcher(self) -> Batcher: ...


_sessions: set[_Session] = set()  # of all clients of this process


def forget_sessions() -> None:
    """Forget the parent's sessions in a forked child."""
    _sessions.clear()


async def warn_about_slow_waits(session: _Session, log: logging.Logger) -> None:
    """Log one warning for each grant that blocks a slow wait, until the task is cancelled."""
    _sessions.add(session)
    try:
        while True:
            await asyncio.sleep(WARN_AFTER / CHECKS_PER_PERIOD)
            if slow := _slow_waits(session):
                for holder in _sessions.copy():
                    _warn(session, slow, holder, log)
    finally:
        _sessions.discard(session)


def _slow_waits(session: _Session) -> list[Op]:
    with session.lock:
        now, period = session.clock(), int(WARN_AFTER * 1e9)
        slow = [
            op
            for op in session.batcher.unfinished.values()
            if op.state is not None and op.waiting and not op.abandoned
            if now - op.unchecked_since >= period
        ]
        for op in slow:
            op.unchecked_since = now
    return slow


def _warn(session: _Session, slow: list[Op], holder: _Session, log: logging.Logger) -> None:
    """Warn about the grants of `holder` for which the acquires of `session` are waiting."""
    if holder is not session:  # Its names may belong to another namespace or cluster.
        slow = [op for op in slow if any(b.session_id == holder.id for b in op.blockers)]
        if not slow:
            return
    with holder.lock:
        holds = [hold for hold in holder.holds.values() if hold.handles and not hold.warned]
    for op, hold in _blocked(slow, holds):
        hold.warned = True
        session.engine.call_soon(log.warning, _message(op, hold), op.label, WARN_AFTER, hold.name)


def _message(op: Op, hold: Hold) -> str:
    wanted = {claim.name for claim in claims_from_proto(op.request.claims) if claim.take}
    if any(claim.take and claim.name in wanted for claim in hold.claims):
        otherwise = ", and otherwise use background=True" if _is_related(op, hold) else ""
        return _OWN_PERMITS + otherwise
    return _OWN_CLIENT if _is_related(op, hold) else _OWN_CALLER


def _is_related(op: Op, hold: Hold) -> bool:
    """Report whether an acquire is of the grant's client, and has not declared itself independent."""
    assert op.state is not None
    return op.owner is not None and op.owner.session is hold.session and not op.state.background


def _blocks_holder(op: Op, hold: Hold) -> bool:
    """Report whether an acquire occupies the thread or task that has one of the grant's handles."""
    assert op.state is not None
    waiter = op.state.caller
    holders = [state.caller for state in list(hold.handles)]
    return any(h.thread == waiter.thread if op.blocking else h == waiter for h in holders)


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
            suspect = not entered and (_is_related(op, hold) or _blocks_holder(op, hold))
            if suspect and overlap_unshared(hold.claims, claims[op]):
                pairs.append((op, hold))
                break
    return pairs


def _prefixes(name: str) -> list[str]:
    return list(itertools.accumulate(name.split("/"), lambda a, b: f"{a}/{b}"))
