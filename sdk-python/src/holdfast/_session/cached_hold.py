"""The life of a grant that was requested with `cached`: reuse, retirement and release (HF-32.10).

Each use is one handle of the hold, and the grant is idle while it has none. A `KeyboardInterrupt` can
leave a grant neither in use nor in the cache. The timer for its reuse deadline then releases it.
"""

import copy
from collections.abc import Callable
from typing import NamedTuple, Protocol

from .._errors import LostReason
from .._gen.holdfast.v1 import types_pb
from .requests import renew_op
from .state import HandleState, Hold, Op, SessionContext

CONFIRM_DELAY = 10 * 10**6  # ns; most uses end sooner, and their release saves the `Renew`


class Key(NamedTuple):
    """What two acquires must have in common to share a cached grant (HF-32.8)."""

    claims: tuple[tuple[str, str], ...]  # names and modes; strings hash faster than a `Claim`
    metadata: str


class KeyState:
    """The requests and grants of one key."""

    def __init__(self, key: Key) -> None:
        self.key = key
        self.exclusive = {mode for _, mode in key.claims} == {"X"}
        # Acquires that were sent with `cached`, and then their grants until those have ended.
        self.members: set[object] = set()
        self.idle: dict[CachedHold, None] = {}

    @property
    def busy(self) -> bool:
        """Whether an eligible acquire must wait locally (HF-32.12)."""
        return self.exclusive and bool(self.members) and not self.idle


class Cache(Protocol):
    """The members of `GrantCache` that its holds use."""

    session: SessionContext
    closed: bool
    on_recall: Callable[[], None]

    def put(self, hold: CachedHold) -> None: ...
    def remove_idle(self, hold: CachedHold) -> None: ...
    def remove_member(self, key: Key, member: object) -> None: ...
    def cool_off(self, key: Key) -> None: ...
    def call_at(self, due: int, hold: CachedHold, callback: Callable[[], None]) -> None: ...


class KeyedHold(Hold):
    """A grant that keeps its key busy until it ends. Unless it is marked, it is otherwise ordinary."""

    def __init__(
        self, op: Op, grant: types_pb.Grant, index: int, cache: Cache, key_state: KeyState
    ) -> None:
        assert op.owner is not None
        super().__init__(op, cache.session, op.owner, grant, index)
        self._cache, self.key_state = cache, key_state
        self.ended = False  # whether it is lost, or its release has a result

    def drop(self, state: HandleState, direct: bool = False) -> Op | None:
        release = super().drop(state, direct)
        if release is not None and self.released:
            release.finished.add(self._end)  # An earlier acquire would recall this grant.
        return release

    def mark_lost(self, reason: LostReason, detail: str) -> None:
        super().mark_lost(reason, detail)
        if self.lost is not None:
            self._end()

    def _end(self) -> None:
        self._cache.remove_member(self.key_state.key, self)
        self.ended = True


class CachedHold(KeyedHold):
    """A grant that the server has marked, and that outlives its uses until it is retired."""

    def __init__(
        self, op: Op, grant: types_pb.Grant, index: int, cache: Cache, key_state: KeyState
    ) -> None:
        super().__init__(op, grant, index, cache, key_state)
        self.reusable_until = 0  # local time in ns; 0 before `start` and once it is retired
        self.confirmed = False
        self.inner_uses = 0  # how many there have been (HF-32.14)
        self.registrations: list[Op] = []  # of inner uses, oldest first
        self._recalled = False
        self._idle_use = HandleState()  # releases the grant while it is idle
        self._after_use: Hold = self  # replaced by `start`

    def start(self, deadline: int) -> None:
        """Allow reuse until a local time."""
        self._after_use = _released_copy(self)
        self._cache.call_at(deadline, self, self.retire)
        self._cache.call_at(deadline + CONFIRM_DELAY, self, self._confirm)
        if not (self._recalled or self._cache.closed):
            self.reusable_until = deadline  # Set last: an idle grant must have its timer.

    def is_reusable(self) -> bool:
        return self.session.clock() < self.reusable_until

    def add(self, state: HandleState) -> None:
        state.is_use = True
        Hold.add(self, state)

    def drop(self, state: HandleState, direct: bool = False) -> Op | None:
        """End a use. Only the last use of a grant that cannot be reused sends a release."""
        if state.registration is not None:
            _release_registration(state.registration)
        if self.lost is None and (self.keep(state) or self._leave_to_others(state)):
            return None
        self._cache.remove_idle(self)
        return super().drop(state, direct)

    def keep(self, state: HandleState) -> bool:
        """End a use if the grant can be reused. Otherwise change nothing, and return False."""
        if self.session.clock() >= self.reusable_until:
            return False
        self.handles.discard(state)
        if not self.handles:
            self._cache.put(self)
        self._detach(state)
        return True

    def _leave_to_others(self, state: HandleState) -> bool:
        self.handles.discard(state)
        if self.handles:
            self._detach(state)
        return bool(self.handles)

    def _detach(self, state: HandleState) -> None:
        state.released, state.handle, state.granted = True, None, self._after_use

    def retire(self) -> None:
        """End the reuse, and release the grant if it is idle. Idempotent."""
        self.reusable_until = 0
        release = self._idle_use.release
        if not self.handles and (release is None or release.id == 0):
            self.drop(self._idle_use)

    def request_release(self, notice: types_pb.ReleaseNotice | None) -> None:
        """Handle a recall. Only an operator's request reaches the uses."""
        if notice is None:
            return
        if notice.cause != types_pb.ReleaseCause.CONTENTION:
            super().request_release(notice)
        if self._recalled:
            return
        self._recalled = True
        self._cache.cool_off(self.key_state.key)
        self.retire()
        if not self.confirmed:
            self.session.engine.call_soon(self._cache.on_recall)
        if not self.confirmed and not self.released:
            self._cache.call_at(self.session.clock() + CONFIRM_DELAY, self, self._confirm)

    def _confirm(self) -> None:
        """Clear the mark of a grant that is still in use, so that others see it as held."""
        if self.handles and self.lost is None and not self.confirmed:
            self.confirmed = True
            op = renew_op(self)
            op.internal = True
            self.session.batcher.send(op)

    def mark_lost(self, reason: LostReason, detail: str) -> None:
        self.reusable_until = 0
        self._cache.remove_idle(self)
        super().mark_lost(reason, detail)


class _ReleasedHold(Hold):
    """What the handle of a finished use sees in place of the grant, which later uses change."""

    def drop(self, state: HandleState, direct: bool = False) -> None:
        pass


def _released_copy(hold: Hold) -> Hold:
    released = copy.copy(hold)
    released.__class__ = _ReleasedHold
    released.handles, released.released, released.notice = set(), True, None
    return released


def _release_registration(op: Op) -> None:
    """Release it once it has a result. A cancelled one could block the next registration."""

    def release() -> None:
        assert op.state is not None
        op.state.dispose()

    op.finished.add(release)
