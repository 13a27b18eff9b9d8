"""Handle operations (check, release, renew, convert), shared by the blocking and asyncio APIs."""

from __future__ import annotations

from ._batch import Op
from ._convert import mode_out
from ._core import Core
from ._engine import Face, Latch
from ._errors import (
    ClosedError,
    HoldfastError,
    LostError,
    LostReason,
    NotHolderError,
    Reason,
    SessionExpiredError,
    SessionNotFoundError,
    WaitLimitError,
    error,
    fresh,
)
from ._hold import Use, convert_op, renew_op
from ._lowering import lowers, raises
from ._options import Options
from ._outcome import describe
from ._scope import current_caller, enclosing, parents
from ._session import Session
from ._types import Mode

RELEASE_GRACE = 5.0  # seconds


def patience(core: Core, o: Options) -> float | None:
    """Return the client-side timeout, which bounds a limited wait even if no node is reachable."""
    return None if o.limit is None else max(0.0, o.limit) + core.config.call_timeout


async def settle(core: Core, face: Face, s: Session, op: Op, o: Options) -> None:
    """Wait for an operation's result.

    On timeout or cancellation the operation is abandoned: its wait is cancelled on the server, and
    a grant that wins the race is released (HF-7.5).
    """
    in_time = await face.wait(op.done, o.latch, timeout=patience(core, o))
    with s.lock:
        if op.abandoned and op.error is not None:
            raise fresh(op.error)  # Rejected, and already being cancelled.
        if op.final:
            return
        if in_time:
            e = error(Reason.CANCELLED, f"{op.label}: the wait was cancelled", cause=op.failure)
            if op.waiting:
                describe(op, e)
        else:
            e = error(Reason.UNAVAILABLE, f"{op.label}: no answer in time", cause=op.failure)
        s.batcher.abandon(op)
    raise e


def check(core: Core, use: Use) -> HoldfastError | None:
    """Return the error for a released or lost handle, or None if it is still held."""
    core.here()
    hold = use.hold
    with hold.s.lock:
        use.note_thread()
        if use.released:
            return error(Reason.RELEASED, f"{hold.name} was released")
        lost = hold.check()
        return None if lost is None else fresh(lost)


def demand(core: Core, use: Use) -> None:
    """Raise an error if the handle is released or lost."""
    e = check(core, use)
    if e is not None:
        raise e


async def release(core: Core, face: Face, use: Use) -> None:
    """Release a handle. The grant ends with the last handle that shares it."""
    try:
        if begin_release(core, use):
            await end_release(core, face, use)
    except BaseException:
        use.give_back()  # Completes a release that was interrupted.
        raise


def begin_release(core: Core, use: Use) -> bool:
    """Start a release in the background. Returns False if the handle was already released."""
    core.here()
    with use.hold.s.lock:
        if use.released:
            return False
        use.released = True
        use.give_back()
    if use.run is not None:
        use.run.forget(use)
    core.telemetry.released(use)
    return True


async def end_release(core: Core, face: Face, use: Use) -> None:
    """Wait for the result of `begin_release`."""
    op, s = use.release, use.hold.s
    if op is None or s.ended is not None or s.interrupted():
        return
    if not await face.wait(op.done, timeout=max(RELEASE_GRACE, core.config.call_timeout)):
        raise error(
            Reason.UNAVAILABLE,
            f"release {op.label}: no answer in time",
            cause=op.failure or s.transport.last,
        )
    if isinstance(op.error, (SessionExpiredError, SessionNotFoundError, ClosedError)):
        return  # The grant ended with its session.
    if op.error is not None:
        raise fresh(op.error)


async def renew(core: Core, face: Face, use: Use) -> None:
    """Renew the lease, and those of the parents whose token the grant inherited."""
    demand(core, use)
    hold, s = use.hold, use.hold.s
    with s.lock:
        ops = [renew_op(h) for h in (hold, *hold.token_parents) if h is hold or h.lease_ms]
        for op in ops:
            s.batcher.submit(op)
    for op in ops:
        await settle(core, face, s, op, Options(wait=0))
        parent_ended = op.hold is not hold and isinstance(op.error, NotHolderError)
        if op.error is not None and not parent_ended:
            raise fresh(op.error)
    demand(core, use)


