"""What the session holds, and the lines of work that hold it."""

from __future__ import annotations

import threading
import weakref
from collections import deque
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from ._batch import Op, OpKind
from ._convert import (
    claims_in,
    claims_out,
    deadlock_action_out,
    duration_out,
    lost_by_name,
    mode_out,
)
from ._engine import Latch
from ._errors import LostError, LostReason
from ._gen.holdfast.v1 import lock_pb, types_pb
from ._holdings import Holdings
from ._options import Options
from ._threads import current_thread
from ._types import Claim, Mode, label

if TYPE_CHECKING:
    from ._run import Run
    from ._session import Session
    from ._telemetry import Held


class Owner:
    """One line of work within a session. It never waits for itself."""

    def __init__(self, session: Session, key: str) -> None:
        self.s, self.key = session, key
        self.holds = Holdings()
        self.lost = False  # something that it held

    def over(self) -> bool:
        """Whether its thread or task goes on as another owner: what it lost by our clock the server may
        still hold for a moment, and an acquire of this owner would re-enter that."""
        return self.lost and not self.holds

    def reenter(self, claims: tuple[Claim, ...], use: Use) -> bool:
        """Let a use be one more of a grant that covers the claims, if there is one to be relied on.

        A grant that is being converted is left to the server to judge.
        """
        with self.s.lock:
            best: Hold | None = None
            for h in self.holds.candidates(claims):
                if h.turns or not h.covers(claims) or h.check() is not None:
                    continue
                if best is None or h.id < best.id:
                    best = h
            if best is not None:
                best.add(use)
            return best is not None


class Use:
    """What one handle has of a grant, from the request on."""

    def __init__(self) -> None:
        self.op: Op | None = None  # the acquire, if it took one
        self.granted: Hold | None = None
        self.released = False  # by its user
        self.release: Op | None = None  # that gives it back
        self.told: Held | None = None  # to OpenTelemetry
        self.loss = Latch()  # set when the lock is lost before its release, and only then
        self.when_at_risk: list[Callable[[], None]] = []
        self.run: Run | None = None  # within which it was acquired
        self.thread_id = threading.get_ident()  # of the acquire
        self._sole_thread: weakref.ref[object] | None = weakref.ref(current_thread())

    @property
    def active(self) -> bool:
        """Whether the handle is granted and neither released nor known to be lost."""
        return self.granted is not None and self in self.granted.uses and self.granted.lost is None

    def confined_to_current_thread(self) -> bool:
        """Report whether no other thread or greenlet has used the handle."""
        thread = self._sole_thread
        return thread is not None and thread() is current_thread()

    def note_thread(self) -> None:
        """Record that the current thread relies on the handle, which matters at interpreter exit."""
        if not self.confined_to_current_thread():
            self._sole_thread = None

    @property
    def hold(self) -> Hold:
        assert self.granted is not None
        return self.granted

    def give_back(self) -> Op | None:
        """Give it up, however far it has come, and return the release that is on its way then.

        An interrupt may come at any line, so whoever was interrupted does this again, and nothing
        happens twice."""
        if self.granted is None and (self.op is None or self.op.owner is None):
            return None
        s = self.granted.s if self.granted is not None else self.op.owner.s  # type: ignore[union-attr]
        with s.lock:
            if self.granted is not None:
                return self.granted.drop(self)
            if self.op is not None:
                s.batcher.abandon(self.op)
            return None


