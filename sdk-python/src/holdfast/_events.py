"""The session's event stream: outcomes of waits, lost grants and the end of the session (HF-11.6).

A broken stream resumes from its cursor on any node. Without a usable cursor, it restarts at the
current log index, and the listener recovers anything that it may have missed. For example:

    index 10    grant A is made
    index 20    request B is queued
    index 30    the stream restarts

The listener resends B under its request ID, which returns its current outcome, and verifies that A
is still held. While no stream can be opened, it resends queued requests after each attempt.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from typing import TYPE_CHECKING, Any

from ._convert import lost_in
from ._errors import CompactedError, HoldfastError, LostError
from ._gen.holdfast.v1 import lock_pb, session_pb
from ._gen.holdfast.v1.session_pb import SessionEventKind
from ._hold import Hold, renew_op
from ._node import Clients
from ._retry import pause
from ._transport import Kind

if TYPE_CHECKING:
    from ._batch import Op
    from ._session import Session

# STALE_REQUEST responses after which a request stops waiting for an event that may never come.
STALE_MOST = 10


class Listener:
    """Reads the events of one session."""

    def __init__(self, session: Session) -> None:
        self._s = session
        self.begun = False  # whether any stream has delivered an event
        self.began_at = 0  # events after this log index are delivered without gaps
        self._cursor = ""
        self._doubted: list[Hold] = []  # a stack; `_verify_leases` runs while it is not empty

    async def run(self) -> None:
        """Read events until cancelled, reconnecting from the last cursor."""
        failures = 0
        while True:
            heard = False
            anew = not self._cursor
            request = session_pb.EventsRequest(session_id=self._s.id, cursor=self._cursor)

            def begin(n: Clients, request: session_pb.EventsRequest = request) -> Any:
                return n.session.events(request)

            failure: HoldfastError | None = None
            try:
                stream = self._s.transport.stream(begin, events=True, awaited=self._has_waiters)
                async with contextlib.aclosing(stream):
                    async for event in stream:
                        heard = True
                        self._s.same_history(event.cluster)
                        self._take(event, anew)
                        anew = False
            except HoldfastError as e:
                failure = e
                if isinstance(e, CompactedError):
                    self._cursor = ""
                self._s.refused(e)
            failures = 1 if heard else failures + 1
            await asyncio.sleep(pause(failures, failure))
            if not heard:  # A proxy may block streams but allow unary calls.
                self._ask_anew()

    def _ask_anew(self) -> None:
        """Poll for the outcome of every queued request while no stream is available."""
        with self._s.lock:
            for op in self._s.batcher.forgotten.values():
                op.stale += 1  # Resending would return STALE_REQUEST again.
            self._repeat_waits()

    def _repeat_waits(self, until: float = math.inf) -> None:
        """Resend the requests queued at or before log index `until`, to learn their outcome."""
        with self._s.lock:
            for op in self._s.batcher.unfinished.values():
                if op.waiting and op.queued_at <= until:
                    self._s.batcher.enqueue(op)
            self._s.batcher.pump()

    def follow(self) -> None:
        """Move the stream to the endpoint that responded last, if a request is waiting.

        Idle sessions do not move, so that a new leader is not flooded with connections.
        """
        if self._has_waiters():
            self._s.transport.draw_events()

    def _has_waiters(self) -> bool:
        with self._s.lock:
            return any(op.waiting for op in self._s.batcher.unfinished.values())

    def will_tell(self, op: Op) -> bool:
        """Report whether the stream will deliver the outcome of a request that has become stale."""
        if op.stale >= STALE_MOST:
            return False
        return op.waiting and self._cursor != "" and op.queued_at > self.began_at

    def _take(self, e: session_pb.EventsResponse, anew: bool) -> None:
        s = self._s
        with s.lock:
            if s.ended is not None:
                return
            if e.cursor:
                self._cursor = e.cursor
            if anew:
                self._begin(e.stamp.index if e.stamp else 0)
            if e.kind == SessionEventKind.STATE:
                if e.deadlines:
                    s.raise_deadline(e.deadlines)
            elif e.kind == SessionEventKind.OUTCOME:
                op = s.batcher.unfinished.get(e.request_id)
                if op is None:
                    op = s.batcher.forgotten.pop(e.request_id, None)
                if op is not None:
                    s.batcher.answered(op)
                    s.outcomes.outcome(op, e)
                    s.batcher.pump()
            elif e.kind == SessionEventKind.LOST and e.grant:
                hold, wordless = s.holds.get(e.grant.id), s.wordless.pop(e.grant.id, None)
                if hold is not None:
                    hold.lose(lost_in(e.ended), e.detail)
                elif wordless is not None:
                    wordless.lost = LostError(
                        wordless.name, wordless.token, lost_in(e.ended), e.detail
                    )
                s.forsaken.pop(e.grant.id, None)
                if s.batcher.in_flight:  # A response in flight may still report this grant as held.
                    s.early[e.grant.id] = e
            elif e.kind == SessionEventKind.ENDED:
                s.lose(lost_in(e.ended), e.detail, tell=False)

    def _begin(self, index: int) -> None:
        """Recover from a stream restart: events up to `index` may have been missed."""
        s = self._s
        self.begun, self.began_at = True, index
        self._repeat_waits(index)
        for hold in s.holds.values():
            self.doubt(hold)

    def doubt(self, hold: Hold) -> None:
        """Verify a hold if it may have ended before the stream started.

        A renewal does this, because it fails for an ended grant. Only the application may extend a
        lease, so grants with a lease are verified by a read instead.
        """
        if not self.begun or hold.granted_at >= self.began_at:
            return
        if hold.lease_ms == 0:
            self._ask_after(hold)
            return
        if not self._doubted:
            self._s.spawn(self._look_at_leases())
        if not hold.untold:
            self._doubted.append(hold)
        hold.untold = self.began_at

    def _ask_after(self, hold: Hold) -> None:
        """Renew a grant to find out whether it is still held."""
        op = renew_op(hold)
        op.own = True
        self._s.batcher.enqueue(op)
        self._s.batcher.pump()

    async def _look_at_leases(self) -> None:
        """Verify leased grants one at a time.

        A grant that is missing from its lock is renewed. The renewal must fail, and its error
        reports why the grant ended.
        """
        failures = 0
        while True:
            hold, index, name = self._untold()
            if hold is None:
                return
            failure: HoldfastError | None = None
            held = True
            try:
                held = await self._looks_held(name, hold.id)
            except HoldfastError as e:
                failure = e
            with self._s.lock:
                if failure is not None or (not held and (hold.turns or not hold.names(name))):
                    failures += 1  # The read failed, or only this name was dropped.
                else:
                    failures = 0
                    if hold.untold == index:
                        hold.untold = 0
                    if not held:
                        self._ask_after(hold)
            if failures:
                await asyncio.sleep(pause(failures, failure))

    def _untold(self) -> tuple[Hold | None, int, str]:
        with self._s.lock:
            while self._doubted:
                if (hold := self._doubted[-1]).untold:
                    return hold, hold.untold, hold.claims[0].name
                self._doubted.pop()
            return None, 0, ""

    async def _looks_held(self, name: str, grant_id: int) -> bool:
        """Report whether a grant may hold a name. A truncated list of holders is inconclusive."""
        lock = await self.read_lock(name)
        if any(h.grant is not None and h.grant.id == grant_id for h in lock.holders):
            return True
        return bool(lock.holders_total > len(lock.holders))

    async def read_lock(self, name: str) -> lock_pb.Lock:
        """Make one attempt to read a lock."""
        request = lock_pb.GetLockRequest(name=name, namespace=self._s.namespace)

        def ask(n: Clients) -> Any:
            return n.lock.get_lock(request)

        answer, _ = await self._s.transport.once(Kind(), ask)
        return answer.lock or lock_pb.Lock()
