"""The session's event stream: outcomes of waits, lost grants and the end of the session (HF-11.6).

A broken stream resumes from its cursor on any node. Without a usable cursor, it restarts at the
current log index, and the listener recovers anything that it may have missed. For example:

    index 10    grant A is made
    index 20    request B is queued
    index 30    the stream restarts

The listener resends B under its request ID, which returns its current outcome, and verifies that A
is still held. While no stream can be opened, it resends queued requests after each attempt.
"""

import asyncio
import contextlib
import math
from typing import Any, Protocol

from .._errors import HoldfastError, LostError, Reason
from .._gen.holdfast.v1 import lock_pb, session_pb, types_pb
from .._gen.holdfast.v1.session_pb import SessionEventKind
from .._protoconv import enum_name, lost_reason_from_proto
from .._runtime.engine import with_timeout
from .._transport.call import CallPolicy
from .._transport.endpoint import Stubs
from .._transport.retry import retry_delay
from .batch import Batcher
from .cached_hold import CachedHold
from .control import SessionControl
from .outcome import OutcomeHandler
from .requests import renew_op
from .state import Hold, Op

# STALE_REQUEST responses after which a request stops waiting for an event that may never come.
MAX_STALE_RESPONSES = 10
# Consecutive unanswered attempts after which an idle stream waits for a renewal or batch. Clients
# then reconnect in the order of their deadlines instead of all at once (HF-11.7).
MAX_IDLE_STREAM_DIALS = 2
# The limit of that wait, in seconds, so that a session with a long TTL learns of a loss promptly.
MAX_IDLE_STREAM_PAUSE = 15.0


class _Session(SessionControl, Protocol):
    @property
    def batcher(self) -> Batcher: ...
    @property
    def outcomes(self) -> OutcomeHandler: ...


