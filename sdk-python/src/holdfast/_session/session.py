"""A session's lifecycle and local deadlines (HF-2.9, HF-11.2, HF-11.3).

The server reports deadlines in cluster time. Each response provides an anchor for converting them
to the local clock: when the request was sent, cluster time had not passed the response's stamp. For
example:

    request sent at local time      100 s
    response stamp                  cluster time 1 s
    session deadline                cluster time 31 s
    locally valid until             100 + (31 - 1) * 0.99 - 0.05 = 129.65 s

The factor allows for 1% of clock drift. The margin is two round trips, but at least 50 ms.
"""

import asyncio
import logging
import threading
import weakref
from collections.abc import Callable, Coroutine, Iterator
from typing import Any, cast

from .._errors import HoldfastError, LostError, LostReason, Reason, closed_error, error
from .._gen.holdfast.v1 import session_pb, types_pb
from .._protoconv import lost_reason_from_name
from .._runtime.clock import Clock
from .._runtime.engine import Engine, Job, Latch, with_timeout
from .._runtime.threads import native_rlock
from .._transport.call import CallPolicy, Timing
from .._transport.endpoint import Stubs
from .._transport.transport import Transport
from .batch import Batcher
from .cache import GrantCache
from .direct import DirectSender
from .downgrade import DowngradeTracker
from .events import EventListener
from .hold_index import DeadlineHeap
from .keepalive import KeepAlive
from .orphans import OrphanReaper
from .outcome import OutcomeHandler
from .slow_waits import warn_about_slow_waits
from .state import CacheTicket, HandleState, Hold, OpKind, OwnerState

MIN_MARGIN = 50 * 10**6  # ns
MIN_NS_PER_CLUSTER_MS = 990_000
"""The min local nanoseconds per millisecond of cluster time, given 1% of drift (HF-2.9)."""
MAX_CHECK_INTERVAL = 10**9  # ns; bounded because timers stop while the machine is suspended
CLOSE_TIMEOUT = 5.0  # seconds spent trying to report a lost session to the server
SETTLE_TIMEOUT = 2.0  # seconds that a close waits for releases and cancellations
CLOSE_POLL_INTERVAL = 0.01  # seconds
MAX_LOGGED_LOCKS = 16


