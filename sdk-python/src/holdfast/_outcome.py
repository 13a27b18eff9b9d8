"""What answers and events mean for the operations they are about."""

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
    """Takes outcomes for a session, under its lock."""

    def __init__(self, session: Session) -> None:
        self._s = session

    def answer(self, op: Op, result: Any) -> None:
        """Take the result of one operation of a batch."""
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
        """Take an outcome of an acquire or a conversion, final or not. `out` is one of the messages
        that tell one: an answer to an acquire, convert or cancel, or an event."""
        if out.outcome == Outcome.QUEUED:
            op.waiting, op.queued_at = True, out.stamp.index if out.stamp else 0
            note_blockers(op, out)
            if op.queued is not None:
                op.queued.set()
            if self._s.listener.begun and op.queued_at <= self._s.listener.began_at:
                # Its outcome may lie before the place where the events begin.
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
                op.hold.lose(lost_in(out.ended), "")  # the grant has ended, and this with it
                self._s.wordless[op.hold.id] = op.hold
            note_blockers(op, out)
            self._s.batcher.finish(op, refusal(op, out))

    def _granted(self, op: Op, out: Any) -> None:
        """Take a grant. It is given back if its caller has gone, or is to ask anew."""
        if int(out.ended) == 0:
            self._return_forsaken(op, out.grant.id)
        if self._running_out(op, out.grant):
            op.anew = op.over  # at once: in the queue it comes after the releases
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
        """Whether an acquire has re-entered a grant that was given up here, lost or abandoned, and would
        end with a deadline that it has not asked for."""
        d = grant.deadlines
        if d is None or grant.depth < 2 or grant.id in self._s.holds:
            return False
        return d.max_hold_ms > 0 or (d.lease_ms > 0 and op.request.lease is None)

    def _return_forsaken(self, op: Op, grant_id: int) -> None:
        """Release the uses of a grant that were given up as lost, and that the service still counts: it
        was renewed after all, or its owner has acquired the same again."""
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
        """Lower a raised conversion whose caller has gone, before the next one may begin."""
        self.lower(op, op.before)

    def lower(self, op: Op, mode: Mode) -> Op:
        """Follow a granted conversion with a lowering, which is retried until it succeeds."""
        assert op.hold is not None
        back = convert_op(op.hold, op.request.name, mode, Options(wait=0), op.turn)
        back.abandoned = back.own = True
        self._s.lowerings.begin(back)
        self._s.batcher.enqueue(back)
        self._s.batcher.pump()
        return back

    def forsake(self, op: Op) -> None:
        """The caller of a conversion was cut off: lower it again, if it has come through."""
        assert op.hold is not None
        if not op.final:
            self._s.batcher.abandon(op)
        elif op.error is None and undoable(op):
            self.undo(op)
        elif not op.hands_over:
            op.hold.leave_turn(op.turn)


def note_blockers(op: Op, out: Any) -> None:
    """Keep who is in the way, as far as an answer tells."""
    blockers = getattr(out, "blockers", None)
    if blockers:
        op.position, op.blocking = out.position, out.blockers_total
        op.blockers = tuple(blockers)


def refusal(op: Op, out: Any) -> HoldfastError:
    """The error of an outcome that brought no grant."""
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
    """Whether a conversion asked for more than was held, has its turn still, and gave nothing that another
    acquire may rely on by now."""
    assert op.hold is not None
    return raises(op) and op.turn in op.hold.turns and not op.hold.reentered


def describe(op: Op, e: HoldfastError) -> None:
    """Say who is in the way, as far as the last answer told."""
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