class EventListener:
    """Reads the events of one session."""

    def __init__(self, session: _Session) -> None:
        self._session = session
        self.started = False  # whether any stream has delivered an event
        self.start_index = 0  # events after this log index are delivered without gaps
        self._cursor = ""
        self._responded = asyncio.Event()  # a batch or renewal succeeded since the last dial
        self._unverified: list[Hold] = []  # a stack; `_verify_leases` runs while it is not empty

    async def run(self) -> None:
        """Read events until cancelled, reconnecting from the last cursor."""
        failures = unanswered = 0
        while True:
            self._responded.clear()
            received = False
            restarted = not self._cursor
            request = session_pb.EventsRequest(session_id=self._session.id, cursor=self._cursor)

            def rpc(stubs: Stubs, request: session_pb.EventsRequest = request) -> Any:
                return stubs.session.events(request)

            failure: HoldfastError | None = None
            try:
                stream = self._session.transport.stream(rpc, events=True, awaited=self._has_waiters)
                async with contextlib.aclosing(stream):
                    async for event in stream:
                        received = True
                        self._session.check_epoch(event.cluster)
                        self._handle_event(event, restarted)
                        restarted = False
            except HoldfastError as e:
                failure = e
                if e.reason is Reason.COMPACTED:
                    self._cursor = ""
                self._session.handle_error(e)
            failures = 1 if received else failures + 1
            unanswered = 0 if received or _is_answer(failure) else unanswered + 1
            await asyncio.sleep(retry_delay(failures, failure))
            if unanswered >= MAX_IDLE_STREAM_DIALS and self._is_idle():
                with contextlib.suppress(TimeoutError):  # Only a response can add a waiter.
                    await with_timeout(self._responded.wait(), MAX_IDLE_STREAM_PAUSE)
            if not received:  # A proxy may block streams but allow unary calls.
                self._poll_waits()

    def _poll_waits(self) -> None:
        """Poll for the outcome of every queued request while no stream is available."""
        with self._session.lock:
            for op in self._session.batcher.stale_ops.values():
                op.stale_responses += 1  # Resending would return STALE_REQUEST again.
            self._resend_waits()

    def _resend_waits(self, until: float = math.inf) -> None:
        """Resend the requests queued at or before log index `until`, to learn their outcome."""
        with self._session.lock:
            for op in self._session.batcher.unfinished.values():
                if op.waiting and op.queued_at <= until:
                    self._session.batcher.send(op)

    def on_response(self) -> None:
        """Resume dialing after a batch or renewal. If a request is waiting, move the stream too.

        Idle sessions do not move, so that a new leader is not flooded with connections.
        """
        self._responded.set()
        if self._has_waiters():
            self._session.transport.move_event_stream()

    def _is_idle(self) -> bool:
        """Report whether no request, not even a stale one, awaits an event."""
        with self._session.lock:
            return not (self._has_waiters() or self._session.batcher.stale_ops)

    def _has_waiters(self) -> bool:
        with self._session.lock:
            return any(op.waiting for op in self._session.batcher.unfinished.values())

    def will_deliver_outcome(self, op: Op) -> bool:
        """Report whether the stream will deliver the outcome of a request that has become stale."""
        if op.stale_responses >= MAX_STALE_RESPONSES:
            return False
        return op.waiting and self._cursor != "" and op.queued_at > self.start_index

    def _handle_event(self, e: session_pb.EventsResponse, restarted: bool) -> None:
        session = self._session
        with session.lock:
            if session.ended is not None:
                return
            if e.cursor:
                self._cursor = e.cursor
            if restarted:
                self._on_restart(e.stamp.index if e.stamp else 0)
            if e.kind == SessionEventKind.STATE:
                if e.deadlines:
                    session.extend_deadline(e.deadlines)
            elif e.kind == SessionEventKind.OUTCOME:
                op = session.batcher.unfinished.get(e.request_id)
                if op is None:
                    op = session.batcher.stale_ops.pop(e.request_id, None)
                if op is not None:
                    session.batcher.record_response(op)
                    session.outcomes.on_outcome(op, e)
                    session.batcher.schedule_flush()
            elif e.kind == SessionEventKind.LOST and e.grant:
                hold, already_lost = (
                    session.holds.get(e.grant.id),
                    session.awaiting_loss_event.pop(e.grant.id, None),
                )
                if hold is not None:
                    hold.mark_lost(lost_reason_from_proto(e.ended), e.detail)
                elif already_lost is not None:
                    already_lost.lost = LostError(
                        already_lost.name,
                        already_lost.token,
                        lost_reason_from_proto(e.ended),
                        e.detail,
                    )
                session.pending_releases.pop(e.grant.id, None)
                # A response in flight may still report this grant as held.
                if session.batcher.in_flight:
                    session.early_events[e.grant.id] = e
            elif e.kind == SessionEventKind.RELEASE_REQUESTED and e.grant:
                self._on_release_requested(e, e.grant)
            elif e.kind == SessionEventKind.ENDED:
                session.ended_by_server(enum_name(e.ended), e.detail)

    def _on_release_requested(self, e: session_pb.EventsResponse, grant: types_pb.Grant) -> None:
        session = self._session
        if (hold := session.holds.get(grant.id)) is not None:
            hold.request_release(grant.release_requested)
        elif session.batcher.in_flight and session.early_events.get(grant.id, e).kind == e.kind:
            session.early_events[grant.id] = e  # It never replaces a LOST event.

    def _on_restart(self, index: int) -> None:
        """Recover from a stream restart: events up to `index` may have been missed."""
        session = self._session
        self.started, self.start_index = True, index
        self._resend_waits(index)
        for hold in session.holds.values():
            self.verify(hold)

    def verify(self, hold: Hold) -> None:
        """Verify a hold if it may have ended before the stream started.

        A renewal does this, because it fails for an ended grant. Only the application may extend a
        lease, so grants with a lease are verified by a read instead.
        """
        if not self.started or hold.granted_at >= self.start_index:
            return
        if isinstance(hold, CachedHold) and not hold.confirmed:
            return  # A renewal would clear its mark. It is released or confirmed within a second.
        if hold.lease_ms == 0:
            self._verify_by_renewal(hold)
            return
        if not self._unverified:
            self._session.spawn(self._verify_leases())
        if not hold.unverified_until:
            self._unverified.append(hold)
        hold.unverified_until = self.start_index

    def _verify_by_renewal(self, hold: Hold) -> None:
        """Renew a grant to find out whether it is still held."""
        op = renew_op(hold)
        op.internal = True
        self._session.batcher.send(op)

    async def _verify_leases(self) -> None:
        """Verify leased grants one at a time.

        A grant that is missing from its lock is renewed. The renewal must fail, and its error
        reports why the grant ended.
        """
        failures = 0
        while True:
            hold, index, name = self._next_unverified()
            if hold is None:
                return
            failure: HoldfastError | None = None
            held = True
            try:
                held = await self._may_be_held(name, hold.id)
            except HoldfastError as e:
                failure = e
            with self._session.lock:
                if failure is not None or (
                    not held and (hold.conversions or not hold.has_name(name))
                ):
                    failures += 1  # The read failed, or only this name was dropped.
                else:
                    failures = 0
                    if hold.unverified_until == index:
                        hold.unverified_until = 0
                    if not held:
                        self._verify_by_renewal(hold)
            if failures:
                await asyncio.sleep(retry_delay(failures, failure))

    def _next_unverified(self) -> tuple[Hold | None, int, str]:
        with self._session.lock:
            while self._unverified:
                if (hold := self._unverified[-1]).unverified_until:
                    return hold, hold.unverified_until, hold.claims[0].name
                self._unverified.pop()
            return None, 0, ""

    async def _may_be_held(self, name: str, grant_id: int) -> bool:
        """Report whether a grant may hold a name. A truncated list of holders is inconclusive."""
        lock = await self.read_lock(name)
        if any(holder.grant is not None and holder.grant.id == grant_id for holder in lock.holders):
            return True
        return bool(lock.holders_total > len(lock.holders))

    async def read_lock(self, name: str) -> lock_pb.Lock:
        """Make one attempt to read a lock."""
        request = lock_pb.GetLockRequest(name=name, namespace=self._session.namespace)

        def rpc(stubs: Stubs) -> Any:
            return stubs.lock.get_lock(request)

        response, _ = await self._session.transport.call_once(CallPolicy(), rpc)
        return response.lock or lock_pb.Lock()


def _is_answer(e: HoldfastError | None) -> bool:
    """Report whether a node ended a stream, as opposed to the network or a proxy."""
    return e is None or (e.__cause__ is None and not e._unreachable)
