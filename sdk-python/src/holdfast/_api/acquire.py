"""The acquire path, shared by the blocking and asyncio APIs."""

import math
import threading
from dataclasses import replace

from .._errors import (
    HoldfastError,
    InvalidArgumentError,
    LostError,
    LostReason,
    Reason,
    UnavailableError,
    closed_error,
    copy_error,
    ended_by_move,
    error,
    reached_wait_limit,
    unsupported_error,
)
from .._names import reject_default_text
from .._protoconv import lost_reason_from_name
from .._runtime import clock
from .._runtime.engine import BlockingWait, Latch, WaitStrategy
from .._session.borrowed import BorrowedHold
from .._session.cache import Step
from .._session.requests import MIN_WAIT, acquire_op
from .._session.session import Session, session_of
from .._session.state import HandleState, HandleTracker, Op, OwnerState
from .._transport.retry import backoff
from .._types import Claim, DeadlockAction, label
from .cached import prepare_listing, use_cache
from .core import Core
from .declaration import current_declaration
from .exit import stop_if_exiting
from .handle import await_result, ensure_held, response_timeout
from .options import Options
from .ownership import (
    earlier_handles,
    ensure_not_lost,
    holds_of,
    listed_grants,
    remember,
    resolve_owner,
    without_conflicts,
)
from .recall import RecallRetry
from .run import current_run
from .scope import Owner, current_caller


async def acquire(
    core: Core, strategy: WaitStrategy, claims: tuple[Claim, ...], opts: Options, state: HandleState
) -> Owner:
    """Acquire a lock and return its owner. On any exception, the caller must dispose of `state`."""
    core.check_fork()
    stop_if_exiting()
    if not claims:
        raise InvalidArgumentError("claims: a lock needs at least one name", field="claims")
    reject_default_text(claims)
    owner = resolve_owner(core, claims, opts)
    state.caller, state.background = current_caller(), opts.background
    state.declaration = current_declaration(core, owner)
    span = core.telemetry.acquire(claims, state)
    failure: BaseException | None = None
    try:
        async with core.in_use(strategy):
            await _acquire_across_sessions(core, strategy, claims, opts, state, owner)
        ensure_not_lost(core, owner._parents)
        if any(claim.numbered for claim in claims):
            ensure_held(core, state)  # The response for an ended grant has no slots.
            ensure_slots(claims, state.hold.claims)
    except BaseException as e:
        failure = e
        if isinstance(e, HoldfastError):
            stop_if_exiting()
        raise
    finally:
        if span is not None:
            span.end(failure, state)
    run: HandleTracker | None = current_run(core)
    if run is None and opts.parent is not None:
        run = opts.parent._state.run
    if run is not None:
        run.add(state)
    if not state.in_block and not opts.background:
        remember(core, state, owner, reentrant=opts.reentrant)
    return owner


def ensure_slots(requested: tuple[Claim, ...], granted: tuple[Claim, ...]) -> None:
    """Fail if an older server has granted plain permits for a numbered claim."""
    numbered = {claim.name for claim in granted if claim.slots}
    for claim in requested:
        if claim.numbered and claim.name not in numbered:
            raise unsupported_error(f"{claim.name}: the server does not support numbered permits")


async def _acquire_across_sessions(
    core: Core,
    strategy: WaitStrategy,
    claims: tuple[Claim, ...],
    opts: Options,
    state: HandleState,
    owner: Owner,
) -> None:
    """Continue in a new session if the old one turns out to have ended while it was idle (HF-11.40).

    If the namespace moves, continue at the new home, however long that takes (HF-11.31).
    """
    deadline = float("inf") if opts.limit is None else clock.monotonic() + opts.limit
    moved = reopened = False
    while True:
        try:
            if (moved or reopened) and opts.limit:
                await core.session(strategy, opts.latch, deadline)  # It counts as waiting.
                opts = replace(opts, wait=max(deadline - clock.monotonic(), MIN_WAIT))
            return await _acquire(core, strategy, claims, opts, state, owner)
        except HoldfastError as e:
            waiting = moved and isinstance(e, UnavailableError) and clock.monotonic() < deadline
            if ended_by_move(e) or waiting:
                moved = True
            elif not reopened and _found_idle_session_ended(state, e):
                reopened = True
            else:
                raise
            # Work under a lock must fail with that lock instead of continuing in a new session.
            if any(s.hold.lost is not None and not s.released for s in owner._ancestors):
                raise


