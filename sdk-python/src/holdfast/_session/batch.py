"""Batches a session's operations into `Execute` calls, and retries them (HF-11.6).

An operation is sent immediately if no batch is in flight. Otherwise it waits for that batch to
return, unless 32 operations have accumulated or the batch is older than two round trips. For
example:

    submit a          batch 1 = [a], request ID 1
    submit b, c       both wait for batch 1
    batch 1 fails     after a backoff, batch 2 = [a, b, c], request IDs 1, 2, 3

Retries keep their request ID, so the server executes `a` at most once (HF-7.1).

The session lock guards all state. The engine sends the batches, except those of `direct.py`.
"""

import asyncio
from collections import OrderedDict
from typing import Protocol

from .._errors import HoldfastError, Reason, copy_error, error, has_reason, retryable
from .._gen.holdfast.v1 import lock_pb
from .._protoconv import duration_from_proto, duration_to_proto, error_from_proto
from .._transport.call import CallPolicy, Timing
from .._transport.command import Command
from .._transport.direct import DirectCall
from .._transport.retry import retry_delay
from .control import Direct, Listener, Orphans, Outcomes, SessionControl
from .downgrade import DowngradeTracker
from .requests import MIN_WAIT
from .retry_rules import asks_for_more, is_mandatory, is_obsolete, strip_batch_path
from .state import Op, OpKind

MAX_IN_FLIGHT = 2  # batches per session
MIN_SECOND_BATCH_OPS = 32  # operations needed to send a second batch immediately
MIN_SECOND_BATCH_DELAY = 10**6  # ns before a smaller second batch may be sent
REQUEST_ID_WINDOW = 512  # max span of request IDs, from the oldest without a response (HF-7.2)
MAX_BATCH_OPS = 1024
MAX_BATCH_BYTES = 200 << 10  # the server's limit is 256 KiB


BYPASS_BREAKER = {OpKind.RELEASE, OpKind.RENEW, OpKind.CANCEL}


class _Session(SessionControl, Protocol):
    @property
    def direct(self) -> Direct: ...
    @property
    def downgrades(self) -> DowngradeTracker: ...
    @property
    def listener(self) -> Listener: ...
    @property
    def outcomes(self) -> Outcomes: ...
    @property
    def orphans(self) -> Orphans: ...


