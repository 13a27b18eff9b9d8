"""Applies results from responses and events to a session's operations and holds."""

from typing import Any, Protocol

from .._errors import HoldfastError, Reason, error, unsupported_error
from .._gen.holdfast.v1.session_pb import EventsResponse, SessionEventKind
from .._gen.holdfast.v1.types_pb import Grant, Outcome
from .._protoconv import (
    blockers_from_proto,
    cycle_from_proto,
    duration_from_proto,
    enum_name,
    error_from_proto,
    lost_reason_from_proto,
)
from .._types import REDACTED_NAME, CycleStep, Mode
from .batch import Batcher
from .control import SessionControl
from .downgrade import DowngradeTracker, is_upgrade
from .requests import RequestOptions, convert_op
from .state import Hold, Op, OpKind, release_op


class _Listener(Protocol):
    """The members of `EventListener` that the outcome handler uses."""

    started: bool
    start_index: int

    def verify(self, hold: Hold) -> None: ...


class _Session(SessionControl, Protocol):
    @property
    def batcher(self) -> Batcher: ...
    @property
    def downgrades(self) -> DowngradeTracker: ...
    @property
    def listener(self) -> _Listener: ...


class OutcomeHandler:
    """Processes the results of one session. All methods require the session lock."""

    def __init__(self, session: _Session) -> None:
        self._session = session

    def on_result(self, op: Op, result: Any) -> None:
        """Apply the result of one operation in a batch."""
        if op.kind is OpKind.CANCEL:
            self._session.batcher.finish(op, None)
            if op.target is not None and not op.target.final:
                self.on_outcome(op.target, result)
        elif op.kind is OpKind.RENEW:
            if op.hold is not None:
                op.hold.update(result.grant, result.stamp)
                if op.hold.lost is not None:
                    self._release_expired(op, op.hold.id)
            failure = None
            if op.request.has_field("metadata") and not result.metadata_set:
                failure = unsupported_error(f"{op.label}: the server cannot change a grant's value")
            self._session.batcher.finish(op, failure)
        elif op.kind is OpKind.RELEASE:
            if result.depth == 0:
                self._session.pending_releases.pop(op.request.grant_id, None)
            self._session.batcher.finish(op, None)
        else:
            self.on_outcome(op, result)

    def on_outcome(self, op: Op, result: Any) -> None:
        """Apply the outcome of an acquire or conversion.

        `result` is an acquire, convert or cancel response, or a session event.
        """
        if result.outcome == Outcome.QUEUED:
            op.waiting, op.queued_at = True, result.stamp.index if result.stamp else 0
            record_blockers(op, result)
            if op.queued is not None:
                op.queued.set()
            if (
                self._session.listener.started
                and op.queued_at <= self._session.listener.start_index
            ):
                # The final outcome may predate the event stream, so ask again.
                self._session.batcher.send(op)
        elif result.outcome == Outcome.GRANTED:
            if op.kind is OpKind.CONVERT:
                self._on_converted(op, result)
            else:
                self._on_granted(op, result)
        elif result.outcome == Outcome.SESSION_ENDED:
            self._session.ended_by_server(
                enum_name(result.ended), f"the session ended while {op.label} waited"
            )
        else:
            if op.kind is OpKind.CONVERT and op.hold is not None and int(result.ended) != 0:
                # The conversion ended with its grant.
                op.hold.mark_lost(lost_reason_from_proto(result.ended), "")
                self._session.awaiting_loss_event[op.hold.id] = op.hold
            record_blockers(op, result)
            op.recalling = getattr(result, "recalling", False)  # A cancel's response has none.
            self._session.batcher.finish(op, outcome_error(op, result))

    def _on_granted(self, op: Op, result: Any) -> None:
        """Attach a grant to its handle, or release it if the acquire is abandoned or must retry."""
        if op.hold is not None:  # An interrupted caller has attached it already.
            self._session.batcher.finish(op, None)
            return
        if int(result.ended) == 0:
            self._release_expired(op, result.grant.id)
        if self._inherits_deadline(op, result.grant):
            op.retry_when = op.finished  # Retry immediately, behind the releases.
        else:
            op.retry_when = self._session.downgrades.retry_latch(op, result.grant.id)
        if (
            op.final
            or op.abandoned
            or op.retry_when is not None
            or op.owner is None
            or op.state is None
        ):
            release = None
            if int(result.ended) == 0:
                unused = result.grant.depth == 1  # A re-entered grant may have been used.
                release = release_op(op.owner, result.grant.id, op.label, unused=unused)
            op.discard = release  # Set first, because finishing wakes those who read it.
            self._session.batcher.finish(op, error(Reason.CANCELLED, op.label))
            if release is not None:
                self._session.batcher.send(release)
            return
        holds, state = self._session.holds, op.state
        known = holds.get(result.grant.id)
        index = result.stamp.index if result.stamp else 0
        ticket = state.ticket if op.request.cached else None
        if ticket is not None:
            hold = ticket.new_hold(op, result.grant, index)
        else:
            hold = known or Hold(op, self._session, op.owner, result.grant, index)
        hold.reentered |= known is not None
        hold.update(result.grant, result.stamp)
        state.unused = known is None and result.grant.depth == 1
        # One statement, so that an interrupt cannot split it. From here, `dispose` releases the grant.
        holds[hold.id], op.hold, state.granted, hold.depth = hold, hold, hold, hold.depth + 1
        hold.add(state)
        if ticket is not None:  # An event can overtake the QUEUED response.
            ticket.hand_over(op, queued=op.waiting or isinstance(result, EventsResponse))
        if known is None:
            op.owner.holds.add(hold)
            early = self._session.early_events.get(hold.id)
            if early is not None and early.grant is not None:
                hold.request_release(early.grant.release_requested)
            if early is not None and early.kind == SessionEventKind.LOST:
                hold.mark_lost(lost_reason_from_proto(early.ended), early.detail)
            elif int(result.ended) == 0:
                self._session.listener.verify(hold)
        if int(result.ended) != 0:
            hold.mark_lost(lost_reason_from_proto(result.ended), _detail(result))
        for parent, token in op.parents:
            if hold.depth == 1 and result.grant.token in (token, parent.token):
                hold.inherit_token(parent)
        self._session.batcher.finish(op, None)

    def _inherits_deadline(self, op: Op, grant: Grant) -> bool:
        """Report whether an acquire re-entered a lost or abandoned grant with an unwanted deadline."""
        deadlines = grant.deadlines
        if deadlines is None or grant.depth < 2 or grant.id in self._session.holds:
            return False
        if grant.release_requested is not None and grant.release_requested.deadline_ms:
            return True
        return deadlines.max_hold_ms > 0 or (deadlines.lease_ms > 0 and op.request.lease is None)

    def _release_expired(self, op: Op, grant_id: int) -> None:
        """Release a locally expired grant that a late renewal or re-entry has shown to be alive."""
        lost = self._session.pending_releases.get(grant_id)
        while lost is not None and lost.depth > 0:
            lost.depth -= 1
            self._session.batcher.send(release_op(op.owner, grant_id, op.label))

    def _on_converted(self, op: Op, result: Any) -> None:
        hold = op.hold
        assert hold is not None
        hold.update(result.grant, result.stamp)
        if int(result.ended) != 0:
            hold.mark_lost(lost_reason_from_proto(result.ended), _detail(result))
        if not op.abandoned or not can_roll_back(op):
            self._session.batcher.finish(op, None)
            return
        op.passes_ticket = True
        self._session.batcher.finish(op, error(Reason.CANCELLED, op.label))
        self.roll_back(op)

    def roll_back(self, op: Op) -> None:
        """Undo an abandoned upgrade before the next conversion starts."""
        self.downgrade(op, op.previous_mode)

    def downgrade(self, op: Op, mode: Mode) -> Op:
        """Follow a granted conversion with a downgrade, which is retried until it succeeds."""
        assert op.hold is not None
        conversion = convert_op(op.hold, op.request.name, mode, RequestOptions(wait=0), op.ticket)
        conversion.abandoned = conversion.internal = True
        self._session.downgrades.start(conversion)
        self._session.batcher.send(conversion)
        return conversion

    def abandon_conversion(self, op: Op) -> None:
        """Cancel a conversion whose caller was interrupted, or roll it back if it has succeeded."""
        assert op.hold is not None
        if not op.final:
            self._session.batcher.abandon(op)
        elif op.error is None and can_roll_back(op):
            self.roll_back(op)
        elif not op.passes_ticket:
            op.hold.dequeue_conversion(op.ticket)


