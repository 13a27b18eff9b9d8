"""Local re-entry into a cached grant, and telling the server about it when it matters (HF-32.14).

    task 1 holds use U of grant G
    task 2 enters U         inner use I; nothing is sent
    task 3 enters U         I is registered as grant R, a child of G; then task 3 is sent, and waits for R
    task 2 releases I       R is released, and task 3 is granted

Without R, the server would let task 3 enter G while task 2 runs. All functions require the session lock.
"""

from collections.abc import Collection

from .cached_hold import CachedHold, Key
from .requests import RequestOptions, acquire_op
from .session import session_of
from .state import HandleState, Op


def enter(key: Key, parents: Collection[HandleState], state: HandleState) -> bool:
    """Add an inner use if `parents` are exactly the uses of a reusable grant of `key`."""
    hold = next(iter(parents)).hold
    if not isinstance(hold, CachedHold) or not hold.is_reusable():
        return False
    if hold.key_state.key != key or not hold.key_state.exclusive or hold.handles != set(parents):
        return False
    state.inner = hold.inner_uses = hold.inner_uses + 1
    hold.add(state)
    return True


def next_registration(hold: CachedHold) -> Op | None:
    """Return the registration to wait for, sending it if necessary, or None if all are done."""
    if not hold.registrations or hold.registrations[-1].final:
        unregistered = [
            use
            for use in hold.handles
            if use.inner and (use.registration is None or use.registration.error is not None)
        ]
        if not unregistered or hold.lost is not None:
            return None
        _add_registration(hold, min(unregistered, key=lambda use: use.inner))
    op = hold.registrations[-1]
    if op.id == 0:
        session_of(hold).batcher.submit(op)
    return op


def _add_registration(hold: CachedHold, use: HandleState) -> None:
    session, state = session_of(hold), HandleState()
    # Released registrations are listed too, because the server may not have ended them yet.
    parents = [hold, *[op.hold for op in hold.registrations if op.hold is not None]]
    options = RequestOptions(wait=0, metadata=hold.key_state.key.metadata)
    op = acquire_op(session.new_owner(), hold.claims, options, state, parents)
    op.nested, op.created_at = True, session.clock()
    state.internal, state.caller, state.thread_id = True, use.caller, use.thread_id

    def lose_grant() -> None:
        if hold.lost is None and (lost := state.hold.lost) is not None:
            hold.mark_lost_and_release(lost.lost_reason, lost.detail)

    state.loss.add(lose_grant)
    use.registration, hold.registrations = (
        op,
        [*hold.registrations, op],
    )  # An interrupt cannot split it.
