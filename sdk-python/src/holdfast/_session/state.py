"""The client-side state of a session: operations, owners, grants and handles.

A `Hold` mirrors one grant, and each handle that shares it has a `HandleState`. For example, when
an explicit owner acquires a lock twice:

    acquire     sent to the server      1 handle,  depth 1
    acquire     re-entered locally      2 handles, depth 1
    release     nothing is sent         1 handle,  depth 1
    release     sent to the server      0 handles, depth 0

The session lock guards all of this state. A `KeyboardInterrupt` can arrive between any two lines,
so the methods that end a handle or a hold are safe to repeat.
"""

import enum
import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Protocol, cast

from protobuf import Oneof

from .._errors import HoldfastError, LostError, LostReason, Reason
from .._gen.holdfast.v1 import lock_pb, types_pb
from .._protoconv import claims_from_proto, encode_request, lost_reason_from_name
from .._runtime.clock import Clock
from .._runtime.engine import Engine, Latch
from .._transport.command import Command
from .._types import Claim, Mode
from .hold_index import DeadlineHeap, NameIndex
from .tracing import HandleSpan, TraceContext

MAX_ID_BYTES = 32  # allowance for the IDs that are added when an operation is sent


class OpQueue(Protocol):
    """The methods of `Batcher` that holds and handles use."""

    def send(self, op: Op, direct: bool = False) -> None: ...
    def abandon(self, op: Op) -> None: ...


class SessionContext(Protocol):
    """The members of `Session` that holds and handles use. They are documented there."""

    id: int
    lock: threading.RLock
    engine: Engine
    clock: Clock
    ended: HoldfastError | None
    ttl: int
    renewed_at: int
    expires_ms: int
    next_check: int
    at_risk: Latch
    holds: dict[int, Hold]
    deadline_heap: DeadlineHeap[Hold]
    pending_releases: dict[int, Hold]

    @property
    def batcher(self) -> OpQueue: ...
    def valid_until(self, deadline_ms: int) -> int: ...
    def extend_deadline(self, deadlines: types_pb.Deadlines) -> None: ...
    def reschedule_check(self) -> None: ...
    def mark_lost(self, reason: LostReason, detail: str, *, notify_server: bool) -> None: ...
    def expire(self) -> None: ...
    def notify_loss(self, hold: Hold) -> None: ...


class HandleTracker(Protocol):
    """Tracks the unreleased handles of a `Client.run` attempt."""

    def add(self, state: HandleState) -> None: ...
    def forget(self, state: HandleState) -> None: ...


class CacheTicket(Protocol):
    """An acquire's place in the cache. The members are documented in `Ticket`."""

    session: SessionContext

    def leave(self) -> None: ...
    def new_hold(self, op: Op, grant: types_pb.Grant, index: int) -> Hold: ...
    def hand_over(self, op: Op, *, queued: bool) -> None: ...


class OpKind(enum.Enum):
    ACQUIRE = "acquire"
    RELEASE = "release"
    CONVERT = "convert"
    RENEW = "renew"
    CANCEL = "cancel"