class Batcher:
    """Tracks a session's operations from submission to their final result."""

    def __init__(self, session: _Session) -> None:
        self._session = session
        self._retry_queue: list[Op] = []  # retries and cancels, which are sent first
        self._new_queue: list[Op] = []  # operations that have no request ID yet
        self._attempts = 0  # batches in flight on the engine
        self._concurrent = False  # whether the latest batch had several operations
        self._paused = False
        self._failures = 0
        self.last_id = 0
        self._scheduled = False
        self._last_sent_at = 0  # when the latest batch was sent, ns
        self._flush_timer: asyncio.TimerHandle | None = None  # fires when that batch is overdue
        # Both are ordered by request ID. A QUEUED response removes an operation from the first only.
        self._awaiting_response: OrderedDict[int, Op] = OrderedDict()
        self.unfinished: OrderedDict[int, Op] = OrderedDict()
        # Operations that failed with STALE_REQUEST. An event may still report their outcome.
        self.stale_ops: dict[int, Op] = {}

    @property
    def in_flight(self) -> int:
        return self._attempts + (self._session.direct.batch is not None)

    def submit(self, op: Op, direct: bool = False) -> None:
        """Like `send`, but fail if the session has ended. Wait on `op.done` for the result."""
        with self._session.lock:
            if self._session.ended is not None:
                raise copy_error(self._session.ended)
            self.send(op, direct)

    def send(self, op: Op, direct: bool = False) -> None:
        """Have an operation sent. With `direct`, the caller must call `DirectSender.finish` next."""
        self.enqueue(op)
        if not op.final and not (direct and self._session.direct.start(op)):
            self.schedule_flush()

    def enqueue(self, op: Op) -> None:
        if op.in_send_queue or op.final:
            return
        is_new = op.id == 0 and op.kind is not OpKind.CANCEL
        (self._new_queue if is_new else self._retry_queue).append(op)
        op.in_send_queue = True

    def has_queued(self) -> bool:
        return bool(self._new_queue or self._retry_queue)

    def is_alone(self, op: Op) -> bool:
        """Report whether a queued operation can be sent now, and no other is likely to join it."""
        busy = self._concurrent or self._paused or self._retry_queue or self._awaiting_response
        return not busy and not self.in_flight and self._new_queue == [op]

    def dequeue(self, op: Op, now: int) -> None:
        """Remove an operation for which `is_alone` was true."""
        op.in_send_queue, self._last_sent_at = False, now
        del self._new_queue[:1]

    def schedule_flush(self) -> None:
        """Schedule the queued operations to be sent from the engine thread."""
        if not self._scheduled:
            self._session.engine.call_soon(self._flush)
            # Set last: an interrupt must not leave the flag set with nothing scheduled.
            self._scheduled = True

    def _flush(self) -> None:
        with self._session.lock:
            self._scheduled = False
            self._session.direct.watch()
            while (
                self.in_flight < MAX_IN_FLIGHT and not self._paused and self._session.ended is None
            ):
                if self.in_flight > 0 and not self._may_send_second_batch():
                    return
                ops = self._next_batch()
                if not ops:
                    return
                self._last_sent_at, self._concurrent = self._session.clock(), len(ops) > 1
                self.start_attempt(ops, self.request(ops))

    def request(self, ops: list[Op]) -> lock_pb.ExecuteRequest:
        return lock_pb.ExecuteRequest(
            session_id=self._session.id,
            acked=self.acked(),
            operations=[op.message() for op in ops],
            known_deadline_ms=self._session.expires_ms,
        )

    def start_attempt(
        self, ops: list[Op], request: lock_pb.ExecuteRequest, begun: DirectCall | None = None
    ) -> asyncio.Task[None]:
        self._attempts += 1
        return self._session.spawn(self._attempt(ops, request, begun))

    def _may_send_second_batch(self) -> bool:
        """Report whether a second batch may be sent now. If not, schedule another check."""
        waiting = len(self._retry_queue) + len(self._new_queue)
        if waiting == 0 or waiting >= MIN_SECOND_BATCH_OPS:
            return waiting > 0
        delay = (
            self._last_sent_at
            + max(MIN_SECOND_BATCH_DELAY, 2 * self._session.rtt)
            - self._session.clock()
        )
        if delay <= 0:
            return True
        if self._flush_timer is None:
            self._flush_timer = self._session.engine.loop.call_later(
                delay / 1e9, self._on_flush_timer
            )
        return False

    def _on_flush_timer(self) -> None:
        self._flush_timer = None
        self._flush()

    def _next_batch(self) -> list[Op]:
        """Dequeue the next batch, assigning request IDs to new operations."""
        ops: list[Op] = []
        size = 0
        full = False
        for queue in (self._retry_queue, self._new_queue):
            taken = 0
            for op in queue:
                if op.final:
                    op.in_send_queue = False
                    taken += 1
                    continue
                if full or len(ops) == MAX_BATCH_OPS or (ops and op.send_alone):
                    break
                if ops and op.isolated != ops[0].isolated:
                    break
                size += op.size if op.trace is None else op.size + op.trace.size
                if ops and size > MAX_BATCH_BYTES:
                    break
                if op.id == 0 and op.kind is not OpKind.CANCEL and not self.assign_id(op):
                    break
                op.in_send_queue = False
                ops.append(op)
                taken += 1
                full = op.send_alone
            del queue[:taken]
        return ops

    def assign_id(self, op: Op) -> bool:
        """Assign the next request ID. Returns False if the ID window is full."""
        if (
            self._awaiting_response
            and self.last_id + 1 >= next(iter(self._awaiting_response)) + REQUEST_ID_WINDOW
        ):
            return False
        n = op.request.request_id = self.last_id + 1
        # One statement, so that an interrupt cannot split it.
        self.last_id, op.id, self._awaiting_response[n], self.unfinished[n] = n, n, op, op
        return True

    def acked(self) -> int:
        """Return the highest ID up to which every request has a final result."""
        return next(iter(self.unfinished)) - 1 if self.unfinished else self.last_id

    async def _attempt(
        self, ops: list[Op], request: lock_pb.ExecuteRequest, begun: DirectCall | None
    ) -> None:
        """Make one attempt to send a batch. Operations to be retried are requeued."""
        policy = CallPolicy(batch=True, bypass_breaker=any(op.kind in BYPASS_BREAKER for op in ops))
        execute = Command(
            lambda stubs: begun.resume() if begun and begun.open else stubs.lock.execute(request)
        )
        for op in ops:
            op.attempt = execute
        failure: HoldfastError | None = None
        response: lock_pb.ExecuteResponse | None = None
        try:
            response, timing = await self._session.transport.call_once(policy, execute, begun)
            if len(response.results) != len(ops):
                failure = error(
                    Reason.INTERNAL,
                    f"expected {len(ops)} results, got {len(response.results)}",
                )
                failure._permanent = True
        except HoldfastError as e:
            failure = e
        if failure is not None:
            self._session.handle_error(failure)
        elif response is not None:
            self._session.check_epoch(response.cluster)
            self._session.transport.throttle.extend(duration_from_proto(response.throttle_time))
        with self._session.lock:
            self._attempts -= 1
            for op in ops:
                op.attempt = None
                op.may_have_applied |= failure is not None and execute.uncertain
                op.uncertain |= failure is not None and response is not None  # results are missing
            if self._session.ended is not None:
                return  # Ending the session has already failed every operation.
            if failure is None and response is not None:
                self.apply_response(ops, response, timing)
                self._session.listener.on_response()
            elif failure is not None:
                self._on_batch_error(ops, failure)
            if self.in_flight == 0:
                self._session.early_events.clear()
        self._flush()

    def apply_response(
        self, ops: list[Op], response: lock_pb.ExecuteResponse, timing: Timing
    ) -> None:
        stamps = []
        for r in response.results:
            if r.result is not None and r.result.field != "error" and r.result.value.stamp:
                stamps.append(r.result.value.stamp)
        earliest = min(stamps, key=lambda stamp: stamp.time_ms, default=None)
        self._session.update_anchor(timing, earliest, response.deadlines)
        self._failures = 0
        for op, r in zip(ops, response.results):
            if r.result is None:
                err = error(Reason.INTERNAL, op.label + ": unknown result type in the response")
                self.finish(op, err)
            elif r.result.field == "error":
                e = error_from_proto(r.result.value)
                if e.reason is Reason.SESSION_EXPIRED:
                    self._session.ended_by_server(e.ended, e.message)
                    return
                if not op.final:
                    self._on_op_error(op, e)
            else:
                self.record_response(op)
                op.last_error = None
                if not op.final:  # An event may have delivered the outcome first.
                    self._session.outcomes.on_result(op, r.result.value)

    def _on_batch_error(self, ops: list[Op], e: HoldfastError) -> None:
        if e.reason is Reason.RATE_LIMITED:
            self._throttle(ops, e)
        elif retryable(e):
            self._retry(ops, e)
        elif e.reason is Reason.UNAUTHENTICATED:
            # Fail new requests, and keep the rest for a corrected credential (HF-11.16).
            self._retry_later([op for op in ops if is_mandatory(op) or op.waiting], e)
            for op in ops:
                if not (is_mandatory(op) or op.waiting):
                    self._reject(op, copy_error(e))
        elif len(ops) > 1:
            for op in ops:
                op.send_alone = True
            self._requeue(ops)
        else:
            self._reject(ops[0], strip_batch_path(e))

    def _on_op_error(self, op: Op, e: HoldfastError) -> None:
        op.may_have_applied |= e.reason is Reason.OUTCOME_UNKNOWN
        if e.reason is Reason.RATE_LIMITED:
            self._throttle([op], e)
        elif retryable(e):
            self._retry([op], e)
        elif e.reason is Reason.PERMISSION_DENIED or (
            e.reason is Reason.QUOTA_EXCEEDED and asks_for_more(op)
        ):
            self._reject(op, strip_batch_path(e))  # These say nothing about earlier attempts.
        elif e.reason is not Reason.STALE_REQUEST:
            self.finish(op, strip_batch_path(e))
        elif (
            asks_for_more(op) and op.rejections and not (op.uncertain or op.waiting or op.abandoned)
        ):
            # Every attempt was throttled, so a new request ID is safe.
            del self.unfinished[op.id]
            op.id = 0
            self.enqueue(op)
        elif not self._should_await_event(op):
            self.finish(op, e)

    def _throttle(self, ops: list[Op], e: HoldfastError) -> None:
        """Back off acquires outside the ID window, so that they delay nothing else (HF-11.18).

        Operations that merely shared their call are resent immediately, without them.
        """
        acquires, others = [], []
        for op in ops:
            op.uncertain |= e.__cause__ is not None  # Only Holdfast itself guarantees no effect.
            if asks_for_more(op):
                self.record_response(op)
                acquires.append(op)
            else:
                op.isolated = True
                others.append(op)
        self._retry_later(acquires or others, e)
        if acquires:
            self._requeue(others)

    def _should_await_event(self, op: Op) -> bool:
        """Count a STALE_REQUEST response, and report whether to keep waiting for an event."""
        op.stale_responses += 1
        return self._session.listener.will_deliver_outcome(op)

    def _retry(self, ops: list[Op], e: HoldfastError | None) -> None:
        """Requeue operations at the front, and pause all sending for a backoff."""
        for op in ops:
            op.last_error, op.uncertain = e, True
        self._requeue(ops)
        if self._paused:
            return
        self._failures += 1
        self._paused = True

        def resume() -> None:
            self._paused = False
            self._flush()

        self._session.engine.loop.call_later(retry_delay(self._failures, e), resume)

    def _retry_later(self, ops: list[Op], e: HoldfastError | None) -> None:
        """Retry operations after their own backoff, without delaying others."""
        if not ops:
            return
        delay = retry_delay(ops[0].rejections + 1, e)
        for op in ops:
            op.last_error = e
            op.rejections += 1
            op.parked = asks_for_more(op) and not (op.uncertain or op.waiting)
            if op.parked and op.abandoned:
                self.finish(op, e)
        ops = [op for op in ops if self._charge_wait(op, delay, e)]

        def resume() -> None:
            with self._session.lock:
                for op in ops:
                    op.parked = False
                    if self._session.ended is None and not is_obsolete(op):
                        self.enqueue(op)
            self._flush()

        self._session.engine.loop.call_later(delay, resume)

    def _charge_wait(self, op: Op, delay: float, e: HoldfastError | None) -> bool:
        """Count a backoff against the wait limit of a parked acquire (HF-11.18).

        Returns False if nothing remains. The acquire then fails with `e` when the limit expires.
        """
        if not op.parked or op.wait_ends_at is None:
            return True
        remaining = (op.wait_ends_at - self._session.clock()) / 1e9
        if remaining > delay:
            op.request.wait = duration_to_proto(max(remaining - delay, MIN_WAIT))
            return True

        def expire() -> None:
            with self._session.lock:
                self.finish(op, e)

        self._session.engine.loop.call_later(remaining, expire)
        return False

    def _reject(self, op: Op, e: HoldfastError | None) -> None:
        """Handle a non-retryable rejection that the server has not recorded.

        A mandatory operation must outlast it, because a credential or proxy may be corrected. Any
        other fails, and is also cancelled in the background if it may have taken effect.
        """
        if is_mandatory(op):
            self._retry_later([op], e)
        elif not (op.uncertain or op.waiting) or op.kind is OpKind.RENEW:
            self.finish(op, e)
        else:
            self.abort(op, e)

    def abort(self, op: Op, e: HoldfastError | None) -> None:
        """Fail an operation for its caller now, and cancel it in the background."""
        if not op.final:
            op.error = e
            self.abandon(op)
            op.done.set()

    def _requeue(self, ops: list[Op]) -> None:
        requeued = [op for op in ops if not op.final and not op.in_send_queue]
        for op in requeued:
            op.in_send_queue = True
        self._retry_queue[:0] = requeued

    def outstanding(self) -> list[Op]:
        """Return the operations without a final result, including unsent ones but not cancels."""
        return [*self.unfinished.values(), *self._new_queue]

    def record_response(self, op: Op) -> None:
        """Record that an operation has had a response, which may advance the ID window."""
        self._awaiting_response.pop(op.id, None)

    def finish(self, op: Op, e: HoldfastError | None) -> None:
        """Record an operation's final result and wake its caller. Idempotent."""
        if op.final:
            return
        self.record_response(op)
        self.unfinished.pop(op.id, None)
        op.final, op.error = True, op.error or e  # Keep an error that the caller has seen.
        op.parents = ()
        if has_reason(e, Reason.STALE_REQUEST) and (op.waiting or op.kind is OpKind.ACQUIRE):
            self.stale_ops[op.id] = op
            self._session.orphans.start()
        if op.kind is OpKind.RENEW and op.hold and e and e.reason is Reason.NOT_HOLDER:
            op.hold.mark_ended(e.ended)
        if op.kind is OpKind.CANCEL and e is not None and op.target is not None:
            self.finish(op.target, e)  # The target's outcome can no longer be determined.
        if op.kind is OpKind.CONVERT and op.hold is not None:
            self._session.downgrades.end(op)
            if op.abandoned and not op.passes_ticket:
                op.hold.dequeue_conversion(op.ticket)
        op.finished.set()
        op.done.set()

    def fail_all(self, e: HoldfastError) -> None:
        """Fail every unfinished operation with the same error."""
        queued = self._retry_queue + self._new_queue
        self._retry_queue, self._new_queue = [], []
        for op in queued + list(self.unfinished.values()):
            self.finish(op, e)

    def abandon(self, op: Op) -> None:
        """Cancel an operation whose caller has stopped waiting (HF-7.5)."""
        if op.final or op.abandoned:
            return
        if op.id > 0 and not op.parked and op.kind in (OpKind.ACQUIRE, OpKind.CONVERT):
            self.enqueue(Op(OpKind.CANCEL, op.owner, op.label, lock_pb.CancelRequest(), target=op))
            self.schedule_flush()
        op.abandoned = True
        if op.id == 0 or op.parked:  # The server has no trace of it.
            self.finish(op, error(Reason.CANCELLED, op.label))
