"""Handle operations (check, release, renew, convert), shared by the blocking and asyncio APIs."""

from .._errors import (
    HoldfastError,
    LostError,
    LostReason,
    Reason,
    copy_error,
    error,
    has_reason,
    reached_wait_limit,
)
from .._names import overlap
from .._protoconv import mode_to_proto
from .._runtime.engine import Latch, WaitStrategy
from .._session.cached_hold import CachedHold
from .._session.downgrade import is_downgrade, is_upgrade
from .._session.outcome import add_blockers
from .._session.requests import convert_op, renew_op
from .._session.session import Session, session_of
from .._session.state import HandleState, Op
from .._types import Mode
from .cached import prepare_listing, retire
from .core import Core
from .options import Options
from .ownership import earlier_handles, enclosing_handles, forget, listed_grants
from .recall import RecallRetry

MIN_RELEASE_TIMEOUT = 5.0  # seconds


def response_timeout(core: Core, opts: Options) -> float | None:
    """Return the client-side timeout, which bounds a limited wait even if no node is reachable."""
    return None if opts.limit is None else max(0.0, opts.limit) + core.config.call_timeout


async def await_result(
    core: Core, strategy: WaitStrategy, session: Session, op: Op, opts: Options
) -> None:
    """Wait for an operation's result.

    On timeout or cancellation the operation is abandoned: its wait is cancelled on the server, and
    a grant that wins the race is released (HF-7.5).
    """
    woken = await strategy.wait(op.done, opts.latch, timeout=response_timeout(core, opts))
    with session.lock:
        if op.abandoned and op.error is not None:
            raise copy_error(op.error)  # Rejected, and already being cancelled.
        if op.final:
            return
        if woken:
            e = error(Reason.CANCELLED, f"{op.label}: the wait was cancelled", cause=op.last_error)
            if op.waiting:
                add_blockers(op, e)
        else:
            e = error(
                op.timeout_reason(),
                f"{op.label}: timed out waiting for a response",
                cause=op.last_error,
            )
        session.batcher.abandon(op)
    raise e


def check(core: Core, state: HandleState) -> HoldfastError | None:
    """Return the error for a released or lost handle, or None if it is still held."""
    core.check_fork()
    hold = state.hold
    with hold.session.lock:
        if state.released:
            return error(Reason.RELEASED, f"{hold.name} was released")
        lost = hold.check()
        return None if lost is None else copy_error(lost)


def ensure_held(core: Core, state: HandleState) -> None:
    """Raise an error if the handle is released or lost."""
    e = check(core, state)
    if e is not None:
        raise e


async def release(core: Core, strategy: WaitStrategy, state: HandleState) -> None:
    """Release a handle. The grant ends with the last handle that shares it."""
    try:
        if not end_use(core, state) and begin_release(core, state, awaited=True):
            async with core.in_use(strategy):
                await end_release(core, strategy, state)
    except BaseException:
        state.dispose()  # Completes a release that was interrupted.
        raise


def begin_release(core: Core, state: HandleState, *, awaited: bool = False) -> bool:
    """Start a release. Returns False if the handle was already released.

    It is `awaited` if `end_release` follows, and otherwise continues in the background.
    """
    core.check_fork()
    session = session_of(state.hold)
    direct = awaited and not session.lock_held_by_caller()
    with session.lock:
        if state.released:
            return False
        state.released = True
        state.dispose(direct)
    forget(core, state)
    if state.run is not None:
        state.run.forget(state)
    core.telemetry.released(state)
    return True


def end_use(core: Core, state: HandleState) -> bool:
    """Release a use if its grant stays cached, which shows that it is valid. This is a shortcut."""
    hold = state.granted
    if not isinstance(hold, CachedHold) or state.span is not None or state.run is not None:
        return False
    core.check_fork()
    with hold.session.lock:
        if state.released or hold.lost is not None or not hold.keep(state):
            return False
    forget(core, state)
    return True


async def end_release(core: Core, strategy: WaitStrategy, state: HandleState) -> None:
    """Wait for the result of `begin_release`."""
    op, session = state.release, session_of(state.hold)
    if op is None or session.ended is not None or session.lock_held_by_caller():
        return
    await session.direct.finish(op, strategy)
    if not await strategy.wait(op.done, timeout=max(MIN_RELEASE_TIMEOUT, core.config.call_timeout)):
        raise error(
            op.timeout_reason(),
            f"release {op.label}: timed out waiting for a response",
            cause=op.last_error or session.transport.last_error,
        )
    if has_reason(op.error, Reason.SESSION_EXPIRED, Reason.SESSION_NOT_FOUND, Reason.CLOSED):
        return  # The grant ended with its session.
    if op.error is not None:
        raise copy_error(op.error)


async def renew(
    core: Core,
    strategy: WaitStrategy,
    state: HandleState,
    opts: Options,
    metadata: str | None = None,
) -> None:
    """Renew the lease, and those of the session's parents whose token the grant inherited.

    `metadata` replaces that of the grant (HF-5.7).
    """
    core.check_fork()
    retire(state)
    ensure_held(core, state)
    hold, session = state.hold, session_of(state.hold)
    with session.lock:
        ops = [renew_op(hold, opts.lease, opts.min_hold, metadata)]
        ops += [renew_op(p) for p in hold.token_parents if p.lease_ms and p.session is session]
        ops[0].trace = state.trace
        for op in ops:
            session.batcher.submit(op)
    for op in ops:
        await await_result(core, strategy, session, op, Options(wait=0))
        parent_ended = op.hold is not hold and has_reason(op.error, Reason.NOT_HOLDER)
        if op.error is not None and not parent_ended:
            raise copy_error(op.error)
    ensure_held(core, state)


