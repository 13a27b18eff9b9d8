"""Which acquires use the session's cache, and how they wait for it (HF-32.8 to HF-32.14)."""

import threading
from collections.abc import Iterable
from dataclasses import replace

from .._errors import InvalidArgumentError, Reason, copy_error, error
from .._runtime import clock
from .._runtime.engine import WaitStrategy
from .._runtime.threads import host_forks_unsafely
from .._session import inner_uses
from .._session.borrowed import BorrowedHold
from .._session.cache import Step, Ticket
from .._session.cached_hold import CachedHold, Key
from .._session.requests import MIN_WAIT
from .._session.session import Session, session_of
from .._session.state import HandleState, Op
from .._types import Claim, label
from .core import Core
from .declaration import current_declaration
from .options import Options
from .ownership import MAX_LISTED, may_have_earlier_handles, remember
from .run import current_run
from .scope import Owner, current_caller, open_blocks

MAX_LOCAL_WAIT = 1.0  # seconds
# A loop of hits never waits. It yields about once a millisecond, so that other tasks can run, and so
# that the engine gets the GIL to handle a recall.
HITS_PER_YIELD = 64
YIELD_TIMEOUT = 1e-6  # seconds; a timeout of 0 would keep the GIL

HIT_OWNER = (
    Owner()
)  # of every `take_idle`; it has no ancestors, and `Handle.owner` does not reveal it


def cache_key(claims: tuple[Claim, ...], opts: Options) -> Key | None:
    """Return the key of an acquire, or None if its claims or options make it ordinary."""
    if not opts.cached or opts.owner is not None or opts.priority or opts.notify_contention:
        return None
    if opts.lock_delay or not (opts.lease is opts.max_hold is opts.min_hold is None):
        return None
    names = []
    for claim in claims:
        if claim.take:
            return None
        names.append((claim.name, claim.mode._value_))
    return Key(tuple(names), opts.metadata)


def take_idle(core: Core, key: Key, opts: Options, state: HandleState) -> bool:
    """Take an idle grant if the caller holds nothing. This is a shortcut for the most common hit.

    It changes nothing if it returns False, and `acquire` then decides.
    """
    core.check_fork()
    cache = core.cache
    if cache is None or cache.hits >= HITS_PER_YIELD or core.closing.is_set():
        return False
    if opts.parent is not None or (opts.cancel is not None and opts.cancel.cancelled):
        return False
    if open_blocks() or current_run(core) or current_declaration(core, HIT_OWNER):
        return False
    caller = state.caller = current_caller()
    if may_have_earlier_handles(core, caller) or session_of(cache).lock_held_by_caller():
        return False
    with cache.session.lock:
        if not cache.take(key, state):
            return False
    state.background = opts.background
    if not state.in_block and not opts.background:
        remember(core, state, HIT_OWNER, reentrant=opts.reentrant)
    return True


async def use_cache(
    core: Core,
    strategy: WaitStrategy,
    session: Session,
    claims: tuple[Claim, ...],
    opts: Options,
    state: HandleState,
    owner: Owner,
    earlier: list[HandleState],
) -> tuple[Step, Options]:
    """Take a cached grant, waiting locally if necessary, or else say how to send the acquire.

    `earlier` are the earlier handles that it would list. The options that are returned have the rest
    of the wait limit.
    """
    key = cache_key(claims, opts)
    # A uWSGI master ends its session whenever it holds nothing, so it must not keep a grant.
    if key is None or earlier or state.declaration is not None or host_forks_unsafely():
        return Step.SEND_ORDINARY, opts
    core.cache = None if core.telemetry.is_recording() else session.cache
    if session.cache.hits >= HITS_PER_YIELD:
        session.cache.hits = 0
        await strategy.wait(timeout=YIELD_TIMEOUT)
    if owner._ancestors:
        inner = opts.reentrant and not owner._enclosing and len(owner._parents) <= MAX_LISTED
        with session.lock:
            hit = (
                inner and not core.closing.is_set() and inner_uses.enter(key, owner._parents, state)
            )
            session.cache.hits += hit
        return Step.HIT if hit else Step.SEND_ORDINARY, opts
    ticket = state.ticket = Ticket(session.cache, key)
    may_wait = opts.limit is None or opts.limit > 0
    # A blocking wait would keep the tasks of the caller's event loop from releasing the lock.
    may_wait = may_wait and not strategy.blocks_loop_of(threading.get_ident())
    started, waited = clock.monotonic(), False
    deadline = started + min(MAX_LOCAL_WAIT, opts.limit or MAX_LOCAL_WAIT)
    while True:
        with session.lock:
            if waited and session.ended is not None:
                raise copy_error(session.ended)
            step = Step.SEND_ORDINARY
            if not core.closing.is_set():
                may_wait = may_wait and clock.monotonic() < deadline
                step = session.cache.next_step(ticket, state, may_wait=may_wait)
        if step is not Step.WAIT:
            break
        waited = True
        await strategy.wait(ticket.wakeup, opts.latch, timeout=deadline - clock.monotonic())
        if opts.cancel is not None and opts.cancel.cancelled:
            raise error(Reason.CANCELLED, f"{label(claims)}: the wait was cancelled")
    if waited and opts.limit and step is not Step.HIT:
        opts = replace(opts, wait=max(started + opts.limit - clock.monotonic(), MIN_WAIT))
    return step, opts


def retire(state: HandleState) -> None:
    """End the reuse of a handle's grant, if it is a use that has not been released (HF-32.10)."""
    if isinstance(hold := state.granted, CachedHold):
        with hold.session.lock:
            if state in hold.handles:
                hold.retire()


async def prepare_listing(
    strategy: WaitStrategy,
    session: Session,
    states: Iterable[HandleState],
    opts: Options,
    timeout: float | None,
) -> None:
    """Retire the cached grants that a request is about to list, and register their inner uses."""
    for state in states:
        hold = state.granted
        if isinstance(hold, BorrowedHold) and hold.session.id == session.id:
            _reject_own_reference(session, hold)
        if not isinstance(hold, CachedHold):
            continue
        retire(state)
        while state.active and (op := _next_registration(hold)) is not None:
            woken = await strategy.wait(op.done, opts.latch, timeout=timeout)
            if op.error is not None:
                raise copy_error(op.error)
            if not op.final and woken:
                raise error(Reason.CANCELLED, f"{op.label}: the wait was cancelled")
            if not op.final:
                message = f"{op.label}: timed out waiting for a response"
                raise error(Reason.UNAVAILABLE, message, cause=op.last_error)


def _next_registration(hold: CachedHold) -> Op | None:
    with session_of(hold).lock:
        return inner_uses.next_registration(hold)


def _reject_own_reference(session: Session, borrowed: BorrowedHold) -> None:
    if not borrowed.released and isinstance(session.holds.get(borrowed.id), CachedHold):
        raise InvalidArgumentError(
            f"ref: {borrowed.name} is a cached lock, so the reference may name an earlier use",
            field="ref",
            hint="pass the handle as parent instead",
        )