async def convert(
    core: Core, face: Face, use: Use, name: str, mode: Mode, o: Options, *, drop: bool = False
) -> None:
    """Change the mode of one claim, or drop the claim."""
    while True:
        try:
            await _convert(core, face, use, name, mode, o, drop)
            return
        except WaitLimitError:
            if o.limit is not None:
                raise
            # Only the server's max wait has passed, so queue again.


async def _convert(
    core: Core, face: Face, use: Use, name: str, mode: Mode, o: Options, drop: bool
) -> None:
    demand(core, use)
    hold, s = use.hold, use.hold.s
    turn = Latch()
    scopes = parents(enclosing(current_caller()), hold.owner, hold.claims)
    op = convert_op(hold, name, mode, o, turn, drop=drop, parents=scopes)
    leaving_six = False
    try:
        with s.lock:
            hold.queue(turn)
        in_time = await face.wait(turn, o.latch, timeout=patience(core, o))
        demand(core, use)
        if not turn.is_set():
            raise error(
                Reason.CANCELLED if in_time else Reason.UNAVAILABLE,
                f"convert {name}: another conversion of the same lock is under way",
            )
        with s.lock:
            hold.reentered = False
            for c in hold.claims:
                if c.name == name:
                    op.before = c.mode
            via_six = lowers(op) and raises(op)  # one mode is S, the other IX
            if via_six:
                op.request.mode = mode_out(Mode.SHARED_INTENTION_EXCLUSIVE)
            if len(hold.uses) > 1 and hold.names(name):  # Other handles rely on the current mode.
                if not raises(op):
                    hold.leave_turn(turn)
                    return
            elif lowers(op):
                s.lowerings.begin(op)
            s.batcher.submit(op)
        await settle(core, face, s, op, o)
        with s.lock:
            leaving_six = via_six and op.error is None and use.active and len(hold.uses) == 1
            if leaving_six:
                lowering = s.outcomes.lower(op, mode)
            else:
                hold.leave_turn(turn)
        if leaving_six:  # SIX covers the new mode, so the call succeeds however this wait ends
            await face.wait(lowering.done, o.latch, timeout=core.config.call_timeout)
    except BaseException:
        with s.lock:
            if leaving_six:  # The caller would keep relying on the old mode.
                hold.forfeit(LostReason.CLOSED, f"the conversion of {name} was interrupted")
            else:
                s.outcomes.forsake(op)
        raise
    if op.error is None or hold.lost is not None:
        demand(core, use)
    if op.error is not None:
        raise fresh(op.error)


async def convert_all(core: Core, face: Face, use: Use, mode: Mode, o: Options) -> None:
    """Convert every claim to `mode`.

    An exclusive claim is not skipped while a conversion is pending, because it may be an abandoned
    upgrade that is about to be rolled back.
    """
    for c in use.hold.claims:
        if c.mode is not mode or (mode is Mode.EXCLUSIVE and use.hold.turns):
            await convert(core, face, use, c.name, mode, o)
    demand(core, use)


def enter(core: Core, use: Use) -> None:
    """Enter a `with` block. Raises an error if the lock is no longer held."""
    e = check(core, use)
    if e is not None:
        begin_release(core, use)
        raise e


async def leave(core: Core, face: Face, use: Use, failed: bool) -> None:
    """Release at the end of a `with` block, and raise `LostError` if the lock was lost.

    If the block `failed`, its exception takes precedence over a loss or a failed release.
    """
    lost = None if use.released else check(core, use)
    try:
        await release(core, face, use)
    except HoldfastError as e:
        if not failed:
            raise
        core.config.logger.warning("release of %s: %s", use.hold.name, e)
    if isinstance(lost, LostError) and not failed:
        raise lost