async def convert(
    core: Core,
    strategy: WaitStrategy,
    state: HandleState,
    name: str,
    mode: Mode,
    opts: Options,
    *,
    drop: bool = False,
) -> None:
    """Change the mode of one claim, or drop the claim."""
    core.check_fork()
    retire(state)
    if state.inner or (state.is_use and len(state.hold.handles) > 1):
        ensure_held(core, state)  # The other uses rely on the grant as it is (HF-32.14).
        return
    recall = RecallRetry()
    while (op := await _convert(core, strategy, state, name, mode, opts, drop)) and op.error:
        if reached_wait_limit(op.error) and opts.limit is None:
            continue  # Only the server's max wait has passed, so queue again.
        if not op.recalling or (repeat := await recall.back_off(strategy, op, opts)) is None:
            raise copy_error(op.error)
        opts = repeat


async def _convert(
    core: Core,
    strategy: WaitStrategy,
    state: HandleState,
    name: str,
    mode: Mode,
    opts: Options,
    drop: bool,
) -> Op | None:
    """Make one attempt. Returns the operation, which may have failed, or None if none is needed."""
    ensure_held(core, state)
    hold, session = state.hold, session_of(state.hold)
    ticket = Latch()
    earlier = [s for s in earlier_handles(core) if not overlap(s.hold.claims, hold.claims)]
    around, timeout = enclosing_handles(core), response_timeout(core, opts)
    await prepare_listing(strategy, session, (*around, *earlier), opts, timeout)
    scopes = listed_grants(around, earlier, hold.owner, hold.claims)
    op = convert_op(hold, name, mode, opts, ticket, drop=drop, parents=scopes)
    op.trace = state.trace
    leaving_six = False
    try:
        with session.lock:
            hold.enqueue_conversion(ticket)
        woken = await strategy.wait(ticket, opts.latch, timeout=timeout)
        ensure_held(core, state)
        if not ticket.is_set():
            raise error(
                Reason.CANCELLED if woken else Reason.UNAVAILABLE,
                f"convert {name}: another conversion of the same lock is in progress",
            )
        with session.lock:
            hold.reentered = False
            for claim in hold.claims:
                if claim.name == name:
                    op.previous_mode = claim.mode
            via_six = is_downgrade(op) and is_upgrade(op)  # one mode is S, the other IX
            if via_six:
                op.request.mode = mode_to_proto(Mode.SHARED_INTENTION_EXCLUSIVE)
            # Other handles rely on the current mode.
            if len(hold.handles) > 1 and hold.has_name(name):
                if not is_upgrade(op):
                    hold.dequeue_conversion(ticket)
                    return None
            elif is_downgrade(op):
                session.downgrades.start(op)
            session.batcher.submit(op)
        await await_result(core, strategy, session, op, opts)
        with session.lock:
            leaving_six = via_six and op.error is None and state.active and len(hold.handles) == 1
            if leaving_six:
                downgrade = session.outcomes.downgrade(op, mode)
            else:
                hold.dequeue_conversion(ticket)
        if leaving_six:  # SIX covers the new mode, so the call succeeds however this wait ends
            await strategy.wait(downgrade.done, opts.latch, timeout=core.config.call_timeout)
    except BaseException:
        with session.lock:
            if leaving_six:  # The caller would keep relying on the old mode.
                hold.mark_lost_and_release(
                    LostReason.CLOSED, f"the conversion of {name} was interrupted"
                )
            else:
                session.outcomes.abandon_conversion(op)
        raise
    if op.error is None or hold.lost is not None:
        ensure_held(core, state)
    return op


async def convert_all(
    core: Core, strategy: WaitStrategy, state: HandleState, mode: Mode, opts: Options
) -> None:
    """Convert every claim to `mode`.

    An exclusive claim is not skipped while a conversion is pending, because it may be an abandoned
    upgrade that is about to be rolled back.
    """
    for claim in state.hold.claims:
        if claim.mode is not mode or (mode is Mode.EXCLUSIVE and state.hold.conversions):
            await convert(core, strategy, state, claim.name, mode, opts)
    ensure_held(core, state)


def enter(core: Core, state: HandleState) -> None:
    """Enter a `with` block. Raises an error if the lock is no longer held."""
    e = check(core, state)
    if e is not None:
        begin_release(core, state)
        raise e


async def leave(core: Core, strategy: WaitStrategy, state: HandleState, failed: bool) -> None:
    """Release at the end of a `with` block, and raise `LostError` if the lock was lost.

    If the block `failed`, its exception takes precedence over a loss or a failed release.
    """
    lost = None if state.released else check(core, state)
    try:
        await release(core, strategy, state)
    except HoldfastError as e:
        if not failed:
            raise
        core.config.logger.warning("failed to release %s: %s", state.hold.name, e)
    if isinstance(lost, LostError) and not failed:
        raise lost
