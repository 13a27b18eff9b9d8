"""The acquire path, shared by the blocking and asyncio APIs."""

from __future__ import annotations

import threading

from ._core import Core
from ._engine import Face, Latch
from ._errors import (
    HoldfastError,
    InvalidArgumentError,
    Reason,
    WaitLimitError,
    error,
    fresh,
)
from ._exit import stop_if_exiting
from ._handle import patience, settle
from ._hold import Use, acquire_op
from ._options import Options
from ._retry import backoff
from ._run import current_run
from ._scope import Owner, parents, resolve_owner
from ._types import Claim, label


async def acquire(core: Core, face: Face, claims: tuple[Claim, ...], o: Options, use: Use) -> Owner:
    """Acquire a lock and return its owner. On any exception, the caller must dispose of `state`."""
    core.here()
    stop_if_exiting()
    if not claims:
        raise InvalidArgumentError("claims: a lock needs at least one name", field="claims")
    owner = resolve_owner(core, o)
    told = core.telemetry.acquire(claims)
    failure: BaseException | None = None
    try:
        await _acquire(core, face, claims, o, use, owner)
    except BaseException as e:
        failure = e
        if isinstance(e, HoldfastError):
            stop_if_exiting()
        raise
    finally:
        if told is not None:
            told.end(failure, use)
    run = current_run(core)
    if run is None and owner._enclosing and o.parent is not None:
        run = o.parent._use.run
    if run is not None:
        run.add(use)
    return owner


async def _acquire(
    core: Core, face: Face, claims: tuple[Claim, ...], o: Options, use: Use, owner: Owner
) -> None:
    if o.cancel is not None and o.cancel.cancelled:
        raise error(Reason.CANCELLED, label(claims))
    own = core.owner(owner._identity, None)
    if own is not None and o.lease is None and own.reenter(claims, use):
        return
    own = core.owner(owner._identity, await core.session(face, o.latch))
    assert own is not None
    given_back = 0
    while True:
        op = use.op = acquire_op(own, claims, o, use, parents(owner._enclosing, own, claims))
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
            # The grant may be an orphan, which is released only while its owner is idle.
            if given_back:
                await face.wait(o.latch, timeout=backoff(given_back))
            given_back += 1
            continue
        if isinstance(op.error, WaitLimitError) and o.limit is None:
            continue  # Only the server's max wait has passed.
        if op.error is not None:
            raise fresh(op.error)
        return
