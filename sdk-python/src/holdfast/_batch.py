"""Batches a session's operations into `Execute` calls, and retries them (HF-11.6).

An operation is sent immediately if no batch is in flight. Otherwise it waits for that batch to
return, unless 32 operations have accumulated or the batch is older than two round trips. For
example:

    submit a          batch 1 = [a], request ID 1
    submit b, c       both wait for batch 1
    batch 1 fails     after a backoff, batch 2 = [a, b, c], request IDs 1, 2, 3

Retries keep their request ID, so the server executes `a` at most once (HF-7.1).

The session lock guards all state. Batches are sent from the engine thread.
"""

from __future__ import annotations

import asyncio
import enum
from collections import OrderedDict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, cast

from protobuf import Oneof

from ._convert import encoded, error_in, lost_by_name
from ._engine import Latch
from ._errors import (
    HoldfastError,
    NotHolderError,
    Reason,
    SessionExpiredError,
    StaleRequestError,
    error,
    fresh,
    retryable,
)
from ._gen.holdfast.v1 import lock_pb, types_pb
from ._node import Clients
from ._retry import pause
from ._transport import Kind, Timing
from ._types import Mode

if TYPE_CHECKING:
    from ._hold import Hold, Owner, Use
    from ._session import Session

IN_FLIGHT_MOST = 2  # batches per session
BESIDE_LEAST = 32  # operations needed to send a second batch immediately
LATE_AT_LEAST = 10**6  # ns before a smaller second batch may be sent
WINDOW = 512  # max span of request IDs, from the oldest without a response (HF-7.2)
BATCH_MOST = 1024
ID_BYTES_MOST = 32  # allowance for the IDs that are added when an operation is sent
BATCH_BYTES_MOST = 200 << 10  # the server's limit is 256 KiB


class OpKind(enum.Enum):
    ACQUIRE = "acquire"
    RELEASE = "release"
    CONVERT = "convert"
    RENEW = "renew"
    CANCEL = "cancel"


PAST_BREAKERS = {OpKind.RELEASE, OpKind.RENEW, OpKind.CANCEL}
GIVES_BACK = {OpKind.RELEASE, OpKind.CANCEL}


@dataclass(eq=False)
class Op:
    """One operation of a batch. `request` must not change once `id` is assigned."""

    kind: OpKind
    owner: Owner | None
    label: str  # for error messages
    request: Any
    target: Op | None = None  # cancel: the operation to cancel
    hold: Hold | None = None  # the grant that was acquired, or is converted or renewed
    use: Use | None = None  # acquire: the handle that receives the grant
    parents: tuple[tuple[Hold, int], ...] = ()  # acquire: parents and their tokens at submission
    # acquire: present if its grant was discarded, and set when the caller may retry
    anew: Latch | None = None
    before: Mode = Mode.EXCLUSIVE  # convert: the mode to restore on rollback
    # convert: its entry in Hold.conversions, which the caller removes unless `abandoned`
    turn: Latch | None = None

    size: int = 0  # upper bound of the encoded size in bytes
    done: Latch = field(default_factory=Latch)  # set when the caller may stop waiting
    over: Latch = field(default_factory=Latch)  # set when `final` becomes true
    id: int = 0
    solo: bool = False  # send in its own batch, to find the cause of a rejected batch
    pending: bool = False  # in one of the batcher's send queues
    waiting: bool = False  # the server has responded with QUEUED
    own: bool = False  # issued by the session itself, and retried even if rejected
    queued_at: int = 0  # log index of the QUEUED response
    queued: Latch | None = None  # if present, set by the QUEUED response
    abandoned: bool = False  # no caller is waiting for the result
    hands_over: bool = False  # the rollback of this conversion inherits `ticket`
    final: bool = False
    error: HoldfastError | None = None
    failure: HoldfastError | None = None  # error of the latest attempt
    refused: int = 0  # non-retryable failures when sent alone, e.g. from a proxy
    stale: int = 0  # number of STALE_REQUEST responses
    position: int = 0  # last reported position in the wait queue
    blockers: tuple[types_pb.Blocker, ...] = ()
    blocking: int = 0

    def message(self) -> lock_pb.Operation:
        if self.kind is OpKind.CANCEL and self.target is not None:
            self.request.request_id = self.target.id
        return lock_pb.Operation(operation=cast("Any", Oneof(self.kind.value, self.request)))

    def __post_init__(self) -> None:
        self.size = len(encoded(self.request)) + ID_BYTES_MOST


