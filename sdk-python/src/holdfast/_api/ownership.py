"""Chooses the owner and the parents of an acquire from its options and scope (HF-11.5)."""

from __future__ import annotations

from .._errors import InvalidArgumentError
from .._names import overlap
from .._session.state import HandleState, Hold, OwnerState
from .._types import Claim
from .core import Core
from .options import Options
from .scope import Owner, current_caller, enclosing

MAX_PARENTS = 256


def resolve_owner(core: Core, opts: Options) -> Owner:
    """Return the owner that the options select for an acquire by the caller."""
    owner = Owner()
    if not opts.reentrant:
        return owner
    if opts.owner is not None:
        if not isinstance(opts.owner, Owner):
            raise InvalidArgumentError("owner: must be a holdfast.Owner", field="owner")
        if opts.parent is not None:
            raise InvalidArgumentError("parent: cannot be combined with owner", field="parent")
        return opts.owner
    if opts.parent is not None:
        if not hasattr(opts.parent, "_state") or opts.parent._core is not core:
            raise InvalidArgumentError("parent: must be a handle of this client", field="parent")
        owner._enclosing = tuple(
            state for state in (*opts.parent.owner._enclosing, opts.parent._state) if state.active
        )
        return owner
    caller = current_caller()
    owner._identity, owner._enclosing = caller, enclosing(caller)
    return owner


def parents(
    scopes: tuple[HandleState, ...], owner_state: OwnerState, claims: tuple[Claim, ...]
) -> list[Hold]:
    """Return the grants that a request lists as its parents (HF-5.4)."""
    with owner_state.session.lock:
        handles = [
            state for state in scopes if state.hold.session is owner_state.session and state.active
        ]
        for state in handles:
            state.note_thread()
        holds = dict.fromkeys([state.hold for state in reversed(handles)])
        found = [hold for hold in holds if hold.owner is not owner_state and hold.check() is None]
    if len(found) <= MAX_PARENTS:
        return found
    # Overlapping grants are never omitted: the request would hang instead of being rejected.
    overlapping = [hold for hold in found if overlap(hold.claims, claims)]
    return list(dict.fromkeys(overlapping + found))[: max(MAX_PARENTS, len(overlapping))]
