"""The client-side state of a session: operations, owners, grants and handles.

A `Hold` mirrors one grant, and each handle that shares it has a `HandleState`. For example, when
one owner acquires a lock twice:

    acquire     sent to the server      1 handle,  depth 1
    acquire     re-entered locally      2 handles, depth 1
    release     nothing is sent         1 handle,  depth 1
    release     sent to the server      0 handles, depth 0

The session lock guards all of this state. A `KeyboardInterrupt` can arrive between any two lines,
so the methods that end a handle or a hold are safe to repeat.
"""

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
    """An owner's key and grants within one session (HF-11.5)."""

    def __init__(self, session: Session, key: str) -> None:
        self.s, self.key = session, key
        self.holds = Holdings()
        self.lost = False  # whether any of its grants was lost

    def over(self) -> bool:
        """Report whether the caller should continue under a new owner key.

        The server may briefly keep a grant that has expired locally. An acquire with the old key
        would re-enter that grant.
        """
        return self.lost and not self.holds

    def reenter(self, claims: tuple[Claim, ...], use: Use) -> bool:
        """Attach a handle to a valid grant that covers `claims`. Returns False if there is none.

        Grants that are being converted are skipped, because only the server knows their mode.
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
    """The state of one handle. It is created before the acquire, so that cleanup can always find
    it.
    """

    def __init__(self) -> None:
        self.op: Op | None = None  # the acquire; None after a local re-entry
        self.granted: Hold | None = None
        self.released = False  # whether the application has released the handle
        self.release: Op | None = None  # the release operation, once one is needed
        self.told: Held | None = None
        self.loss = Latch()  # set only if the lock is lost before the handle is released
        self.when_at_risk: list[Callable[[], None]] = []
        self.run: Run | None = None  # the `Client.run` attempt that acquired the handle
        self.thread_id = threading.get_ident()  # the acquiring thread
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
        """Abandon the acquire or release the grant. Returns the release operation, if any.

        This is idempotent, so callers repeat it after an interrupt.
        """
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
    """One grant of the session, shared by all handles that have re-entered it."""

    def __init__(
        self, op: Op, session: Session, owner: Owner, grant: types_pb.Grant, at: int
    ) -> None:
        self.s, self.owner = session, owner
        self.id = grant.id
        self.name = op.label  # the original lock names, for error messages
        self.token = 0
        self.claims = claims_in(op.request.claims)  # The response omits them if the grant has already ended.
        self._claims_at = (0, 0)  # log position (index, offset) at which `claims` was read
        self.uses: set[Use] = set()  # unreleased handles
        self.depth = 0  # releases that the server expects; at most len(handles)
        self.turns: deque[Latch] = deque()  # one ticket per conversion; only the first may run
        # Whether an acquire has re-entered the grant since the current conversion began. If so, it
        # may rely on the new mode, and the conversion must not be rolled back.
        self.reentered = False
        self.lease_ms = 0  # deadlines in cluster time; 0 means none
        self.max_hold_ms = 0
        self.granted_at = at  # log index
        self.untold = 0  # a loss up to this log index may have been missed; 0 if verified
        self.gone = False  # whether the last handle has been released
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
        """Merge the grant's state from a response. Responses can arrive out of order."""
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
        """Report whether the grant holds every claim in at least the requested mode."""
        return all(
            any(have.name == want.name and have.mode.covers(want.mode) for have in self.claims)
            for want in claims
        )

    def names(self, name: str) -> bool:
        return any(c.name == name for c in self.claims)

    def runs_out(self) -> int:
        """Return the earlier of the lease and max-hold deadlines in cluster time, or 0 for neither."""
        return min(self.lease_ms, self.max_hold_ms) or max(self.lease_ms, self.max_hold_ms)

    def usable(self) -> int:
        """Return the local deadline in ns: the earliest of session, lease and max hold."""
        return self.s.usable(min(self.s.expires, self.runs_out() or self.s.expires))

    def check(self) -> LostError | None:
        """Return the loss, or None. Marks the hold as lost if its deadline has passed (HF-11.2)."""
        for parent in list(self.token_parents):
            parent._check_deadlines()
        return self._check_deadlines()

    def _check_deadlines(self) -> LostError | None:
        if self.lost is None and not self.gone:
            now = self.s.clock()
            if self.s.ended is not None:  # Session.end was interrupted.
                self.lose(LostReason.EXPIRED, self.s.ended.message)
            elif self.s.usable(self.s.expires) <= now:
                self.s.lose(LostReason.EXPIRED, "no renewal got through in time", tell=True)
            elif self.usable() <= now:
                self.s.forsaken[self.id] = self
                self.lose(LostReason.EXPIRED, "its lease or longest hold ran out")
        return self.lost

    def lose(self, reason: LostReason, detail: str) -> None:
        """Mark the hold as permanently lost.

        It is removed from the session last, so that the session repeats an interrupted call.
        """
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
        """Mark the hold as lost after a NOT_HOLDER response.

        The server often no longer knows why the grant ended. A grant that is still valid locally
        cannot have expired (HF-2.6), so it must have been revoked.
        """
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
        """Remove the hold from its owner, and wake the queued conversions so that they fail."""
        self.owner.holds.discard(self)
        for turn in self.turns:
            turn.set()
        self.turns.clear()

    def add(self, use: Use) -> None:
        """Attach a handle to the hold."""
        use.granted = self  # Set first, so that dispose() finds the hold.
        self.uses.add(use)
        if self.lost is not None:
            use.loss.set()

    def drop(self, use: Use) -> Op | None:
        """Detach a handle, and queue and return a release if the server expects one.

        No release is needed for a lost grant or for a re-entry that was counted only locally.
        """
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
        """Queue a conversion. Its ticket is set when all earlier ones, even abandoned ones, finish."""
        self.turns.append(turn)
        if self.turns[0] is turn or self.lost is not None or self.gone:
            turn.set()

    def leave_turn(self, turn: Latch | None) -> None:
        """Remove a ticket from the queue, and let the next conversion run."""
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
    """Return the `AcquireRequest` fields that session and detached acquires have in common."""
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
