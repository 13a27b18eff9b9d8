"""The re-entry rule: which held grants an acquire enters, and which only enclose it (HF-11.5).

    held handle                              plain lock   reentrant lock
    `with` block in the caller's context     enclosing    enters
    earlier acquire() from a reentrant lock  edge         enters
    other earlier acquire()                  edge         edge

A request that conflicts with an enclosing grant fails with SELF_DEADLOCK. An earlier handle may have
been handed to another task, so it is listed as enclosing only where it cannot conflict ("edge").
"""

import itertools
from collections.abc import Iterable, Sequence

from .._errors import InvalidArgumentError, closed_error, copy_error
from .._names import overlap, overlap_unshared
from .._session.borrowed import BorrowedHold
from .._session.session import session_of
from .._session.state import HandleState, Hold, OwnerState
from .._types import Claim
from .core import Core
from .options import Options
from .scope import Caller, Held, Owner, current_caller, open_blocks

MAX_LISTED = 256  # parents and enclosing grants together


def blocks(core: Core) -> list[Held]:
    """Return the client's blocks around the caller, outermost first."""
    found: list[Held] = []
    for block in open_blocks():
        if block.state.hold.session not in core.sessions:
            continue
        if block.state.background:  # Its task has declared itself independent of the others.
            found = [outer for outer in found if outer.state.caller == block.state.caller]
        found.append(block)
    return found


def enclosing_handles(core: Core) -> list[HandleState]:
    """Return the held handles of the caller's blocks, with their parents and enclosing handles."""
    return _active(s for block in blocks(core) for s in (*block.owner._ancestors, block.state))


def outlasting_handles(core: Core) -> list[HandleState]:
    """Return the handles that cannot be released while the caller waits for a close (HF-11.9)."""
    permits = [block.owner._permit for block in blocks(core) if block.owner._permit is not None]
    return enclosing_handles(core) + permits


def remember(core: Core, state: HandleState, owner: Owner, *, reentrant: bool) -> None:
    """Record a handle that the caller has acquired outside a block."""
    with core.lock:
        index = core.reentrant_handles if reentrant else core.plain_handles
        state.recorded_in = index.setdefault(current_caller().runner(), {})
        state.recorded_in[state] = owner


def forget(core: Core, state: HandleState) -> None:
    """Undo `remember`, because the handle was released or has moved into a block."""
    if state.recorded_in is not None:
        with core.lock:
            state.recorded_in.pop(state, None)


def may_have_earlier_handles(core: Core, caller: Caller) -> bool:
    """Report whether `earlier_handles` could return any. Only the caller adds some, so it needs no lock."""
    runner = caller.runner()
    return bool(core.plain_handles.get(runner) or core.reentrant_handles.get(runner))


def earlier_handles(core: Core) -> list[HandleState]:
    """Return the caller's newest held handles that are outside a block, oldest first."""
    runner = current_caller().runner()
    found: list[HandleState] = []
    with core.lock:
        for index in (core.reentrant_handles, core.plain_handles):
            recorded = index.get(runner, {})
            for state in list(itertools.islice(reversed(recorded), MAX_LISTED)):
                if state.active:
                    found.append(state)
                else:
                    recorded.pop(state, None)
    return found[::-1]


def resolve_owner(core: Core, claims: tuple[Claim, ...], opts: Options) -> Owner:
    """Return the owner of an acquire by the caller."""
    _validate(core, opts)
    owner = Owner()
    if opts.background:
        return owner
    around = blocks(core)
    entered = [] if opts.parent is None else [Held(opts.parent._state, opts.parent.owner)]
    for state, _ in around + entered:
        _ensure_session_not_lost(core, state)
    parents = [s for held in entered for s in (*held.owner._parents, held.state)]
    enclosing = [s for held in around + entered for s in (*held.owner._ancestors, held.state)]
    if opts.owner is not None:
        owner._identity = opts.owner._identity
        parents += opts.owner._parents
        enclosing += opts.owner._enclosing
    if opts.reentrant:
        with core.lock:
            own = list(core.reentrant_handles.get(current_caller().runner(), {}).items())
        for state, acquired_by in (*around, *[held for held in own if held[0].active]):
            if overlap(state.hold.claims, claims):
                parents += (*acquired_by._parents, state)
                enclosing += acquired_by._enclosing
        parents += [state for state in _active(enclosing) if overlap(state.hold.claims, claims)]
    ensure_not_lost(core, parents)
    owner._parents = tuple(_active(parents))
    excluded = set(parents)
    owner._enclosing = tuple([state for state in _active(enclosing) if state not in excluded])
    return owner


