"""The events of a session: outcomes of waits, losses, its end; and how a broken stream is repaired.

A stream goes on from its cursor, at any node. One that begins anew tells its index: what was queued
at or before that index is asked for again by its id, and grants from before it are looked at. So a
stream may be lost at any time and the answer is still true. While none can begin, what is queued is
asked for again after each attempt.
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

STALE_MOST = 10  # answers STALE_REQUEST end the trust in events: streams may be refused for ever


class Listener:
    """Reads the events of one session."""

    def __init__(self, session: Session) -> None:
        self._s = session
        self.begun = False  # a stream was begun, and what happened after `began_at` will be told
        self.began_at = 0  # index from which the present chain of cursors goes on
        self._cursor = ""
        self._doubted: list[Hold] = []  # the last one first; somebody looks unless it is empty

    async def run(self) -> None:
        """Read one stream after the other, each from where the last one broke off."""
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
            if not heard:  # there may be a proxy that lets only short answers through
                self._ask_anew()

    def _ask_anew(self) -> None:
        """Ask again for all that waits: nobody has told what became of it."""
        with self._s.lock:
            for op in self._s.batcher.forgotten.values():
                op.stale += 1  # as it would be answered
            self._repeat_waits()

    def _repeat_waits(self, until: float = math.inf) -> None:
        """Repeat the requests that were queued up to an index, which tells their outcome."""
        with self._s.lock:
            for op in self._s.batcher.unfinished.values():
                if op.waiting and op.queued_at <= until:
                    self._s.batcher.enqueue(op)
            self._s.batcher.pump()

    def follow(self) -> None:
        """After an answer, take the events there if something waits. Thousands of sessions that have
        no need of it would only add their connections to the work of a new leader."""
        if self._has_waiters():
            self._s.transport.draw_events()

    def _has_waiters(self) -> bool:
        with self._s.lock:
            return any(op.waiting for op in self._s.batcher.unfinished.values())

    def will_tell(self, op: Op) -> bool:
        """Whether an event is sure to tell the outcome of a request, should the service forget it."""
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
                if s.batcher.in_flight:  # its answer may have the grant, as new or re-entered
                    s.early[e.grant.id] = e
            elif e.kind == SessionEventKind.ENDED:
                s.lose(lost_in(e.ended), e.detail, tell=False)

    def _begin(self, index: int) -> None:
        """Events begin anew at an index: whatever happened up to there was not told.

        Requests that wait are repeated, which tells their outcome. Grants are looked at.
        """
        s = self._s
        self.begun, self.began_at = True, index
        self._repeat_waits(index)
        for hold in s.holds.values():
            self.doubt(hold)

    def doubt(self, hold: Hold) -> None:
        """Have a hold looked at if it may have ended before the place where the events begin.

        That is done with a renewal, which an ended one refuses; but a lease is for its holder alone to
        renew, so those that have one are looked at with a read.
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
        """Renew a grant to hear whether it is still held."""
        op = renew_op(hold)
        op.own = True
        self._s.batcher.enqueue(op)
        self._s.batcher.pump()

    async def _look_at_leases(self) -> None:
        """Look, one by one, whether grants with a lease whose end may not have been told are held.
        One that is not is renewed: that cannot succeed any more, and tells why it ended."""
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
                    failures += 1  # no answer; or the name was dropped, and not the grant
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
        """Whether a grant holds a name. Where more hold it than are shown it may."""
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
