"""Locks and handles of the asyncio API."""

import asyncio
import contextlib
from types import TracebackType
from typing import Any, Self, Unpack

from .._errors import BusyError, LostError, copy_error
from .._runtime.engine import AsyncWait
from .._session.state import HandleState
from .._types import Claim, Mode
from . import handle as handle_ops
from .abandoned import call_site
from .acquire import acquire
from .base import AcquireOptions, ConvertOptions, HandleBase, LockBase, Modes, SignalBase
from .blocks import OpenBlocks
from .cached import HIT_OWNER
from .core import Core
from .options import Options, Seconds, in_seconds, to_seconds
from .scope import open_only_block

_strategy = AsyncWait()


class AsyncSignal(SignalBase):
    """A read-only event, such as the loss of a lock. It is truthy once set, and thread-safe."""

    async def wait(self, timeout: Seconds | None = None) -> bool:
        """Wait until the signal is set. Returns False after `timeout` seconds (default: no limit)."""
        seconds = None if timeout is None else to_seconds(timeout, "timeout")
        return await _strategy.wait(self._latch, timeout=seconds)


class AsyncHandleSignals(HandleBase):
    """The signals of `AsyncHandle` and `AsyncBorrowedGrant`."""

    @property
    def lost(self) -> AsyncSignal:
        """A signal that is set when the lock is lost. Releasing the lock does not set it."""
        return AsyncSignal(self._state.loss, self)

    @property
    def at_risk(self) -> AsyncSignal:
        """A signal that is set when half of the TTL passes without a renewal (HF-11.3).

        A successful renewal replaces the signal, so read this property again for the current state.
        """
        return AsyncSignal(self._state.hold.session.at_risk, self)

    @property
    def release_requested(self) -> AsyncSignal:
        """A signal that is set when the holder is asked to release the lock (HF-11.27).

        The request comes from an operator or, with `notify_contention`, from a waiter. See
        `release_request` for the details.
        """
        return AsyncSignal(self._state.release_requested, self)


class AsyncHandle(AsyncHandleSignals):
    """A held lock, and a context manager that releases it. Safe for concurrent use.

    Any thread or task can enter the block, which moves the handle there (HF-11.5). Keep the handle
    while you need the lock: if it is garbage collected, the lock is released within the TTL (HF-11.37).

    Entering the block raises `LostError` if the lock is already lost. Leaving it raises `LostError`
    if the lock was lost inside, unless another exception is propagating (HF-11.3).
    """

    async def release(self) -> None:
        """Release the lock. Does nothing if the handle is already released or lost.

        If this raises `UnavailableError`, the release is retried in the background until it
        succeeds or the session ends.
        """
        await handle_ops.release(self._core, _strategy, self._state)

    async def renew(self, *, lease: Seconds | None = None, min_hold: Seconds | None = None) -> None:
        """Extend a grant that was acquired with `lease`. Other grants need no explicit renewal.

        `lease` changes the duration of an existing lease, but never moves its deadline earlier.
        `min_hold` replaces the minimum hold with one that counts from now (HF-11.26).

        Raises as `check` if the handle is known not to be held.
        """
        opts = Options(**in_seconds({"lease": lease, "min_hold": min_hold}))
        await handle_ops.renew(self._core, _strategy, self._state, opts)

    async def upgrade(self, **options: Unpack[ConvertOptions]) -> None:
        """Convert every name to exclusive mode, waiting for other holders to release (HF-5.2).

        If two holders of a shared lock both upgrade, they deadlock. One of them gets
        `DeadlockVictimError` and keeps its shared lock.
        """
        opts = Options().updated(options, ConvertOptions)
        await handle_ops.convert_all(self._core, _strategy, self._state, Mode.EXCLUSIVE, opts)

    async def downgrade(self) -> None:
        """Convert every name to shared mode, which admits other readers (HF-5.2).

        Stop relying on the stronger mode before calling: a downgrade that raises an error may still
        have taken effect. The mode is not weakened while other handles share the grant.
        """
        await handle_ops.convert_all(self._core, _strategy, self._state, Mode.SHARED, Options())

    async def convert(self, name: str, mode: Mode, **options: Unpack[ConvertOptions]) -> None:
        """Change the mode of one name. The old mode stays held while the conversion waits (HF-5.2).

        A conversion between S and IX upgrades to SIX and then downgrades. If an exception, such as
        task cancellation, interrupts the downgrade, the handle is lost (HF-11.5).

        The mode is not weakened while other handles share the grant.
        """
        await handle_ops.convert(
            self._core,
            _strategy,
            self._state,
            name,
            mode,
            Options().updated(options, ConvertOptions),
        )

    async def drop(self, name: str) -> None:
        """Release one name of a multi-name lock. Does nothing while other handles share the grant."""
        opts = Options()
        await handle_ops.convert(
            self._core, _strategy, self._state, name, Mode.EXCLUSIVE, opts, drop=True
        )

    async def __aenter__(self) -> Self:
        self._enter()
        return self

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            if not self._exit_to_cache():
                await self._exit(_strategy, failed=exc is not None)
        except BaseException:
            self._state.dispose()  # An interrupt may have kept `_exit` from starting.
            raise