class Session:
    """An open session. Local times and durations are in nanoseconds unless stated otherwise.

    `lock` guards the session, its components, holds and operations, and any thread may take it.
    Nothing blocks and no application code runs while it is held. The sessions of a client share it,
    because a grant can inherit the token of a borrowed grant.
    """

    def __init__(
        self,
        response: session_pb.OpenSessionResponse,
        timing: Timing,
        *,
        engine: Engine,
        transport: Transport,
        lock: threading.RLock,
        clock: Clock,
        log: logging.Logger,
        namespace: str,
        ttl: float,
        margin: float,
        on_loss: Callable[[Hold], None],
    ) -> None:
        self.engine, self.transport, self.clock, self._log = engine, transport, clock, log
        self.namespace = namespace
        self.id = response.session_id
        self.epoch = response.cluster.epoch if response.cluster else 0
        granted_ttl = response.ttl
        self.ttl = (
            (granted_ttl.seconds * 10**9 + granted_ttl.nanos) if granted_ttl else int(ttl * 1e9)
        )
        self._margin = int(margin * 1e9)
        self._on_loss = on_loss
        self._unreported_losses: list[Hold] = []

        self.lock = lock
        self.ended: HoldfastError | None = None  # None while the session is live
        self.ended_with_locks = False
        self.ended_with_waits = False  # whether a request was queued at the server
        self.finished = Latch()
        # Tells the server of a loss or an exit. It is set with `ended`, and a shutdown waits for it.
        self.close_job: Job[None] | None = None
        self._anchor: int | None = None  # max over all responses of send time - 0.99 * stamp
        self.expires_ms = 0  # deadline in cluster time, ms
        self.renewed_at = 0  # send time of the latest request known to have renewed the session
        # Smoothed round-trip time. The first call also had to connect (HF-11.2).
        self.rtt = min(timing.elapsed, self.ttl // 10)
        self.at_risk = Latch()  # set while a renewal is overdue
        self.next_check = 0  # when check_deadlines runs next
        self._timer: asyncio.TimerHandle | None = None

        self._last_owner_key = 0
        self.holds: dict[int, Hold] = {}
        self.deadline_heap: DeadlineHeap[Hold] = DeadlineHeap()
        # The last LOST or RELEASE_REQUESTED event by grant ID, kept while a response in flight may
        # still report the grant.
        self.early_events: dict[int, session_pb.EventsResponse] = {}
        self.pending_releases: dict[int, Hold] = {}
        """Grants that have expired locally, until the server confirms that they have ended."""
        self.awaiting_loss_event: weakref.WeakValueDictionary[int, Hold] = (
            weakref.WeakValueDictionary()
        )
        """Holds reported lost by a conversion result. The LOST event will supply the details."""

        self._tasks: set[asyncio.Task[Any]] = set()
        self.batcher = Batcher(self)
        self.cache = GrantCache(self)
        self.direct = DirectSender(self)
        self.downgrades = DowngradeTracker(self.batcher)
        self.outcomes = OutcomeHandler(self)
        self.listener = EventListener(self)
        self.orphans = OrphanReaper(self)
        self.keepalive = KeepAlive(self)
        self.update_anchor(timing, response.stamp, response.deadlines)

    def start(self) -> None:
        """Start the background tasks. Must be called on the engine thread."""
        self.spawn(self.keepalive.run())
        self.spawn(self.listener.run())
        self.spawn(warn_about_slow_waits(self, self._log))
        self.check_deadlines()

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start a task that is cancelled with the session. Must be called on the engine thread."""
        task = self.engine.spawn(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        if self.ended is not None:
            task.cancel()
        return task

    def lock_held_by_caller(self) -> bool:
        """Report whether the caller is a signal handler that interrupted the holder of `lock`.

        Such a caller must not wait for the engine, which needs the lock.
        """
        return bool(self.lock._is_owned())  # type: ignore[attr-defined]

    def new_owner(self) -> OwnerState:
        """Create an owner whose key is never reused within the session (HF-11.5)."""
        with self.lock:
            self._last_owner_key += 1
            return OwnerState(self, str(self._last_owner_key))

    # Deadlines.

    def update_anchor(
        self, timing: Timing, stamp: types_pb.Stamp | None, deadlines: types_pb.Deadlines | None
    ) -> None:
        """Update the clock anchor, round-trip time and deadline from a response.

        Every anchor yields a safe lower bound for every deadline, so only the greatest is kept
        (HF-2.9).
        """
        if stamp is None:
            return
        with self.lock:
            anchor = timing.sent - stamp.time_ms * MIN_NS_PER_CLUSTER_MS
            if self._anchor is None or anchor > self._anchor:
                self._anchor = anchor
            self.rtt += (timing.elapsed - self.rtt) // 8
            if deadlines is None:
                return
            self.extend_deadline(deadlines)
            if deadlines.session_ms > 0 and timing.sent >= self.renewed_at:
                self.renewed_at = timing.sent
                if self.at_risk.is_set():
                    self.at_risk = Latch()

    def extend_deadline(self, deadlines: types_pb.Deadlines) -> None:
        """Advance the session deadline. It never moves backwards."""
        self.expires_ms = max(self.expires_ms, deadlines.session_ms)

    def valid_until(self, deadline_ms: int) -> int:
        """Convert a deadline in cluster time to a conservative local deadline."""
        margin = max(MIN_MARGIN, 2 * self.rtt) + self._margin
        return (self._anchor or 0) + deadline_ms * MIN_NS_PER_CLUSTER_MS - margin

    def is_live(self) -> bool:
        """Report whether the session can be used. After a pause, the timer may not have run yet."""
        if self.ended is None and self.valid_until(self.expires_ms) <= self.clock():
            with self.lock:  # A renewal may be halfway through its update.
                if self.valid_until(self.expires_ms) <= self.clock():
                    self.expire()
        return self.ended is None

    def check_deadlines(self) -> None:
        """Check the deadlines and schedule the next check. Must be called on the engine thread."""
        if self._timer is not None:
            self._timer.cancel()
        self.direct.watch()
        delay = self.check_deadlines_once()
        if delay is not None:
            self._timer = self.engine.loop.call_later(delay / 1e9, self.check_deadlines)

    def check_deadlines_once(self) -> int | None:
        """Signal an overdue renewal, and mark an expired session or grant as lost.

        Returns the nanoseconds until the next check, or None if the session has ended.
        """
        with self.lock:
            now = self.clock()
            if self.ended is not None:
                if not self.finished.is_set():  # end() was interrupted.
                    self.end(self.ended, LostReason.EXPIRED, self.ended.message)
                return None
            if self.valid_until(self.expires_ms) <= now:
                self.expire()
                return None
            overdue = self.renewed_at + self.ttl // 2
            if not self.at_risk.is_set() and overdue <= now:
                self.at_risk.set()
                for state in [state for hold in self.holds.values() for state in hold.handles]:
                    for callback in state.at_risk_callbacks:
                        self.engine.call_soon(callback)
                self.engine.call_soon(
                    self._log.warning,
                    "locks are at risk: session %d was last renewed %.1f s ago: %s",
                    self.id,
                    (now - self.renewed_at) / 1e9,
                    self.transport.last_error,
                )
            next_check = min(now + MAX_CHECK_INTERVAL, self.valid_until(self.expires_ms))
            if not self.at_risk.is_set():
                next_check = min(next_check, overdue)
            while (first := self.deadline_heap.first()) is not None:
                if first.check() is None and not first.released:
                    next_check = min(next_check, first.valid_until())
                    break
                first.mark_lost(LostReason.EXPIRED, "")  # Completes an interrupted call.
                self.deadline_heap.discard(first)
            next_check = min(next_check, self.cache.run_timers(now) or next_check)
            self.next_check = max(next_check, now + 10**6)
            return self.next_check - now

    def reschedule_check(self) -> None:
        """Check again soon, because a new deadline precedes the next scheduled check."""
        self.engine.call_soon(self.check_deadlines)

    # Termination.

    def handle_error(self, e: HoldfastError) -> None:
        """Mark the session as lost if a call's error shows that it has ended."""
        with self.lock:
            if e.reason is Reason.SESSION_EXPIRED:
                self.ended_by_server(e.ended, e.message)
            elif e.reason is Reason.SESSION_NOT_FOUND:
                self.mark_lost(LostReason.FORKED, e.message, notify_server=False)

    def check_epoch(self, ref: types_pb.ClusterRef | None) -> None:
        """End the session if the cluster was restored since it was opened (HF-6.2)."""
        if ref is not None and ref.cluster_id and ref.epoch > self.epoch:
            with self.lock:
                self.mark_lost(
                    LostReason.FORKED,
                    f"the cluster was restored (epoch {ref.epoch})",
                    notify_server=False,
                )

    def expire(self) -> None:
        """Mark the session as lost because its local deadline has passed."""
        detail = "the session was not renewed in time"
        if (e := self.keepalive.last_error) is not None:
            detail += f": {e.reason.value}: {e}"
        self.mark_lost(LostReason.EXPIRED, detail, notify_server=True)

    def ended_by_server(self, ended: str, detail: str) -> None:
        """Handle the server's report that the session has ended. `ended` names the `EndReason`."""
        if ended != "MOVED":
            self.mark_lost(lost_reason_from_name(ended), detail, notify_server=False)
            return
        detail = "the namespace is moving to another cluster"
        cause = error(Reason.SESSION_EXPIRED, f"session {self.id} has ended: {detail}")
        cause.ended = ended
        with self.lock:
            if self.ended is None:
                self.end(cause, LostReason.REVOKED, detail)
                self.engine.call_soon(self._log.info, cause.message)

    def mark_lost(self, reason: LostReason, detail: str, *, notify_server: bool) -> None:
        """End the session permanently: its grants are lost and its operations fail.

        With `notify_server`, also abandon it on the server, so that waiters need not wait for its
        expiry.
        """
        why = f"{reason.value}: {detail}" if detail else reason.value
        with self.lock:
            if self.ended is not None:
                return
            cause = error(Reason.SESSION_EXPIRED, f"session {self.id} is lost: {why}")
            self.end(cause, reason, detail)
            if notify_server:
                self.close_job = self.engine.job(self._abandon())
        in_use = self.ended_with_locks or self.ended_with_waits
        log = self._log.error if in_use else self._log.info
        self.engine.call_soon(log, "session %d is lost: %s", self.id, why)

    async def _abandon(self) -> None:
        try:
            await with_timeout(self.close_at_server(abandon=True), CLOSE_TIMEOUT)
        except (TimeoutError, HoldfastError) as e:  # The session will expire instead.
            self._log.info("failed to abandon session %d: %s", self.id, e)

    def end(self, cause: HoldfastError, reason: LostReason, detail: str) -> None:
        """End the session locally, without contacting the server."""
        self.ended_with_locks |= any(self.handles())
        self.ended_with_waits |= any(op.waiting for op in self.batcher.outstanding())
        self.ended = cause
        for hold in list(self.holds.values()):
            hold.mark_lost(reason, detail)
        self.batcher.fail_all(cause)
        self.cache.close()
        self.engine.call_soon(self._cancel_tasks)
        self.finished.set()

    def _cancel_tasks(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        for task in list(self._tasks):
            task.cancel()

    def notify_loss(self, hold: Hold) -> None:
        """Notify telemetry and the handles of a lost hold, unless it is an idle cached grant."""
        if not hold.handles:
            return
        if not self._unreported_losses:  # One wakeup serves all the holds of a session that ends.
            self.engine.call_soon(self._report_losses)
        self._unreported_losses.append(hold)
        for state in list(hold.handles):
            state.loss.set()

    def _report_losses(self) -> None:
        with self.lock:
            holds, self._unreported_losses = self._unreported_losses, []
        for hold in holds:
            self._on_loss(hold)

    def handles(self) -> Iterator[HandleState]:
        """Iterate over the handles that are neither released nor lost. Requires `lock`."""
        return (s for hold in self.holds.values() for s in hold.handles if not s.internal)

    def abort_waits(self, *, keep_nested: bool) -> None:
        """Fail waiting acquires and conversions, and release idle grants, for a close (HF-11.9)."""
        with self.lock:
            self.cache.close()
            for op in self.batcher.outstanding():
                waits = op.kind is OpKind.ACQUIRE or (op.kind is OpKind.CONVERT and not keep_nested)
                if waits and not op.abandoned and not (keep_nested and op.nested):
                    self.batcher.abort(op, closed_error())

    async def close(self, *, release: bool) -> None:
        """End the session. Must run on the engine thread.

        If handles remain and `release` is False, they are lost and their grants are left to expire.
        """
        detail = "the client was closed"
        with self.lock:
            if self.ended is not None:
                return
            kept = [] if release else [hold for hold in self.holds.values() if hold.handles]
            self.end(closed_error(), LostReason.CLOSED, detail)
        if not kept:
            await self.close_at_server(abandon=False)
            return
        self._log.warning(
            "the client was closed while it held %s; the locks will expire with session %d",
            ", ".join(hold.name for hold in kept[:MAX_LOGGED_LOCKS])
            + (f" and {len(kept) - MAX_LOGGED_LOCKS} more" if len(kept) > MAX_LOGGED_LOCKS else ""),
            self.id,
        )

    async def settle(self) -> None:
        """Wait briefly for the results of releases and cancels (HF-11.9).

        Otherwise, a grant that no caller received would keep its minimum hold, or last until the
        session expires.
        """
        loop = asyncio.get_running_loop()
        deadline = loop.time() + SETTLE_TIMEOUT
        self.direct.watch()  # A signal handler that closes the client may have interrupted it.
        while loop.time() < deadline:
            with self.lock:
                ops = self.batcher.outstanding()
                if not any(op.kind is OpKind.RELEASE or op.abandoned for op in ops):
                    return
            await asyncio.sleep(CLOSE_POLL_INTERVAL)

    async def close_at_server(self, *, abandon: bool) -> None:
        request = session_pb.CloseSessionRequest(session_id=self.id, abandon=abandon)

        def close(stubs: Stubs) -> Any:
            return stubs.session.close_session(request)

        try:
            await self.transport.call_with_retry(
                CallPolicy(control=True, bypass_breaker=True), close
            )
        except HoldfastError as e:  # A session that has already ended counts as closed.
            if e.reason not in (Reason.SESSION_EXPIRED, Reason.SESSION_NOT_FOUND):
                raise

    def after_fork(self) -> None:
        """Mark everything as lost in a forked child, without running the parent's callbacks."""
        self.lock = native_rlock()
        self.at_risk, self.finished = Latch(), Latch()
        self.cache.discard()
        detail = "locks are not inherited by a forked child"
        if self.ended is None:
            self.ended = error(Reason.SESSION_EXPIRED, f"session {self.id} is lost: {detail}")
        for hold in list(self.holds.values()):
            hold.lost = LostError(hold.name, hold.token, LostReason.FORKED, detail)
            for state in hold.handles:
                state.loss = Latch()
                state.loss.set()
            hold.conversions.clear()
        self.holds.clear()
        self.deadline_heap = DeadlineHeap()


def session_of(member: Hold | OwnerState | GrantCache | CacheTicket) -> Session:
    """Return the session of a member, which knows it only as a `SessionContext`."""
    return cast(Session, member.session)