@dataclass(eq=False, slots=True)
class Op:
    """One operation of a batch. `request` must not change once it may have been applied."""

    kind: OpKind
    owner: OwnerState | None
    label: str  # for error messages
    request: Any
    target: Op | None = None  # cancel: the operation to cancel
    hold: Hold | None = None  # the grant that was acquired, or is converted or renewed
    state: HandleState | None = None  # acquire: the handle that receives the grant
    parents: tuple[tuple[Hold, int], ...] = ()  # acquire: parents and their tokens at submission
    # acquire: present if its grant was discarded, and set when the caller may retry
    retry_when: Latch | None = None
    discard: Op | None = None  # acquire: the release of a grant that no handle has received
    previous_mode: Mode = Mode.EXCLUSIVE  # convert: the mode to restore on rollback
    # convert: its entry in Hold.conversions, which the caller removes unless `abandoned`
    ticket: Latch | None = None
    trace: TraceContext | None = None
    nested: bool = False  # acquire: it has a held block, parent or owner, so it survives a close
    blocking: bool = False  # acquire: its caller blocks a thread or greenlet while it waits
    created_at: int = 0  # acquire: ns
    unchecked_since: int = 0  # acquire: when it began or was last checked for a slow wait, ns
    wait_ends_at: int | None = None  # acquire: when its wait limit expires, if that is positive, ns

    size: int = 0  # upper bound of the encoded size in bytes
    done: Latch = field(default_factory=Latch)  # set when the caller may stop waiting
    finished: Latch = field(default_factory=Latch)  # set when `final` becomes true
    id: int = 0
    send_alone: bool = False  # send in its own batch, to find the cause of a rejected batch
    isolated: bool = False  # send without acquires, which could get its batch throttled
    parked: bool = False  # backing off, and none of its attempts was applied
    uncertain: bool = False  # an attempt was retried, so a rejection does not settle it
    may_have_applied: bool = False  # an attempt had an unknown outcome
    attempt: Command | None = None  # the call in flight
    in_send_queue: bool = False  # in one of the batcher's send queues
    waiting: bool = False  # the server has responded with QUEUED
    recalling: bool = False  # only cached grants have kept it from being granted (HF-32.4)
    internal: bool = False  # issued by the session itself, and retried even if rejected
    queued_at: int = 0  # log index of the QUEUED response
    queued: Latch | None = None  # if present, set by the QUEUED response
    abandoned: bool = False  # no caller is waiting for the result
    passes_ticket: bool = False  # the rollback of this conversion inherits `ticket`
    final: bool = False
    error: HoldfastError | None = None
    last_error: HoldfastError | None = None  # error of the latest attempt
    rejections: int = 0  # throttled or rejected attempts, which set its own backoff
    stale_responses: int = 0  # number of STALE_REQUEST responses
    position: int = 0  # last reported position in the wait queue
    blockers: tuple[types_pb.Blocker, ...] = ()
    blockers_total: int = 0

    def timeout_reason(self) -> Reason:
        """Return the reason to report if no result arrives in time (HF-11.7)."""
        unknown = self.may_have_applied or (self.attempt is not None and self.attempt.uncertain)
        return Reason.OUTCOME_UNKNOWN if unknown else Reason.UNAVAILABLE

    def message(self) -> lock_pb.Operation:
        if self.kind is OpKind.CANCEL and self.target is not None:
            self.request.request_id = self.target.id
        message = lock_pb.Operation(operation=cast("Any", Oneof(self.kind.value, self.request)))
        if self.trace is not None:
            message.traceparent, message.tracestate = self.trace.parent, self.trace.state
        return message

    def __post_init__(self) -> None:
        if self.target is not None:
            self.trace = self.target.trace
        self.size = len(encode_request(self.request)) + MAX_ID_BYTES


class OwnerState:
    """An owner's key and grants within one session (HF-11.5)."""

    def __init__(self, session: SessionContext, key: str) -> None:
        self.session, self.key = session, key
        self.holds: NameIndex[Hold] = NameIndex()
        self.lost = False  # whether any of its grants was lost

    def is_obsolete(self) -> bool:
        """Report whether the caller should continue under a new owner key.

        The server may briefly keep a grant that has expired locally. An acquire with the old key
        would re-enter that grant.
        """
        return self.lost and not self.holds

    def reenter(self, claims: tuple[Claim, ...], state: HandleState) -> bool:
        """Attach a handle to a valid grant that covers `claims`. Returns False if there is none.

        Grants that are being converted are skipped, because only the server knows their mode.
        """
        with self.session.lock:
            best: Hold | None = None
            for hold in self.holds.candidates(claims):
                if hold.conversions or not hold.covers(claims) or hold.check() is not None:
                    continue
                if best is None or hold.id < best.id:
                    best = hold
            if best is not None:
                best.add(state)
            return best is not None