class CancelOnLoss:
    """Cancels the current task when a lock is lost, in the manner of `asyncio.timeout`."""

    def __init__(self, state: HandleState) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._task: asyncio.Task[Any] = task
        self._state = state
        self._fired = self._disarmed = False
        self._loop = asyncio.get_running_loop()
        state.loss.add(self._on_lost)

    def _on_lost(self) -> None:
        with contextlib.suppress(RuntimeError):  # the caller's loop is closed
            self._loop.call_soon_threadsafe(self._cancel)

    def _cancel(self) -> None:
        if not self._disarmed and not self._fired:
            self._fired = True
            self._task.cancel()

    def leave(self, exc: BaseException | None) -> LostError | None:
        """Disarm the guard. Returns the error that replaces its cancellation, if it caused one."""
        self._disarmed = True
        self._state.loss.remove(self._on_lost)
        if not self._fired:
            return None
        others = self._task.uncancel()
        if isinstance(exc, asyncio.CancelledError) and not others:
            return None if self._state.hold.lost is None else copy_error(self._state.hold.lost)
        return None


class AsyncAcquirable(LockBase):
    """The waiting methods of `AsyncLock` and `AsyncSemaphore`."""

    def __init__(self, core: Core, claims: tuple[Claim, ...], defaults: Options) -> None:
        super().__init__(core, claims, defaults)
        self._blocks: OpenBlocks[tuple[AsyncHandle, CancelOnLoss | None]] = OpenBlocks(core)
        # An acquire that is a task of its own has no call site. A cached lock cannot afford to look.
        self._created_at = "" if defaults.cached else call_site()

    async def acquire(self, **options: Unpack[AcquireOptions]) -> AsyncHandle:
        """Wait until the lock is granted, and return its handle. Prefer a `async with` block.

        The handle can be passed to another thread or task (HF-11.5).

        Raises:

        - `BusyError` if another owner still has the lock after `wait`.
        - `DeadlockVictimError` if the wait is aborted to break a deadlock (HF-8.4).
        - `UnavailableError` if no session can be opened within `call_timeout`, or no response
          arrives within `wait` plus `call_timeout`. Other network failures are retried. The
          reason is `SUSPENDED` if a freeze, a move or a recovery outlasts `wait` (HF-4.14).
        - `HoldfastError` with the reason `SELF_DEADLOCK` if it would wait for an enclosing block,
          or `CANCELLED` if `cancel` is triggered.
        """
        return await self._acquire(self._defaults.updated(options, AcquireOptions))

    async def try_acquire(self, **options: Unpack[AcquireOptions]) -> AsyncHandle | None:
        """Acquire the lock without waiting. Returns None only if another owner has it."""
        try:
            return await self._acquire(
                self._defaults.updated({**options, "wait": 0}, AcquireOptions)
            )
        except BusyError:
            return None

    async def _acquire(self, opts: Options, state: HandleState | None = None) -> AsyncHandle:
        state = state or HandleState()
        try:
            if opts.cached and self._hit(opts, state):
                return AsyncHandle(self._core, state, HIT_OWNER)
            owner = await acquire(self._core, _strategy, self._claims, opts, state)
            return AsyncHandle(self._core, state, owner, call_site() or self._created_at)
        except BaseException:
            state.dispose()
            raise

    async def __aenter__(self) -> AsyncHandle:
        state = HandleState(in_block=True)
        try:
            return await self._open_block(state)
        except BaseException:
            self._blocks.discard(state)
            raise

    async def _open_block(self, state: HandleState) -> AsyncHandle:
        if self._hit(self._defaults, state):
            handle = AsyncHandle(self._core, state, HIT_OWNER)
            open_only_block(state, HIT_OWNER)
        else:
            handle = await self._acquire(self._defaults, state)
            await handle.__aenter__()
        guard = CancelOnLoss(state) if self._defaults.cancel_on_loss else None
        self._blocks.add(state, (handle, guard))
        return handle

    async def __aexit__(self, *exc_info: Any) -> None:
        try:
            block = self._blocks.begin_exit(exc_info, failed=exc_info[0] is not None)
            if block is None:
                return
            handle, guard = block
            lost = guard.leave(exc_info[1]) if guard is not None else None
            await handle.__aexit__(*exc_info)
        finally:
            self._blocks.finish_exit(exc_info)
        if lost is not None:
            raise lost from exc_info[1]


class AsyncLock(Modes, AsyncAcquirable):
    """One or more names to acquire together, each in a mode. Creating one does not call the server.

    `async with lock as handle:` holds it for the duration of a block. It enters a lock that the caller
    holds only if it comes from `AsyncClient.rlock` (HF-11.5). Tasks can share one lock object.
    """


class AsyncSemaphore(AsyncAcquirable):
    """Permits of a semaphore, which are acquired like an `AsyncLock`. Safe for concurrent use."""