def record_blockers(op: Op, result: Any) -> None:
    """Store the queue position and blockers from a result, for later error messages."""
    blockers = getattr(result, "blockers", None)
    if blockers:
        op.position, op.blockers_total = result.position, result.blockers_total
        op.blockers = tuple(blockers)


def outcome_error(op: Op, result: Any) -> HoldfastError:
    """Return the error for an outcome other than GRANTED."""
    if (failure := getattr(result, "error", None)) is not None:  # It failed as it waited (HF-4.15).
        return error_from_proto(failure)
    name = enum_name(result.outcome).replace("SESSION_ENDED", "SESSION_EXPIRED")
    reason = Reason[name] if name in Reason.__members__ else Reason.INTERNAL
    e = error(reason, op.label)
    e.ended = enum_name(result.ended)
    if reason in (Reason.HELD, Reason.WAIT_LIMIT_REACHED):
        add_blockers(op, e)
        if reason is Reason.WAIT_LIMIT_REACHED:
            e.message += "; wait limit reached"
    elif reason is Reason.SUSPENDED:
        add_blockers(op, e)
        e.message = f"{op.label}: {_detail(result)}"
        e.retry_after = duration_from_proto(getattr(result, "retry_after", None))
    elif reason is Reason.DEADLOCK_VICTIM:
        e.cycle = cycle_from_proto(result.cycle)
        why = _detail(result) or _format_cycle(e.cycle)
        e.message = f"{op.label} was aborted to resolve a deadlock: {why}"
        e.hint = "release your locks and retry, or use Client.run"
    elif reason is Reason.REVOKED:
        e.message += ": the wait was revoked by an administrator"
        if _detail(result):
            e.message += f": {_detail(result)}"
    elif reason is Reason.CANCELLED:
        e.message += ": the wait was cancelled"
    return e


