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

from __future__ import annotations

import asyncio
import contextlib
import logging
import random
import weakref
from collections.abc import Callable, Coroutine
from typing import Any

from ._batch import Batcher
from ._clock import Clock
from ._convert import lost_by_name
from ._engine import Engine, Job, Latch, within
from ._errors import (
    HoldfastError,
    LostError,
    LostReason,
    Reason,
    SessionExpiredError,
    SessionNotFoundError,
    error,
)
from ._events import Listener
from ._gen.holdfast.v1 import session_pb, types_pb
from ._hold import Hold, Owner
from ._holdings import TimedHolds
from ._lowering import Lowerings
from ._node import Clients
from ._outcome import Outcomes
from ._retry import backoff
from ._strays import Strays
from ._threads import native_rlock
from ._transport import ATTEMPT_TIMEOUT, Kind, Timing, Transport

MARGIN_LEAST = 50 * 10**6  # ns
RATIO = 990_000
"""The min local nanoseconds per millisecond of cluster time, given 1% of drift (HF-2.9)."""
LOOK_AT_LEAST = 10**9  # ns; bounded because timers stop while the machine is suspended
CLOSE_TIMEOUT = 5.0  # seconds spent trying to report a lost session to the server


class Session:
    """An open session. Local times and durations are in nanoseconds unless stated otherwise.

    `lock` guards the session, its components, holds and operations, and any thread may take it.
    RPCs and application code never run while it is held.
    """

    def __init__(
        self,
        answer: session_pb.OpenSessionResponse,
        at: Timing,
        *,
        engine: Engine,
        transport: Transport,
        clock: Clock,
        log: logging.Logger,
        namespace: str,
        ttl: float,
        margin: float,
        on_loss: Callable[[Hold], None],
    ) -> None:
        self.engine, self.transport, self.clock, self._log = engine, transport, clock, log
        self.namespace = namespace
        self.id = answer.session_id
        self.epoch = answer.cluster.epoch if answer.cluster else 0
        given = answer.ttl
        self.ttl = (given.seconds * 10**9 + given.nanos) if given else int(ttl * 1e9)
        self._margin = int(margin * 1e9)
        self._on_loss = on_loss

        self.lock = native_rlock()
        self.ended: HoldfastError | None = None  # None while the session is live
        self.over = Latch()
        self.telling: Job[None] | None = None  # reports a locally detected loss to the server
        self._anchor: int | None = None  # max over all responses of send time - 0.99 * stamp
        self.expires = 0  # deadline in cluster time, ms
        self.renewed = 0  # send time of the latest request known to have renewed the session
        self.trip = at.took  # smoothed round-trip time
        self.at_risk = Latch()  # set while a renewal is overdue
        self.look = 0  # when check_deadlines runs next
        self._timer: asyncio.TimerHandle | None = None

        self._owners = 0
        self.holds: dict[int, Hold] = {}
        self.timed = TimedHolds()
        # LOST events by grant ID, kept while a response in flight may still report the grant.
        self.early: dict[int, session_pb.EventsResponse] = {}
        self.forsaken: dict[int, Hold] = {}
        """Grants that have expired locally, until the server confirms that they have ended."""
        self.wordless: weakref.WeakValueDictionary[int, Hold] = weakref.WeakValueDictionary()
        """Holds reported lost by a conversion result. The LOST event will supply the details."""

        self._tasks: set[asyncio.Task[Any]] = set()
        self.batcher = Batcher(self)
        self.lowerings = Lowerings(self)
        self.outcomes = Outcomes(self)
        self.listener = Listener(self)
        self.strays = Strays(self)
        self.anchor(at, answer.stamp, answer.deadlines)

    def begin(self) -> None:
        """Start the background tasks. Must be called on the engine thread."""
        self.spawn(self._keep_alive())
        self.spawn(self.listener.run())
        self.inspect()

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        """Start a task that is cancelled with the session. Must be called on the engine thread."""
        task = self.engine.spawn(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        if self.ended is not None:
            task.cancel()

    def interrupted(self) -> bool:
        """Report whether the caller is a signal handler that interrupted the holder of `lock`.

        Such a caller must not wait for the engine, which needs the lock.
        """
        return bool(self.lock._is_owned())  # type: ignore[attr-defined]

    def new_owner(self) -> Owner:
        """Create an owner whose key is never reused within the session (HF-11.5)."""
        with self.lock:
            self._owners += 1
            return Owner(self, str(self._owners))

    # Deadlines.

    def anchor(
        self, at: Timing, stamp: types_pb.Stamp | None, d: types_pb.Deadlines | None
    ) -> None:
        """Update the clock anchor, round-trip time and deadline from a response.

        Every anchor yields a safe lower bound for every deadline, so only the greatest is kept
        (HF-2.9).
        """
        if stamp is None:
            return
        with self.lock:
            anchor = at.sent - stamp.time_ms * RATIO
            if self._anchor is None or anchor > self._anchor:
                self._anchor = anchor
            self.trip += (at.took - self.trip) // 8
            if d is None:
                return
            self.raise_deadline(d)
            if d.session_ms > 0 and at.sent >= self.renewed:
                self.renewed = at.sent
                if self.at_risk.is_set():
                    self.at_risk = Latch()

    def raise_deadline(self, d: types_pb.Deadlines) -> None:
        """Advance the session deadline. It never moves backwards."""
        self.expires = max(self.expires, d.session_ms)

    def usable(self, deadline_ms: int) -> int:
        """Convert a deadline in cluster time to a conservative local deadline."""
        margin = max(MARGIN_LEAST, 2 * self.trip) + self._margin
        return (self._anchor or 0) + deadline_ms * RATIO - margin

    def inspect(self) -> None:
        """Check the deadlines and schedule the next check. Must be called on the engine thread."""
        if self._timer is not None:
            self._timer.cancel()
        delay = self.inspect_once()
        if delay is not None:
            self._timer = self.engine.loop.call_later(delay / 1e9, self.inspect)

    def inspect_once(self) -> int | None:
        """Signal an overdue renewal, and mark an expired session or grant as lost.

        Returns the nanoseconds until the next check, or None if the session has ended.
        """
        with self.lock:
            now = self.clock()
            if self.ended is not None:
                if not self.over.is_set():  # end() was interrupted.
                    self.end(self.ended, LostReason.EXPIRED, self.ended.message)
                return None
            if self.usable(self.expires) <= now:
                self.lose(LostReason.EXPIRED, "no renewal got through in time", tell=True)
                return None
            overdue = self.renewed + self.ttl // 2
            if not self.at_risk.is_set() and overdue <= now:
                self.at_risk.set()
                for use in [use for hold in self.holds.values() for use in hold.uses]:
                    for tell in use.when_at_risk:
                        self.engine.soon(tell)
                self.engine.soon(
                    self._log.warning,
                    "renewal is overdue; locks are at risk: session %d, last %.1f s ago: %s",
                    self.id,
                    (now - self.renewed) / 1e9,
                    self.transport.last,
                )
            look = min(now + LOOK_AT_LEAST, self.usable(self.expires))
            if not self.at_risk.is_set():
                look = min(look, overdue)
            while (first := self.timed.first()) is not None:
                if first.check() is None and not first.gone:
                    look = min(look, first.usable())
                    break
                first.lose(LostReason.EXPIRED, "")  # Completes an interrupted call.
                self.timed.discard(first)
            self.look = max(look, now + 10**6)
            return self.look - now

    def nudge(self) -> None:
        """Check again soon, because a new deadline precedes the next scheduled check."""
        self.engine.soon(self.inspect)


    async def _keep_alive(self) -> None:
        """Renew the session until the task is cancelled."""
        most = max(0.1, self.ttl / 6e9)
        kind = Kind(control=True, bypass=True, timeout=min(ATTEMPT_TIMEOUT, most), most=most)

        def renew(n: Clients) -> Any:
            with self.lock:
                acked = self.batcher.acked()
            request = session_pb.RenewSessionRequest(session_id=self.id, acked=acked)
            return n.session.renew_session(request)

        failures = 0
        while True:
            if failures > 0:
                await asyncio.sleep(self.until_renewal(failures))
            else:
                await self._until_due()
            try:
                answer, at = await self.transport.once(kind, renew)
            except HoldfastError as e:
                failures += 1
                self.refused(e)
                continue
            failures = 0
            self.anchor(at, answer.stamp, answer.deadlines)
            self.same_history(answer.cluster)
            self.listener.follow()

    async def _until_due(self) -> None:
        """Sleep until a renewal is due. Any other request that renews the session postpones it.

        Wakes up every second, because timers stop while the machine is suspended.
        """
        renewed, due = -1, 0.0
        while True:
            if self.renewed != renewed:
                renewed = self.renewed
                due = self.clock() / 1e9 + self.until_renewal(0)
            left = due - self.clock() / 1e9
            if left <= 0:
                return
            await asyncio.sleep(min(left, LOOK_AT_LEAST / 1e9))

    def until_renewal(self, failures: int) -> float:
        """Return the seconds until the next renewal, given the number of consecutive failures."""
        if failures > 0:
            return min(backoff(failures), random.random() * self.ttl / 10e9)
        with self.lock:
            due = self.renewed + self.ttl / 3 * (0.9 + 0.2 * random.random())
            return (due - self.clock()) / 1e9

    # Termination.

    def refused(self, e: HoldfastError) -> None:
        """Mark the session as lost if a call's error shows that it has ended."""
        with self.lock:
            if isinstance(e, SessionExpiredError):
                self.lose(lost_by_name(e.ended), e.message, tell=False)
            elif isinstance(e, SessionNotFoundError):
                self.lose(LostReason.FORKED, e.message, tell=False)

    def same_history(self, ref: types_pb.ClusterRef | None) -> None:
        """End the session if the cluster was restored since it was opened (HF-6.2)."""
        if ref is not None and ref.cluster_id and ref.epoch > self.epoch:
            with self.lock:
                self.lose(LostReason.FORKED, f"epoch {ref.epoch} began", tell=False)

    def lose(self, reason: LostReason, detail: str, *, tell: bool) -> None:
        """End the session permanently: its grants are lost and its operations fail.

        With `notify_server`, also abandon it on the server, so that waiters need not wait for its
        expiry.
        """
        with self.lock:
            if self.ended is not None:
                return
            why = error(
                Reason.SESSION_EXPIRED, f"session {self.id} is lost: {reason.value}: {detail}"
            )
            self.end(why, reason, detail)
        message = "session %d is lost: %s: %s"
        self.engine.soon(self._log.error, message, self.id, reason.value, detail)
        if tell:
            self.telling = self.engine.job(self._tell())

    async def _tell(self) -> None:
        try:
            await within(self.close_at_server(abandon=True), CLOSE_TIMEOUT)
        except (HoldfastError, asyncio.TimeoutError) as e:  # The session will expire instead.
            self._log.info("session %d could not be given up: %s", self.id, e)

    def end(self, why: HoldfastError, reason: LostReason, detail: str) -> None:
        """End the session locally, without contacting the server."""
        self.ended = why
        for hold in list(self.holds.values()):
            hold.lose(reason, detail)
        self.batcher.fail_all(why)
        self.engine.soon(self._cancel_tasks)
        self.over.set()

    def _cancel_tasks(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        for task in list(self._tasks):
            task.cancel()

    def lost_one(self, hold: Hold) -> None:
        """Notify telemetry and the handles of a lost hold."""
        self.engine.soon(self._on_loss, hold)
        for use in list(hold.uses):
            use.loss.set()

    async def close(self) -> None:
        """End the session and release its grants. Must run on the engine thread."""
        with self.lock:
            if self.ended is not None:
                return
            self.end(
                error(Reason.CLOSED, "the client is closed"),
                LostReason.CLOSED,
                "the client was closed",
            )
        await self.close_at_server(abandon=False)

    async def close_at_server(self, *, abandon: bool) -> None:
        request = session_pb.CloseSessionRequest(session_id=self.id, abandon=abandon)

        def close(n: Clients) -> Any:
            return n.session.close_session(request)

        # A session that has already ended counts as closed.
        with contextlib.suppress(SessionExpiredError, SessionNotFoundError):
            await self.transport.retrying(Kind(control=True, bypass=True), close)

    def fork(self) -> None:
        """Mark everything as lost in a forked child, without running the parent's callbacks."""
        self.lock = native_rlock()
        self.at_risk, self.over = Latch(), Latch()
        detail = "this process is a fork of the one that holds it"
        if self.ended is None:
            self.ended = error(Reason.SESSION_EXPIRED, f"session {self.id} is lost: {detail}")
        for hold in list(self.holds.values()):
            hold.lost = LostError(hold.name, hold.token, LostReason.FORKED, detail)
            for use in hold.uses:
                use.loss = Latch()
                use.loss.set()
            hold.turns.clear()
        self.holds.clear()
        self.timed = TimedHolds()
