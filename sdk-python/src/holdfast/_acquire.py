"""How a lock is acquired, and lines of work. It waits with `Face.wait` and with nothing else."""

from __future__ import annotations

import threading
from collections.abc import Awaitable, Callable
from typing import TypeVar

from ._core import Core
from ._engine import Face, Latch
from ._errors import (
    DeadlockVictimError,
    HoldfastError,
    InvalidArgumentError,
    LostError,
    Reason,
    WaitLimitError,
    error,
    fresh,
)
from ._handle import begin_release, end_release, patience, settle
from ._hold import Run, Use, acquire_op
from ._options import Options
from ._retry import backoff
from ._types import Claim, label

T = TypeVar("T")


async def acquire(core: Core, face: Face, claims: tuple[Claim, ...], o: Options, use: Use) -> None:
    """Acquire for the owner that calls. The caller gives the use back if this raises."""
    core.here()
    if not claims:
        raise InvalidArgumentError("claims: a lock needs at least one name", field="claims")
    told = core.telemetry.acquire(claims)
    failure: BaseException | None = None
    try:
        await _acquire(core, face, claims, o, use)
    except BaseException as e:
        failure = e
        raise
    finally:
        if told is not None:
            told.end(failure, use)
    runs = core.runs.get(face.owner())
    if runs:
        use.run = runs[-1]
        use.run.uses[use] = None


async def _acquire(core: Core, face: Face, claims: tuple[Claim, ...], o: Options, use: Use) -> None:
    if o.cancel is not None and o.cancel.cancelled:
        raise error(Reason.CANCELLED, label(claims))
    own = core.owner(face, None)
    if own is not None and o.reentrant and o.lease is None and own.reenter(claims, use):
        return
    own = core.owner(face, await core.session(face, o.latch))
    assert own is not None
    given_back = 0
    while True:
        op = use.op = acquire_op(own, claims, o, use)
        if o.limit is None and face.holds_up(threading.get_ident()):
            op.queued = Latch()
        own.s.batcher.submit(op)
        if op.queued is not None:
            await face.wait(op.done, op.queued, o.latch)
            if not op.done.is_set() and core.holds_up(face, op):
                what = f"holdfast: {op.label} is held by a task of this event loop"
                raise RuntimeError(f"{what}, which a blocking wait would hold up; use AsyncClient")
        await settle(core, face, own.s, op, o)
        if op.anew is not None:
            await face.wait(op.anew, o.latch, timeout=patience(core, o))
            if given_back:  # it may be a stray, which is released only while its owner is idle
                await face.wait(o.latch, timeout=backoff(given_back))
            given_back += 1
            continue
        if isinstance(op.error, WaitLimitError) and o.limit is None:
            continue  # the longest wait the service allows has passed, not one of the caller's
        if op.error is not None:
            raise fresh(op.error)
        return


async def run(core: Core, face: Face, fn: Callable[[], Awaitable[T]]) -> T:
    """Run a function as one line of work, and again if it was the victim of a deadlock."""
    core.here()
    runs = core.runs.setdefault(face.owner(), [])
    own = core.owner(face, None)
    outermost = not runs and (own is None or not own.holds)  # only then all is released
    failures = 0
    while True:
        attempt = Run(runs[-1] if runs else None)
        runs.append(attempt)
        try:
            return await _run_once(core, face, attempt, fn)
        except DeadlockVictimError:
            if not outermost:
                raise
        except LostError:  # the news of it may come before the answer to a victim's request
            if not (outermost and attempt.victim):
                raise
        finally:
            runs.pop()
        failures += 1
        await face.wait(timeout=backoff(failures))


async def _run_once(core: Core, face: Face, attempt: Run, fn: Callable[[], Awaitable[T]]) -> T:
    failed = False
    try:
        return await fn()
    except BaseException:
        failed = True
        raise
    finally:
        # All are on their way before one is waited for, so that none is left if that fails.
        begun = [use for use in reversed(list(attempt.uses)) if begin_release(core, use)]
        failures: list[HoldfastError] = []
        for use in begun:
            try:
                await end_release(core, face, use)
            except HoldfastError as e:
                core.config.logger.warning("release of %s: %s", use.hold.name, e)
                failures.append(e)
        if failures and not failed:
            raise failures[0]