class Hold:
    """One grant of the session. Several handles may share it: an owner that acquires what it holds
    gets another handle of the same hold. Guarded by the session's lock."""

    def __init__(
        self, op: Op, session: Session, owner: Owner, grant: types_pb.Grant, at: int
    ) -> None:
        self.s, self.owner = session, owner
        self.id = grant.id
        self.name = op.label  # of its claims when it was granted, for messages
        self.token = 0
        self.claims = claims_in(op.request.claims)  # a grant that has ended comes without
        self._claims_at = (0, 0)  # index and offset of the answer that told them
        self.uses: set[Use] = set()  # of handles that are not released
        self.depth = 0  # how many releases the server expects; never more than uses
        self.turns: deque[Latch] = deque()  # conversions: the first is under way, the others wait
        self.reentered = False  # since the conversion began: somebody may rely on the new mode
        self.lease_ms = 0  # deadlines in cluster time; 0 means none
        self.max_hold_ms = 0
        self.granted_at = at  # index
        self.untold = 0  # index up to which its end may not have been told
        self.gone = False  # given back, as far as this process is concerned
        self.lost: LostError | None = None
        # Both directions of token inheritance (HF-11.5). A hold is unlinked when it ends.
        self.token_parents: list[Hold] = []
        self._token_children: set[Hold] = set()

    def inherit_token(self, parent: Hold) -> None:
        """Record that this grant has the token of a parent, and is therefore lost with it."""
        if parent.lost is not None:
            self.forfeit(parent.lost.lost_reason, f"its parent {parent.name} was lost")
        elif not parent.gone and self.lost is None:
            self.token_parents.append(parent)
            parent._token_children.add(self)

    def forfeit(self, reason: LostReason, detail: str) -> None:
        """Mark a grant that the server still holds as lost, and release it."""
        if self.s.holds.get(self.id) is not self:
            return
        self.lose(reason, detail)
        while self.depth > 0 and self.s.ended is None:
            self.depth -= 1
            self.s.batcher.enqueue(release_op(self.owner, self.id, self.name))
            self.s.batcher.pump()

    def update(self, g: types_pb.Grant | None, stamp: types_pb.Stamp | None) -> None:
        """Take what an answer says about the grant as it was then. Answers of two batches may come the
        other way round."""
        if g is None:
            return
        self.token = max(self.token, g.token)
        at = (stamp.index, stamp.offset) if stamp else (0, 0)
        if g.claims and at >= self._claims_at:
            self.claims, self._claims_at = claims_in(g.claims), at
        d = g.deadlines
        if d is not None:
            self.lease_ms = max(self.lease_ms, d.lease_ms)
            self.max_hold_ms = max(self.max_hold_ms, d.max_hold_ms)
            self.s.raise_deadline(d)
        if self.runs_out() and self.lost is None and not self.gone:
            self.s.timed.put(self)
            if self.usable() < self.s.look:
                self.s.nudge()

    def covers(self, claims: tuple[Claim, ...]) -> bool:
        """Whether the hold makes every one of the claims superfluous."""
        return all(
            any(have.name == want.name and have.mode.covers(want.mode) for have in self.claims)
            for want in claims
        )

    def names(self, name: str) -> bool:
        return any(c.name == name for c in self.claims)

    def runs_out(self) -> int:
        """The earlier of its own deadlines, in cluster time; 0 if it has none."""
        return min(self.lease_ms, self.max_hold_ms) or max(self.lease_ms, self.max_hold_ms)

    def usable(self) -> int:
        """Until when it may be relied on: the earliest of session, lease and longest hold."""
        return self.s.usable(min(self.s.expires, self.runs_out() or self.s.expires))

    def check(self) -> LostError | None:
        """None while it may be relied on. It looks at the clock: a hold that has passed its deadline
        is lost from that moment (HF-11.2)."""
        for parent in list(self.token_parents):
            parent._check_deadlines()
        return self._check_deadlines()

    def _check_deadlines(self) -> LostError | None:
        if self.lost is None and not self.gone:
            now = self.s.clock()
            if self.s.ended is not None:  # and an interrupt kept this from being told
                self.lose(LostReason.EXPIRED, self.s.ended.message)
            elif self.s.usable(self.s.expires) <= now:
                self.s.lose(LostReason.EXPIRED, "no renewal got through in time", tell=True)
            elif self.usable() <= now:
                self.s.forsaken[self.id] = self
                self.lose(LostReason.EXPIRED, "its lease or longest hold ran out")
        return self.lost

    def lose(self, reason: LostReason, detail: str) -> None:
        """Make it lost, for good. It leaves the session last, which does this again after an interrupt."""
        if self.gone or self.s.holds.get(self.id) is not self:
            return
        self.lost = self.lost or LostError(self.name, self.token, reason, detail)
        self.owner.lost = True
        self._leave_owner()
        self.s.lost_one(self)
        for child in list(self._token_children):
            child.forfeit(reason, f"its parent {self.name} was lost")
        self._leave_session()

    def has_ended(self, ended: str) -> None:
        """Make it lost since the service does not know it any more. Why it ended is mostly forgotten
        there too; but what may still be relied on has not run out (HF-2.6): somebody took it away."""
        if not ended and self.check() is None:
            self.lose(LostReason.REVOKED, "")
        self.lose(lost_by_name(ended), "")

    def _leave_session(self) -> None:
        for parent in self.token_parents:
            parent._token_children.discard(self)
        for child in self._token_children:
            child.token_parents = [p for p in child.token_parents if p is not self]
        self.token_parents, self._token_children = [], set()
        self.untold = 0
        self.s.holds.pop(self.id, None)
        self.s.timed.discard(self)

    def _leave_owner(self) -> None:
        """Who waits for its turn to convert finds out."""
        self.owner.holds.discard(self)
        for turn in self.turns:
            turn.set()
        self.turns.clear()

    def add(self, use: Use) -> None:
        """Let a handle share the hold."""
        use.granted = self  # from here on it is given back
        self.uses.add(use)
        if self.lost is not None:
            use.loss.set()

    def drop(self, use: Use) -> Op | None:
        """Take one use away, and put the release on its way that this calls for, if it does: not if
        the grant is lost, or if another handle of it was counted here alone."""
        self.uses.discard(use)
        if use.release is None:
            if len(self.uses) >= self.depth or self.lost is not None or self.s.ended is not None:
                return None
            use.release, self.depth = release_op(self.owner, self.id, self.name), self.depth - 1
        if not self.uses:
            self.gone = True
            self._leave_session()
            self._leave_owner()
        self.s.batcher.enqueue(use.release)
        self.s.batcher.pump()
        return use.release

    def queue(self, turn: Latch) -> None:
        """Queue for converting: the next begins when the outcome of the one before is known, even if
        its caller has gone."""
        self.turns.append(turn)
        if self.turns[0] is turn or self.lost is not None or self.gone:
            turn.set()

    def leave_turn(self, turn: Latch | None) -> None:
        """Give up a place in that queue, or the turn itself."""
        if turn is not None and turn in self.turns:
            self.turns.remove(turn)
        if self.turns:
            self.turns[0].set()