class HandleState:
    """The state of one handle. It is created before the acquire, so that cleanup can always find it."""

    # The defaults are class attributes, because a cache hit has no time to set them.
    op: Op | None = None  # the acquire; None after a local re-entry or a cache hit
    release: Op | None = None  # the release operation, once one is needed
    span: HandleSpan | None = None
    trace: TraceContext | None = None  # of the acquire span, and then of the hold span
    unused = False  # its grant is new, and the application has not received it (HF-11.26)
    declaration: lock_pb.Declaration | None = None
    run: HandleTracker | None = None  # the `Client.run` attempt that acquired the handle
    caller: Any = None  # the thread or task that acquired it, or that last entered its `with` block
    handle: object = None  # a weak reference to the application's handle, while it is held
    abandoned = False  # whether that handle was garbage collected (HF-11.37)
    background = False
    recorded_in: dict[HandleState, Any] | None = None  # the caller's earlier handles
    ticket: CacheTicket | None = None  # of an acquire that is eligible for the cache
    is_use = False  # whether it is a use of a cached grant
    inner = 0  # for an inner use, its number among those of the grant, from 1 (HF-32.14)
    registration: Op | None = None  # the acquire that makes an inner use known to the server
    internal = False  # whether it holds such a registration, and not a handle of the application

    def __init__(self, *, in_block: bool = False) -> None:
        self.granted: Hold | None = None
        self.released = False  # whether the application has released the handle
        self.loss = Latch()  # set only if the lock is lost before the handle is released
        self.release_requested = Latch()
        self.at_risk_callbacks: list[Callable[[], None]] = []
        self.thread_id = threading.get_ident()
        self.in_block = in_block  # whether a `with` statement releases it

    @property
    def active(self) -> bool:
        """Whether the handle is granted and neither released nor known to be lost."""
        hold = self.granted
        return hold is not None and self in hold.handles and hold.lost is None

    @property
    def hold(self) -> Hold:
        assert self.granted is not None
        return self.granted

    def dispose(self, direct: bool = False) -> Op | None:
        """Abandon the acquire or release the grant. Returns the release operation, if any.

        This is idempotent, so callers repeat it after an interrupt. See `Batcher.send` for `direct`.
        """
        if self.is_use and self.released and self.hold.released and self.release is None:
            return None  # The use has ended, and its grant was not released with it.
        source = self.granted or self.ticket or (self.op.owner if self.op is not None else None)
        if source is None:
            return None
        with source.session.lock:
            if self.granted is None and self.op is not None:
                source.session.batcher.abandon(self.op)
            if self.ticket is not None:
                self.ticket.leave()
            return None if self.granted is None else self.granted.drop(self, direct)