def ensure_not_lost(core: Core, parents: Sequence[HandleState]) -> None:
    """Fail an acquire whose parent was lost, instead of taking the lock afresh (HF-5.6)."""
    for state in dict.fromkeys(parents):
        with state.hold.session.lock:
            lost = state.hold.check()
        if lost is not None and not state.released:
            raise closed_error() if core.closing.is_set() else copy_error(lost)


def _ensure_session_not_lost(core: Core, state: HandleState) -> None:
    """Fail work under a lock with that lock, instead of continuing in a new session (HF-11.40)."""
    hold = state.hold
    if session_of(hold).is_live() or state.released or core.closing.is_set():
        return
    if hold.lost is not None:
        raise copy_error(hold.lost)


def _validate(core: Core, opts: Options) -> None:
    if opts.owner is not None and not isinstance(opts.owner, Owner):
        raise InvalidArgumentError("owner: must be a holdfast.Owner", field="owner")
    if opts.parent is not None:
        if not hasattr(opts.parent, "_state") or opts.parent._core is not core:
            raise InvalidArgumentError("parent: must be a handle of this client", field="parent")
        if opts.owner is not None:
            raise InvalidArgumentError("parent: cannot be combined with owner", field="parent")
    if opts.background and (opts.owner is not None or opts.parent is not None):
        field = "parent" if opts.owner is None else "owner"
        raise InvalidArgumentError(f"{field}: not allowed for a background acquire", field=field)


def _active(states: Iterable[HandleState]) -> list[HandleState]:
    return [state for state in dict.fromkeys(states) if state.active]


def holds_of(states: Iterable[HandleState]) -> list[Hold]:
    """Return the grants of the held handles, and the registrations of inner uses (HF-32.14)."""
    holds = []
    for state in _active(states):
        holds.append(state.hold)
        if state.registration is not None and state.registration.hold is not None:
            holds.append(state.registration.hold)
    return holds


def without_conflicts(
    states: Iterable[HandleState], claims: tuple[Claim, ...]
) -> list[HandleState]:
    """Leave out the earlier handles for which a request may have to wait."""
    return [s for s in states if s.granted and not overlap_unshared(s.granted.claims, claims)]


def listed_grants(
    required: Iterable[HandleState],
    earlier: Iterable[HandleState],
    owner_state: OwnerState,
    claims: tuple[Claim, ...],
) -> list[Hold]:
    """Return the grants that a request lists, innermost first (HF-5.4, HF-5.5)."""

    session = owner_state.session

    def grants(states: Iterable[HandleState]) -> list[Hold]:
        holds = holds_of(states)
        return [
            h
            for h in reversed(holds)
            if (h.session is session and h.owner is not owner_state) or isinstance(h, BorrowedHold)
        ]

    with session.lock:
        first = [hold for hold in grants(required) if hold.check() is None] if required else []
        found = list(dict.fromkeys(first + grants(earlier))) if first or earlier else []
    if len(found) <= MAX_LISTED:
        return found
    # Overlapping grants are never omitted: the request would hang instead of being rejected.
    overlapping = [hold for hold in found if overlap(hold.claims, claims)]
    limit = max(MAX_LISTED, len(set(overlapping).intersection(first)))
    return list(dict.fromkeys(overlapping + found))[:limit]