def acquire_op(
    owner: Owner, claims: tuple[Claim, ...], o: Options, use: Use, parents: Sequence[Hold] = ()
) -> Op:
    request = lock_pb.AcquireRequest(
        claims=claims_out(claims),
        wait=duration_out(o.wire_wait),
        owner=owner.key,
        parents=[lock_pb.GrantRef(grant_id=p.id) for p in parents],
        **acquire_fields(o),
    )
    tokens = tuple([(p, p.token) for p in parents])
    return Op(OpKind.ACQUIRE, owner, label(claims), request, use=use, parents=tokens)


def acquire_fields(o: Options) -> dict[str, Any]:
    """The options as a request carries them."""
    return {
        "priority": o.priority,
        "lease": duration_out(o.lease),
        "max_hold": duration_out(o.max_hold),
        "lock_delay": duration_out(o.lock_delay) if o.lock_delay else None,
        "on_deadlock": deadlock_action_out(o.on_deadlock),
        "metadata": o.metadata,
    }


def release_op(owner: Owner | None, grant_id: int, name: str) -> Op:
    return Op(OpKind.RELEASE, owner, name, lock_pb.ReleaseRequest(grant_id=grant_id))


def renew_op(hold: Hold) -> Op:
    request = lock_pb.RenewRequest(grant_id=hold.id)
    return Op(OpKind.RENEW, hold.owner, hold.name, request, hold=hold)


def convert_op(
    hold: Hold,
    name: str,
    mode: Mode,
    o: Options,
    turn: Latch | None,
    *,
    drop: bool = False,
    parents: Sequence[Hold] = (),
) -> Op:
    request = lock_pb.ConvertRequest(
        grant_id=hold.id,
        name=name,
        drop=drop,
        parents=[lock_pb.GrantRef(grant_id=p.id) for p in parents],
        wait=duration_out(o.wire_wait),
        priority=o.priority,
        on_deadlock=deadlock_action_out(o.on_deadlock),
    )
    if not drop:
        request.mode = mode_out(mode)
    return Op(OpKind.CONVERT, hold.owner, f"{name} to {mode}", request, hold=hold, turn=turn)
