"""The acquire path, shared by the blocking and asyncio APIs."""

from __future__ import annotations

import threading
import time
from dataclasses import replace

from .._errors import (
    HoldfastError,
    InvalidArgumentError,
    Reason,
    UnavailableError,
    WaitLimitError,
    copy_error,
    ended_by_move,
    error,
)
from .._runtime.engine import Latch, WaitStrategy
from .._session.requests import acquire_op
from .._session.session import session_of
from .._session.state import HandleState, HandleTracker
from .._transport.retry import backoff
from .._types import Claim, label
from .core import Core
from .declaration import current_declaration
from .exit import stop_if_exiting
from .handle import await_result, response_timeout
from .options import Options
from .ownership import parents, resolve_owner
from .run import current_run
from .scope import Owner


async def acquire(
    core: Core, strategy: WaitStrategy, claims: tuple[Claim, ...], opts: Options, state: HandleState
) -> Owner:
    """Acquire a lock and return its owner. On any exception, the caller must dispose of `state`."""
    core.check_fork()
    stop_if_exiting()
    if not claims:
        raise InvalidArgumentError("claims: a lock needs at least one name", field="claims")
    owner = resolve_owner(core, opts)
    state.declaration = current_declaration(core, owner)
    span = core.telemetry.acquire(claims, state)
    failure: BaseException | None = None
    try:
        await _acquire_across_moves(core, strategy, claims, opts, state, owner)
    except BaseException as e:
        failure = e
        if isinstance(e, HoldfastError):
            stop_if_exiting()
        raise
    finally:
        if span is not None:
            span.end(failure, state)
    run: HandleTracker | None = current_run(core)
    if run is None and owner._enclosing and opts.parent is not None:
        run = opts.parent._state.run
    if run is not None:
        run.add(state)
    return owner


async def _acquire_across_moves(
    core: Core,
    strategy: WaitStrategy,
    claims: tuple[Claim, ...],
    opts: Options,
    state: HandleState,
    owner: Owner,
) -> None:
    """If the namespace moves, continue at the new home, however long that takes (HF-11.31)."""
    deadline = float("inf") if opts.limit is None else time.monotonic() + opts.limit
    moved = False
    while True:
        try:
            if moved and opts.limit:
                await core.session(strategy, opts.latch)  # This counts against the wait limit.
                opts = replace(opts, wait=max(deadline - time.monotonic(), 0.001))
            return await _acquire(core, strategy, claims, opts, state, owner)
        except HoldfastError as e:
            waiting = moved and isinstance(e, UnavailableError) and time.monotonic() < deadline
            if not ended_by_move(e) and not waiting:
                raise
            # Work under a lock must fail with that lock instead of continuing in a new session.
            if any(s.hold.lost is not None and not s.released for s in owner._enclosing):
                raise
        moved = True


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
    owner_state = core.owner(owner._identity, None)
    if owner_state is not None and opts.lease is None and owner_state.reenter(claims, state):
        return
    owner_state = core.owner(owner._identity, await core.session(strategy, opts.latch))
    assert owner_state is not None
    session = session_of(owner_state)
    retries = 0
    while True:
        op = state.op = acquire_op(
            owner_state, claims, opts, state, parents(owner._enclosing, owner_state, claims)
        )
        op.trace = state.trace
        if opts.limit is None and strategy.blocks_loop_of(threading.get_ident()):
            op.queued = Latch()
        session.batcher.submit(op)
        if op.queued is not None:
            await strategy.wait(op.done, op.queued, opts.latch)
            if not op.done.is_set() and core.would_block_holder(strategy, op):
                description = f"holdfast: {op.label} is held by a task of this event loop"
                raise RuntimeError(
                    f"{description}, so a blocking wait would deadlock; use AsyncClient"
                )
        await await_result(core, strategy, session, op, opts)
        if op.retry_when is not None:
            await strategy.wait(op.retry_when, opts.latch, timeout=response_timeout(core, opts))
            # The grant may be an orphan, which is released only while its owner is idle.
            if retries:
                await strategy.wait(opts.latch, timeout=backoff(retries))
            retries += 1
            continue
        if isinstance(op.error, WaitLimitError) and opts.limit is None:
            continue  # Only the server's max wait has passed.
        if op.error is not None:
            raise copy_error(op.error)
        return
