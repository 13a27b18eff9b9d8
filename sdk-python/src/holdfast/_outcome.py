"""Applies results from responses and events to a session's operations and holds."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ._batch import Op, OpKind
from ._convert import blockers_in, cycle_in, lost_in, name_in
from ._errors import HoldfastError, Reason, error
from ._gen.holdfast.v1.types_pb import Grant, Outcome
from ._hold import Hold, convert_op, release_op
from ._lowering import raises
from ._options import Options
from ._types import CycleStep, Mode

if TYPE_CHECKING:
    from ._session import Session


class Outcomes:
    """Processes the results of one session. All methods require the session lock."""

    def __init__(self, session: Session) -> None:
        self._s = session

    def on_result(self, op: Op, result: Any) -> None:
        """Apply the result of one operation in a batch."""
        if op.kind is OpKind.CANCEL:
            self._s.batcher.finish(op, None)
            if op.target is not None and not op.target.final:
                self.outcome(op.target, result)
        elif op.kind is OpKind.RENEW:
            if op.hold is not None:
                op.hold.update(result.grant, result.stamp)
                if op.hold.lost is not None:
                    self._return_forsaken(op, op.hold.id)
            self._s.batcher.finish(op, None)
        elif op.kind is OpKind.RELEASE:
            if result.depth == 0:
                self._s.forsaken.pop(op.request.grant_id, None)
            self._s.batcher.finish(op, None)
        else:
            self.outcome(op, result)

    def outcome(self, op: Op, out: Any) -> None:
        """Apply the outcome of an acquire or conversion.

        `result` is an acquire, convert or cancel response, or a session event.
        """
        if out.outcome == Outcome.QUEUED:
            op.waiting, op.queued_at = True, out.stamp.index if out.stamp else 0
            note_blockers(op, out)
            if op.queued is not None:
                op.queued.set()
            if self._s.listener.begun and op.queued_at <= self._s.listener.began_at:
                # The final outcome may predate the event stream, so ask again.
                self._s.batcher.enqueue(op)
                self._s.batcher.pump()
        elif out.outcome == Outcome.GRANTED:
            if op.kind is OpKind.CONVERT:
                self._converted(op, out)
            else:
                self._granted(op, out)
        elif out.outcome == Outcome.SESSION_ENDED:
            self._s.lose(
                lost_in(out.ended), f"the session ended while {op.label} waited", tell=False
            )
        else:
            if op.kind is OpKind.CONVERT and op.hold is not None and int(out.ended) != 0:
                op.hold.lose(lost_in(out.ended), "")  # The conversion ended with its grant.
                self._s.wordless[op.hold.id] = op.hold
            note_blockers(op, out)
            self._s.batcher.finish(op, refusal(op, out))

    def _granted(self, op: Op, out: Any) -> None:
        """Attach a grant to its handle, or release it if the acquire is abandoned or must retry."""
        if int(out.ended) == 0:
            self._return_forsaken(op, out.grant.id)
        if self._running_out(op, out.grant):
            op.anew = op.over  # Retry immediately, behind the releases.
        else:
            op.anew = self._s.lowerings.outdated(op, out.grant.id)
        if op.final or op.abandoned or op.anew is not None or op.owner is None or op.use is None:
            self._s.batcher.finish(op, error(Reason.CANCELLED, op.label))
            if int(out.ended) == 0:
                self._s.batcher.enqueue(release_op(op.owner, out.grant.id, op.label))
                self._s.batcher.pump()
            return
        hold = self._s.holds.get(out.grant.id)
        if hold is not None:
            hold.reentered = True
            hold.update(out.grant, out.stamp)
        else:
            at = out.stamp.index if out.stamp else 0
            hold = Hold(op, self._s, op.owner, out.grant, at)
            hold.update(out.grant, out.stamp)
            self._s.holds[hold.id] = hold
            op.owner.holds.add(hold)
            early = self._s.early.get(hold.id)
            if early is not None:
                hold.lose(lost_in(early.ended), early.detail)
            elif int(out.ended) == 0:
                self._s.listener.doubt(hold)
        hold.add(op.use)
        hold.depth += 1
        op.hold = hold
        if int(out.ended) != 0:
            hold.lose(lost_in(out.ended), _detail(out))
        for parent, token in op.parents:
            if hold.depth == 1 and out.grant.token in (token, parent.token):
                hold.inherit_token(parent)
        self._s.batcher.finish(op, None)

    def _running_out(self, op: Op, grant: Grant) -> bool:
        """Report whether an acquire re-entered a lost or abandoned grant with an unwanted deadline."""
        d = grant.deadlines
        if d is None or grant.depth < 2 or grant.id in self._s.holds:
            return False
        return d.max_hold_ms > 0 or (d.lease_ms > 0 and op.request.lease is None)

    def _return_forsaken(self, op: Op, grant_id: int) -> None:
        """Release a locally expired grant that a late renewal or re-entry has shown to be alive."""
        lost = self._s.forsaken.get(grant_id)
        while lost is not None and lost.depth > 0:
            lost.depth -= 1
            self._s.batcher.enqueue(release_op(op.owner, grant_id, op.label))
            self._s.batcher.pump()

    def _converted(self, op: Op, out: Any) -> None:
        hold = op.hold
        assert hold is not None
        hold.update(out.grant, out.stamp)
        if int(out.ended) != 0:
            hold.lose(lost_in(out.ended), _detail(out))
        if not op.abandoned or not undoable(op):
            self._s.batcher.finish(op, None)
            return
        op.hands_over = True
        self._s.batcher.finish(op, error(Reason.CANCELLED, op.label))
        self.undo(op)

    def undo(self, op: Op) -> None:
        """Undo an abandoned upgrade before the next conversion starts."""
        self.lower(op, op.before)

    def lower(self, op: Op, mode: Mode) -> Op:
        """Follow a granted conversion with a downgrade, which is retried until it succeeds."""
        assert op.hold is not None
        back = convert_op(op.hold, op.request.name, mode, Options(wait=0), op.turn)
        back.abandoned = back.own = True
        self._s.lowerings.begin(back)
        self._s.batcher.enqueue(back)
        self._s.batcher.pump()
        return back

    def forsake(self, op: Op) -> None:
        """Cancel a conversion whose caller was interrupted, or roll it back if it has succeeded."""
        assert op.hold is not None
        if not op.final:
            self._s.batcher.abandon(op)
        elif op.error is None and undoable(op):
            self.undo(op)
        elif not op.hands_over:
            op.hold.leave_turn(op.turn)


def note_blockers(op: Op, out: Any) -> None:
    """Store the queue position and blockers from a result, for later error messages."""
    blockers = getattr(out, "blockers", None)
    if blockers:
        op.position, op.blocking = out.position, out.blockers_total
        op.blockers = tuple(blockers)


def refusal(op: Op, out: Any) -> HoldfastError:
    """Return the error for an outcome other than GRANTED."""
    name = name_in(out.outcome)
    reason = Reason[name] if name in Reason.__members__ else Reason.INTERNAL
    e = error(reason, op.label)
    e.ended = name_in(out.ended)
    if reason in (Reason.HELD, Reason.WAIT_LIMIT_REACHED):
        describe(op, e)
        if reason is Reason.WAIT_LIMIT_REACHED:
            e.message += ", and the wait limit has passed"
    elif reason is Reason.DEADLOCK_VICTIM:
        e.cycle = cycle_in(out.cycle)
        e.message = f"{op.label} was given up to resolve a deadlock: {_cycle_text(e.cycle)}"
        e.hint = "release what you hold, and begin anew"
    elif reason is Reason.REVOKED:
        e.message += ": the wait was ended by an operator"
        if _detail(out):
            e.message += f": {_detail(out)}"
    elif reason is Reason.CANCELLED:
        e.message += ": the wait was cancelled"
    return e


def undoable(op: Op) -> bool:
    """Report whether `op` is an upgrade that still has its ticket and has not been re-entered."""
    assert op.hold is not None
    return raises(op) and op.turn in op.hold.turns and not op.hold.reentered


def describe(op: Op, e: HoldfastError) -> None:
    """Add the last reported blockers to an error and its message."""
    e.position, e.blockers, e.blockers_total = op.position, blockers_in(op.blockers), op.blocking
    if not e.blockers:
        e.message = f"{op.label} is held"
        return
    b = e.blockers[0]
    e.message = {
        "holder": f"{b.name} is held by session {b.session_id} ({b.mode})",
        "tombstone": f"{b.name} is shut for its lock delay",
        "waiter": f"{b.name}: session {b.session_id} waits ahead ({b.mode})",
    }.get(b.kind, f"{op.label} is held")
    if e.blockers_total > 1:
        e.message += f" and {e.blockers_total - 1} more"


def _detail(out: Any) -> str:
    return str(getattr(out, "detail", ""))


def _cycle_text(cycle: tuple[CycleStep, ...]) -> str:
    return ", ".join(
        f'session {s.session_id} owner "{s.owner}" waits for {s.claim.name} ({s.claim.mode})'
        for s in cycle
    )