def _found_idle_session_ended(state: HandleState, e: HoldfastError) -> bool:
    """Report whether an acquire failed only because it was sent to a session that held nothing.

    A request that takes effect renews its session. If the session ends soon after an unanswered
    request, the request therefore has left no minimum hold for a second one to run into.
    """
    if e.reason is not Reason.SESSION_EXPIRED:
        return False
    op = state.op
    if op is None and state.ticket is not None:  # A local waiter follows the request ahead of it.
        session = session_of(state.ticket)
        return not (session.ended_with_locks or session.ended_with_waits)
    if op is None or op.owner is None or op.waiting:
        return False
    session = session_of(op.owner)
    return not session.ended_with_locks and session.clock() - op.created_at < session.ttl // 2


async def _acquire(
    core: Core,
    strategy: WaitStrategy,
    claims: tuple[Claim, ...],
    opts: Options,
    state: HandleState,
    owner: Owner,
) -> None:
    if opts.cancel is not None and opts.cancel.cancelled:
        raise error(Reason.CANCELLED, label(claims))
    state.ticket = None  # It belonged to a session that has ended.
    owner_state = core.owner(owner._identity, None)
    if owner_state is not None and opts.lease is None and owner_state.reenter(claims, state):
        return
    _admit(core, owner, owner_state)
    # A try-acquire waits out a pause for up to the call timeout (HF-11.18).
    limit = math.inf if opts.limit is None else opts.limit or core.config.call_timeout
    deadline = clock.monotonic() + limit
    owner_state = core.owner(owner._identity, await core.session(strategy, opts.latch, deadline))
    assert owner_state is not None
    session = session_of(owner_state)
    if session.lock_held_by_caller():
        raise RuntimeError(
            f"holdfast: the acquire of {label(claims)} would deadlock, because a signal handler or "
            "finalizer has interrupted the client; acquire it on another thread"
        )
    step = Step.SEND_ORDINARY
    if opts.cached:
        earlier = _earlier(core, claims, opts)
        step, opts = await use_cache(core, strategy, session, claims, opts, state, owner, earlier)
        if step is Step.HIT:
            core.telemetry.hit()
            return
    if session.transport.throttle.busy():
        await _await_pause(core, strategy, session, label(claims), opts.latch, deadline)
        if opts.limit is not None and opts.limit > 0:
            opts = replace(opts, wait=max(deadline - clock.monotonic(), MIN_WAIT))
    retries, recall, cached = 0, RecallRetry(), step is Step.SEND_CACHED
    while True:
        earlier = [] if cached else _earlier(core, claims, opts)
        if listed := (*owner._ancestors, *earlier):
            await prepare_listing(strategy, session, listed, opts, response_timeout(core, opts))
        op = state.op = _request(claims, opts, state, owner, owner_state, earlier, cached)
        op.trace, op.blocking = state.trace, isinstance(strategy, BlockingWait)
        if opts.limit is None and strategy.blocks_loop_of(threading.get_ident()):
            op.queued = Latch()
        with session.lock:  # A close either sees the operation, or is seen here.
            op.nested = _admit(core, owner, owner_state)
            session.batcher.submit(op, direct=True)
            if state.ticket is not None and not cached:
                state.ticket.leave()  # Only now, so that local waiters reach the server in order.
        await session.direct.finish(op, strategy)
        if op.queued is not None:
            await strategy.wait(op.done, op.queued, opts.latch)
            if not op.done.is_set() and core.would_block_holder(strategy, op):
                description = f"holdfast: {op.label} is held by a task of this event loop"
                raise RuntimeError(
                    f"{description}, so a blocking wait would deadlock; use AsyncClient"
                )
        await _await_grant(core, strategy, session, op, opts, owner._parents)
        if op.retry_when is not None:
            await strategy.wait(op.retry_when, opts.latch, timeout=response_timeout(core, opts))
            # The grant may be an orphan, which is released only while its owner is idle.
            if retries:
                await strategy.wait(opts.latch, timeout=backoff(retries))
            retries += 1
            continue
        if reached_wait_limit(op.error) and opts.limit is None:
            continue  # Only the server's max wait has passed.
        if op.recalling and (repeat := await recall.back_off(strategy, op, opts)) is not None:
            opts = repeat
            continue
        if op.error is not None and op.error.reason is Reason.SELF_DEADLOCK:
            raise error(
                Reason.SELF_DEADLOCK,
                f"{op.label}: {op.error.message}",
                hint="to enter the lock, use client.rlock(name), locked(name, reentrant=True) or "
                "parent=handle; to wait for it where the block does not wait for the caller, pass "
                "background=True",
            )
        if op.error is not None and op.error.reason is Reason.PARENT_LOST:
            raise _borrowed_parent_lost(op.error, owner)
        if op.error is not None:
            raise copy_error(op.error)
        return