class Batcher:
    """Tracks a session's operations from submission to their final result."""

    def __init__(self, session: Session) -> None:
        self._s = session
        self._again: list[Op] = []  # retries and cancels, which are sent first
        self._fresh: list[Op] = []  # operations that have no request ID yet
        self.in_flight = 0
        self._paused = False
        self._failures = 0
        self.last_id = 0
        self._scheduled = False
        self._sent = 0  # when the latest batch was sent, ns
        self._hurry: asyncio.TimerHandle | None = None  # fires when that batch is overdue
        # Both are ordered by request ID. A QUEUED response removes an operation from the first only.
        self._unanswered: OrderedDict[int, Op] = OrderedDict()
        self.unfinished: OrderedDict[int, Op] = OrderedDict()
        # Operations that failed with STALE_REQUEST. An event may still report their outcome.
        self.forgotten: dict[int, Op] = {}

    def submit(self, op: Op) -> None:
        """Queue an operation for sending. Wait on `op.done` for its result."""
        with self._s.lock:
            if self._s.ended is not None:
                raise fresh(self._s.ended)
            self.enqueue(op)
            self.pump()

    def enqueue(self, op: Op) -> None:
        if op.pending or op.final:
            return
        is_new = op.id == 0 and op.kind is not OpKind.CANCEL
        (self._fresh if is_new else self._again).append(op)
        op.pending = True

    def pump(self) -> None:
        """Schedule the queued operations to be sent from the engine thread."""
        if not self._scheduled:
            self._s.engine.soon(self._pump)
            # Set last: an interrupt must not leave the flag set with nothing scheduled.
            self._scheduled = True

    def _pump(self) -> None:
        with self._s.lock:
            self._scheduled = False
            while self.in_flight < IN_FLIGHT_MOST and not self._paused and self._s.ended is None:
                if self.in_flight > 0 and not self._worth_another():
                    return
                ops = self._take()
                if not ops:
                    return
                self.in_flight += 1
                self._sent = self._s.clock()
                request = lock_pb.ExecuteRequest(
                    session_id=self._s.id,
                    acked=self.acked(),
                    operations=[op.message() for op in ops],
                )
                self._s.spawn(self._send(ops, request))

    def _worth_another(self) -> bool:
        """Report whether a second batch may be sent now. If not, schedule another check."""
        waiting = len(self._again) + len(self._fresh)
        if waiting == 0 or waiting >= BESIDE_LEAST:
            return waiting > 0
        late = self._sent + max(LATE_AT_LEAST, 2 * self._s.trip) - self._s.clock()
        if late <= 0:
            return True
        if self._hurry is None:
            self._hurry = self._s.engine.loop.call_later(late / 1e9, self._late)
        return False

    def _late(self) -> None:
        self._hurry = None
        self._pump()

    def _take(self) -> list[Op]:
        """Dequeue the next batch, assigning request IDs to new operations."""
        ops: list[Op] = []
        size = 0
        full = False
        for queue in (self._again, self._fresh):
            taken = 0
            for op in queue:
                if op.final:
                    op.pending = False
                    taken += 1
                    continue
                if full or len(ops) == BATCH_MOST or (ops and op.solo):
                    break
                size += op.size
                if ops and size > BATCH_BYTES_MOST:
                    break
                if op.id == 0 and op.kind is not OpKind.CANCEL and not self._number(op):
                    break
                op.pending = False
                ops.append(op)
                taken += 1
                full = op.solo
            del queue[:taken]
        return ops

    def _number(self, op: Op) -> bool:
        """Assign the next request ID. Returns False if the ID window is full."""
        if self._unanswered and self.last_id + 1 >= next(iter(self._unanswered)) + WINDOW:
            return False
        self.last_id += 1
        op.id = op.request.request_id = self.last_id
        self._unanswered[op.id] = self.unfinished[op.id] = op
        return True

    def acked(self) -> int:
        """Return the highest ID up to which every request has a final result."""
        return next(iter(self.unfinished)) - 1 if self.unfinished else self.last_id

    async def _send(self, ops: list[Op], request: lock_pb.ExecuteRequest) -> None:
        """Make one attempt to send a batch. Operations to be retried are requeued."""
        kind = Kind(bypass=any(op.kind in PAST_BREAKERS for op in ops))

        def execute(n: Clients) -> Any:
            return n.lock.execute(request)

        failure: HoldfastError | None = None
        answer: lock_pb.ExecuteResponse | None = None
        try:
            answer, at = await self._s.transport.once(kind, execute)
            if len(answer.results) != len(ops):
                failure = error(
                    Reason.INTERNAL,
                    f"{len(ops)} operations were answered with {len(answer.results)} results",
                )
                failure._final = True
        except HoldfastError as e:
            failure = e
        if failure is not None:
            self._s.refused(failure)
        elif answer is not None:
            self._s.same_history(answer.cluster)
        with self._s.lock:
            self.in_flight -= 1
            if self._s.ended is not None:
                return  # Ending the session has already failed every operation.
            if failure is None and answer is not None:
                self._settle(ops, answer, at)
                self._s.listener.follow()
            elif retryable(failure):
                self._try_again(ops, failure)
            elif len(ops) > 1:
                for op in ops:
                    op.solo = True
                self._requeue(ops)
            elif ops[0].kind in GIVES_BACK or ops[0].own:
                self._once_more(ops[0], failure)
            else:
                self._reject(ops[0], _without_path(failure))
            if self.in_flight == 0:
                self._s.early.clear()
        self._pump()

    def _settle(self, ops: list[Op], answer: lock_pb.ExecuteResponse, at: Timing) -> None:
        stamps = []
        for r in answer.results:
            if r.result is not None and r.result.field != "error" and r.result.value.stamp:
                stamps.append(r.result.value.stamp)
        earliest = min(stamps, key=lambda s: s.time_ms, default=None)
        self._s.anchor(at, earliest, answer.deadlines)
        self._failures = 0
        for op, r in zip(ops, answer.results):
            if r.result is None:
                made = error(Reason.INTERNAL, op.label + ": an answer that is not known")
                self.finish(op, made)
            elif r.result.field == "error":
                e = error_in(r.result.value)
                if retryable(e):
                    self._try_again([op], e)
                elif isinstance(e, SessionExpiredError):
                    self._s.lose(lost_by_name(e.ended), e.message, tell=False)
                    return
                elif not (isinstance(e, StaleRequestError) and self._left_to_events(op)):
                    self.finish(op, _without_path(e))
            else:
                self.answered(op)
                op.failure = None
                if not op.final:  # An event may have delivered the outcome first.
                    self._s.outcomes.answer(op, r.result.value)

    def _left_to_events(self, op: Op) -> bool:
        """Count a STALE_REQUEST response, and report whether to keep waiting for an event."""
        op.stale += 1
        return self._s.listener.will_tell(op)

    def _try_again(self, ops: list[Op], e: HoldfastError | None) -> None:
        """Requeue operations at the front, and pause all sending for a backoff."""
        for op in ops:
            op.failure = e
        self._requeue(ops)
        if self._paused:
            return
        self._failures += 1
        self._paused = True

        def go_on() -> None:
            self._paused = False
            self._pump()

        self._s.engine.loop.call_later(pause(self._failures, e), go_on)

    def _once_more(self, op: Op, e: HoldfastError | None) -> None:
        """Retry a mandatory operation after a backoff, without delaying other operations.

        A proxy may reject it temporarily. Dropping a release or a cancel would leak a lock.
        """
        op.failure = e
        op.refused += 1

        def go_on() -> None:
            with self._s.lock:
                if self._s.ended is None:
                    self.enqueue(op)
            self._pump()

        self._s.engine.loop.call_later(pause(op.refused, e), go_on)

    def _reject(self, op: Op, e: HoldfastError | None) -> None:
        """Fail an operation whose entire `Execute` call was rejected.

        If it is queued on the server, or an earlier attempt may have taken effect, it is also
        cancelled in the background.
        """
        if (op.failure is None and not op.waiting) or op.kind is OpKind.RENEW:
            self.finish(op, e)
            return
        op.error = e
        self.abandon(op)
        op.done.set()

    def _requeue(self, ops: list[Op]) -> None:
        back = [op for op in ops if not op.final and not op.pending]
        for op in back:
            op.pending = True
        self._again[:0] = back

    def under_way(self) -> list[Op]:
        """Return the operations without a final result, including unsent ones but not cancels."""
        return [*self.unfinished.values(), *self._fresh]

    def answered(self, op: Op) -> None:
        """Record that an operation has had a response, which may advance the ID window."""
        self._unanswered.pop(op.id, None)

    def finish(self, op: Op, e: HoldfastError | None) -> None:
        """Record an operation's final result and wake its caller. Idempotent."""
        if op.final:
            return
        op.final, op.error = True, op.error or e  # Keep an error that the caller has seen.
        op.parents = ()
        self.answered(op)
        self.unfinished.pop(op.id, None)
        if isinstance(e, StaleRequestError) and (op.waiting or op.kind is OpKind.ACQUIRE):
            self.forgotten[op.id] = op
            self._s.strays.seek()
        if op.kind is OpKind.RENEW and isinstance(e, NotHolderError) and op.hold is not None:
            op.hold.has_ended(e.ended)
        if op.kind is OpKind.CANCEL and e is not None and op.target is not None:
            self.finish(op.target, e)  # The target's outcome can no longer be determined.
        if op.kind is OpKind.CONVERT and op.hold is not None:
            self._s.lowerings.end(op)
            if op.abandoned and not op.hands_over:
                op.hold.leave_turn(op.turn)
        op.over.set()
        op.done.set()

    def fail_all(self, e: HoldfastError) -> None:
        """Fail every unfinished operation with the same error."""
        queued = self._again + self._fresh
        self._again, self._fresh = [], []
        for op in queued + list(self.unfinished.values()):
            self.finish(op, e)

    def abandon(self, op: Op) -> None:
        """Cancel an operation whose caller has stopped waiting (HF-7.5)."""
        if op.final or op.abandoned:
            return
        if op.id > 0 and op.kind in (OpKind.ACQUIRE, OpKind.CONVERT):
            self.enqueue(Op(OpKind.CANCEL, op.owner, op.label, lock_pb.CancelRequest(), target=op))
            self.pump()
        op.abandoned = True
        if op.id == 0:  # never sent
            self.finish(op, error(Reason.CANCELLED, op.label))


def _without_path(e: HoldfastError | None) -> HoldfastError | None:
    """Remove the `operations[i].kind.` prefix from an error, because callers do not see batches."""
    if e is None or not e.field.startswith("operations["):
        return e
    rest = e.field.partition("].")[2].partition(".")
    clean = rest[2] or rest[0]
    if clean:
        e.message = e.message.replace(e.field, clean, 1)
        e.field = clean
    return e