def can_roll_back(op: Op) -> bool:
    """Report whether `op` is an upgrade that still has its ticket and has not been re-entered."""
    assert op.hold is not None
    return is_upgrade(op) and op.ticket in op.hold.conversions and not op.hold.reentered


def add_blockers(op: Op, e: HoldfastError) -> None:
    """Add the last reported blockers to an error and its message."""
    e.position, e.blockers, e.blockers_total = (
        op.position,
        blockers_from_proto(op.blockers),
        op.blockers_total,
    )
    if not e.blockers or e.blockers[0].name == REDACTED_NAME:
        e.message = f"{op.label} is held"
        return
    b = e.blockers[0]
    e.message = {
        "holder": f"{b.name} is held by session {b.session_id} ({b.mode})",
        "tombstone": f"{b.name} is blocked by a lock delay or minimum hold",
        "freeze": f"{b.name} is frozen: {b.reason}",
        "grace_period": f"{b.name} is blocked by the cluster's grace period",
        "declaration": f"{op.label} is deferred to avoid a deadlock with session {b.session_id}",
        "waiter": f"{b.name}: session {b.session_id} is ahead in the queue ({b.mode})",
    }.get(b.kind, f"{op.label} is held")
    if b.expires_in:
        e.message += f" ({b.expires_in:.1f}s left)"
    if e.blockers_total > 1:
        e.message += f" and {e.blockers_total - 1} more"


def _detail(result: Any) -> str:
    return str(getattr(result, "detail", ""))


def _format_cycle(cycle: tuple[CycleStep, ...]) -> str:
    return ", ".join(f"{_waiter(s)} waits for {s.claim.name} ({s.claim.mode})" for s in cycle)


def _waiter(step: CycleStep) -> str:
    if step.claim.name == REDACTED_NAME:
        return "another owner"
    return f'session {step.session_id} owner "{step.owner}"'