async def _await_grant(
    core: Core,
    strategy: WaitStrategy,
    session: Session,
    op: Op,
    opts: Options,
    parents: tuple[HandleState, ...],
) -> None:
    """Wait for an acquire's result, and abort it if one of its parents is lost meanwhile."""

    def abort() -> None:
        with session.lock:
            lost = next((p.hold.lost for p in parents if p.loss.is_set()), None)
            if lost is None or session.ended is not None:
                return
            # If this request is the deadlock victim, its own outcome follows.
            victim = opts.on_deadlock is DeadlockAction.RELEASE_OWNER
            if not (victim and lost.lost_reason is LostReason.VICTIM):
                session.batcher.abort(op, lost)

    try:
        for parent in parents:
            parent.loss.add(abort)
        await await_result(core, strategy, session, op, opts)
    finally:
        for parent in parents:
            parent.loss.remove(abort)


def _borrowed_parent_lost(e: HoldfastError, owner: Owner) -> LostError:
    """Translate PARENT_LOST, which the server reports only for borrowed grants (HF-5.6)."""
    holds = [state.hold for state in owner._parents if isinstance(state.hold, BorrowedHold)]
    if len(holds) == 1:
        with holds[0].session.lock:
            holds[0].mark_ended(e.ended)
        if holds[0].lost is not None:
            return copy_error(holds[0].lost)
    names = " or ".join(hold.name for hold in holds)
    return LostError(names, 0, lost_reason_from_name(e.ended), e.message)


async def _await_pause(
    core: Core,
    strategy: WaitStrategy,
    session: Session,
    name: str,
    cancel: Latch | None,
    deadline: float,
) -> None:
    """Wait until the current pause, the client or the session ends (HF-11.18).

    Later extensions are ignored, so that the responses to other calls cannot starve an acquire.
    """
    throttle = session.transport.throttle
    until, now = throttle.until, clock.monotonic()
    if until <= now:
        return
    timeout = max(min(until, deadline) - now, 0)
    woken = await strategy.wait(cancel, core.closing, session.finished, timeout=timeout)
    if cancel is not None and cancel.is_set():
        raise error(Reason.CANCELLED, f"{name}: the wait was cancelled", cause=throttle.error(name))
    if not woken and deadline < until:
        raise throttle.error(name)


def _admit(core: Core, owner: Owner, owner_state: OwnerState | None) -> bool:
    """Report whether an acquire belongs to work that holds a lock. Others fail during a close."""
    nested = any(s.active for s in owner._ancestors) or bool(owner_state and owner_state.holds)
    if core.closing.is_set() and not nested:
        raise closed_error()
    return nested


def _earlier(core: Core, claims: tuple[Claim, ...], opts: Options) -> list[HandleState]:
    """Return the handles outside a block that an acquire lists as enclosing."""
    if opts.background:
        return []
    run = current_run(core)
    handles = [*(run.earlier_handles() if run else ()), *earlier_handles(core)]
    return without_conflicts(handles, claims)


def _request(
    claims: tuple[Claim, ...],
    opts: Options,
    state: HandleState,
    owner: Owner,
    owner_state: OwnerState,
    earlier: list[HandleState],
    cached: bool,
) -> Op:
    with owner_state.session.lock:  # A use that ends no longer refers to its grant.
        listed = listed_grants(owner._ancestors, earlier, owner_state, claims)
        entered = set(holds_of(owner._parents))
    parents = [hold for hold in listed if hold in entered]
    enclosing = [hold for hold in listed if hold not in entered]
    op = acquire_op(owner_state, claims, opts, state, parents, enclosing, cached=cached)
    op.created_at = op.unchecked_since = owner_state.session.clock()
    return op