class Hold:
    """One grant of the session, shared by all handles that have re-entered it."""

    def __init__(
        self, op: Op, session: SessionContext, owner: OwnerState, grant: types_pb.Grant, index: int
    ) -> None:
        self.session, self.owner = session, owner
        self.id = grant.id
        self.ref = lock_pb.GrantRef(grant_id=grant.id)  # built once, as an acquire may list 256
        self.name = op.label  # the original lock names, for error messages
        self.token = 0
        # The response omits them if the grant has already ended.
        self.claims = claims_from_proto(op.request.claims)
        self._claims_at = (0, 0)  # log position (index, offset) at which `claims` was read
        self.handles: set[HandleState] = set()  # unreleased handles
        self.depth = 0  # releases that the server expects; at most len(handles)
        # one ticket per conversion; only the first may run
        self.conversions: deque[Latch] = deque()
        # Whether an acquire has re-entered the grant since the current conversion began. If so, it
        # may rely on the new mode, and the conversion must not be rolled back.
        self.reentered = False
        self.lease_ms = 0  # deadlines in cluster time; 0 means none
        self.max_hold_ms = 0
        self.notice: types_pb.ReleaseNotice | None = None  # the most urgent release request
        self.granted_at = index  # log index
        self.unverified_until = 0  # a loss up to this log index may have been missed; 0 if verified
        self.released = False  # whether the last handle has been released
        self.lost: LostError | None = None
        self.warned = False  # whether it was logged as the blocker of a slow wait
        # Both directions of token inheritance (HF-11.5). A hold is unlinked when it ends.
        self.token_parents: list[Hold] = []
        self._token_children: set[Hold] = set()

    def inherit_token(self, parent: Hold) -> None:
        """Record that this grant has the token of a parent, and is therefore lost with it."""
        if parent.lost is not None:
            self.mark_lost_and_release(
                parent.lost.lost_reason, f"its parent {parent.name} was lost"
            )
        elif not parent.released and self.lost is None:
            self.token_parents.append(parent)
            parent._token_children.add(self)

    def mark_lost_and_release(self, reason: LostReason, detail: str) -> None:
        """Mark a grant that the server still holds as lost, and release it."""
        if self.session.holds.get(self.id) is not self:
            return
        self.mark_lost(reason, detail)
        while self.depth > 0 and self.session.ended is None:
            self.depth -= 1
            self.session.batcher.send(release_op(self.owner, self.id, self.name))

    def update(self, grant: types_pb.Grant | None, stamp: types_pb.Stamp | None) -> None:
        """Merge the grant's state from a response. Responses can arrive out of order."""
        if grant is None:
            return
        self.token = max(self.token, grant.token)
        position = (stamp.index, stamp.offset) if stamp else (0, 0)
        if grant.claims and position >= self._claims_at:
            self.claims, self._claims_at = claims_from_proto(grant.claims), position
        deadlines = grant.deadlines
        if deadlines is not None:
            self.lease_ms = max(self.lease_ms, deadlines.lease_ms)
            self.max_hold_ms = max(self.max_hold_ms, deadlines.max_hold_ms)
            self.session.extend_deadline(deadlines)
        self.request_release(grant.release_requested)
        self._schedule_expiry()

    def request_release(self, notice: types_pb.ReleaseNotice | None) -> None:
        """Record a release request, unless a more urgent one has overtaken it (HF-11.27)."""
        if notice is None or (self.notice is not None and _urgency(notice) < _urgency(self.notice)):
            return
        self.notice = notice
        self._schedule_expiry()
        for state in list(self.handles):
            state.release_requested.set()

    def _schedule_expiry(self) -> None:
        if self.deadline_ms() and self.lost is None and not self.released:
            self.session.deadline_heap.put(self)
            if self.valid_until() < self.session.next_check:
                self.session.reschedule_check()

    def covers(self, claims: tuple[Claim, ...]) -> bool:
        """Report whether the grant has every claim in a sufficient mode. Permits never count."""
        return all(
            not want.take
            and any(have.name == want.name and have.mode.covers(want.mode) for have in self.claims)
            for want in claims
        )

    def has_name(self, name: str) -> bool:
        return any(claim.name == name for claim in self.claims)

    def deadline_ms(self) -> int:
        """Return the earliest of the lease, max-hold and revocation deadlines, or 0 for none."""
        revoke_ms = 0 if self.notice is None else self.notice.deadline_ms
        return min(filter(None, (self.lease_ms, self.max_hold_ms, revoke_ms)), default=0)

    def valid_until(self) -> int:
        """Return the local deadline in ns: the earliest of session, lease and max hold."""
        return self.session.valid_until(
            min(self.session.expires_ms, self.deadline_ms() or self.session.expires_ms)
        )

    def check(self) -> LostError | None:
        """Return the loss, or None. Marks the hold as lost if its deadline has passed (HF-11.2)."""
        for parent in list(self.token_parents):
            parent._check_deadlines()
        return self._check_deadlines()

    def _check_deadlines(self) -> LostError | None:
        if self.lost is None and not self.released:
            now = self.session.clock()
            if self.session.ended is not None:  # Session.end was interrupted.
                self.mark_lost(LostReason.EXPIRED, self.session.ended.message)
            elif self.session.valid_until(self.session.expires_ms) <= now:
                self.session.expire()
            elif self.valid_until() <= now:
                self.session.pending_releases[self.id] = self
                if self.notice is not None and self.notice.deadline_ms == self.deadline_ms():
                    self.mark_lost(LostReason.REVOKED, self.notice.reason)
                else:
                    self.mark_lost(LostReason.EXPIRED, "the lease or max hold time expired")
        return self.lost

    def mark_lost(self, reason: LostReason, detail: str) -> None:
        """Mark the hold as permanently lost.

        It is removed from the session last, so that the session repeats an interrupted call.
        """
        if self.released or self.session.holds.get(self.id) is not self:
            return
        self.lost = self.lost or LostError(self.name, self.token, reason, detail)
        self.owner.lost = True
        self._remove_from_owner()
        self.session.notify_loss(self)
        for child in list(self._token_children):
            child.mark_lost_and_release(reason, f"its parent {self.name} was lost")
        self._remove_from_session()

    def mark_ended(self, ended: str, detail: str = "") -> None:
        """Mark the hold as lost after a NOT_HOLDER response.

        The server often no longer knows why the grant ended. A grant that is still valid locally
        cannot have expired (HF-2.6), so it must have been revoked.
        """
        if not ended and self.check() is None:
            self.mark_lost(LostReason.REVOKED, detail)
        self.mark_lost(lost_reason_from_name(ended), detail)

    def _remove_from_session(self) -> None:
        for parent in self.token_parents:
            parent._token_children.discard(self)
        for child in self._token_children:
            child.token_parents = [p for p in child.token_parents if p is not self]
        self.token_parents.clear()
        self._token_children.clear()
        self.unverified_until = 0
        self.session.holds.pop(self.id, None)
        self.session.deadline_heap.discard(self)

    def _remove_from_owner(self) -> None:
        """Remove the hold from its owner, and wake the queued conversions so that they fail."""
        self.owner.holds.discard(self)
        for ticket in self.conversions:
            ticket.set()
        self.conversions.clear()

    def add(self, state: HandleState) -> None:
        """Attach a handle to the hold."""
        state.granted = self  # Set first, so that dispose() finds the hold.
        self.handles.add(state)
        if self.notice is not None:
            state.release_requested.set()
        if self.lost is not None:
            state.loss.set()

    def drop(self, state: HandleState, direct: bool = False) -> Op | None:
        """Detach a handle, and queue and return a release if the server expects one.

        No release is needed for a lost grant or for a re-entry that was counted only locally.
        """
        self.handles.discard(state)
        state.handle = None
        if state.release is None:
            if (
                len(self.handles) >= self.depth
                or self.lost is not None
                or self.session.ended is not None
            ):
                return None
            release = release_op(self.owner, self.id, self.name, unused=state.unused)
            state.release, self.depth = release, self.depth - 1
            state.release.trace = state.trace
        if not self.handles:
            self.released = True
            self._remove_from_session()
            self._remove_from_owner()
        self.session.batcher.send(state.release, direct)
        return state.release

    def enqueue_conversion(self, ticket: Latch) -> None:
        """Queue a conversion. Its ticket is set when all earlier ones, even abandoned ones, finish."""
        self.conversions.append(ticket)
        if self.conversions[0] is ticket or self.lost is not None or self.released:
            ticket.set()

    def dequeue_conversion(self, ticket: Latch | None) -> None:
        """Remove a ticket from the queue, and let the next conversion run."""
        if ticket is not None and ticket in self.conversions:
            self.conversions.remove(ticket)
        if self.conversions:
            self.conversions[0].set()


def _urgency(notice: types_pb.ReleaseNotice) -> tuple[int, bool, int]:
    return int(notice.cause), notice.deadline_ms > 0, -notice.deadline_ms


def release_op(owner: OwnerState | None, grant_id: int, name: str, *, unused: bool = False) -> Op:
    return Op(
        OpKind.RELEASE,
        owner,
        name,
        lock_pb.ReleaseRequest(grant_id=grant_id, waive_min_hold=unused),
    )
