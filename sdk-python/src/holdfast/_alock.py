"""A lock and its handles for asyncio."""

from __future__ import annotations

import asyncio
import contextlib
import sys
from types import TracebackType
from typing import Any

from typing_extensions import Self, Unpack

from . import _handle
from ._acquire import acquire
from ._blocks import OpenBlocks
from ._core import Core
from ._engine import Awaiting
from ._errors import HeldError, LostError, fresh
from ._hold import Use
from ._options import Options, Seconds, to_seconds
from ._public import AcquireOptions, ConvertOptions, HandleBase, LockBase, Sign
from ._scope import prune_blocks
from ._types import Claim, Mode

_face = Awaiting()


class AsyncSignal(Sign):
    """Something that may happen to a lock."""

    async def wait(self, timeout: Seconds | None = None) -> bool:
        """Wait for it; False if the time was over before."""
        seconds = None if timeout is None else to_seconds(timeout, "timeout")
        return await _face.wait(self._latch, timeout=seconds)


class AsyncHandle(HandleBase):
    """A lock that is held, and a context manager that releases it.

    If the lock was lost within a `with` block that raises nothing else, its end raises `LostError`;
    if it was lost before, its beginning does.
    """

    @property
    def lost(self) -> AsyncSignal:
        """Set when the lock is lost. A release is no loss."""
        self._use.note_thread()
        return AsyncSignal(self._use.loss)

    @property
    def at_risk(self) -> AsyncSignal:
        """Set while a renewal is overdue: half of the ttl has passed since the last one."""
        return AsyncSignal(self._use.hold.s.at_risk)

    async def release(self) -> None:
        """Give the lock back. It may be called again, and on a lock that is lost: both do nothing.

        If it raises, the release goes on in the background until it succeeds or the session ends.
        """
        await _handle.release(self._core, _face, self._use)

    async def renew(self) -> None:
        """Raise the deadline of the lease. Locks without a lease are renewed by themselves."""
        await _handle.renew(self._core, _face, self._use)

    async def upgrade(self, **options: Unpack[ConvertOptions]) -> None:
        """Make every name exclusive, waiting for the others to leave.

        Two holders of a shared lock who both upgrade are a deadlock; one gets `DeadlockVictimError`
        and stays shared.
        """
        o = Options.of(options)
        await _handle.convert_all(self._core, _face, self._use, Mode.EXCLUSIVE, o)

    async def downgrade(self) -> None:
        """Make every name shared, at once, and let other readers in.

        While other handles of the owner share the lock, nothing is lowered: they rely on it. From the
        call on rely on the shared mode alone, as after every lowering: one that raises may have
        happened all the same.
        """
        await _handle.convert_all(self._core, _face, self._use, Mode.SHARED, Options())

    async def convert(self, name: str, mode: Mode, **options: Unpack[ConvertOptions]) -> None:
        """Change the mode of one name. It waits if others are in the way, keeping the old mode.

        A conversion between S and IX acquires SIX first and then lowers it. If an exception, such as
        task cancellation, interrupts that last step, the handle is lost (HF-11.5).

        While other handles of the owner share the lock, nothing is lowered: they rely on it.
        """
        await _handle.convert(self._core, _face, self._use, name, mode, Options.of(options))

    async def drop(self, name: str) -> None:
        """Give up one of several names and keep the others.

        While other handles of the owner share the lock, nothing is lowered: they rely on it.
        """
        o = Options()
        await _handle.convert(self._core, _face, self._use, name, Mode.EXCLUSIVE, o, drop=True)

    async def __aenter__(self) -> Self:
        self._enter()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        e: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._leave()
        try:
            await _handle.leave(self._core, _face, self._use, e is not None)
        finally:
            prune_blocks()


class Guard:
    """Cancels the task that made it when a lock is lost, as `asyncio.timeout` does."""

    def __init__(self, use: Use) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._task: asyncio.Task[Any] = task
        self._use = use
        self._fired = self._left = False
        self._loop = asyncio.get_running_loop()
        use.loss.add(self._lost)

    def _lost(self) -> None:
        with contextlib.suppress(RuntimeError):  # the caller's loop is closed
            self._loop.call_soon_threadsafe(self._cancel)

    def _cancel(self) -> None:
        if not self._left and not self._fired:
            self._fired = True
            self._task.cancel()

    def leave(self, e: BaseException | None) -> LostError | None:
        """The end of the block: the error to raise instead of the cancellation made here."""
        self._left = True
        self._use.loss.remove(self._lost)
        if not self._fired:
            return None
        uncancel = getattr(self._task, "uncancel", None)  # Python 3.11
        others = uncancel() if uncancel is not None else 0
        if isinstance(e, asyncio.CancelledError) and not others:
            return None if self._use.hold.lost is None else fresh(self._use.hold.lost)
        return None


class AsyncHolding:
    """An `async with` block that holds a lock: it acquires on entry and releases on exit. It may be
    entered again, also by several tasks at a time."""

    def __init__(
        self, core: Core, claims: tuple[Claim, ...], o: Options, cancel_on_loss: bool = False
    ) -> None:
        self._core, self._claims, self._options = core, claims, o
        self._cancel_on_loss = cancel_on_loss
        self._blocks: OpenBlocks[tuple[AsyncHandle, Guard | None]] = OpenBlocks(core)

    async def _acquire(self, o: Options) -> AsyncHandle:
        use = Use()
        try:
            owner = await acquire(self._core, _face, self._claims, o, use)
            return AsyncHandle(self._core, use, owner)
        except BaseException:
            use.give_back()
            raise

    async def __aenter__(self) -> AsyncHandle:
        handle = await self._acquire(self._options)
        await handle.__aenter__()
        guard = Guard(handle._use) if self._cancel_on_loss else None
        self._blocks.add(sys._getframe(), handle._use, (handle, guard))
        return handle

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        e: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            block = self._blocks.begin_exit(sys._getframe(), failed=e is not None)
            if block is None:
                return
            handle, guard = block
            lost = guard.leave(e) if guard is not None else None
            await handle.__aexit__(kind, e, traceback)
        finally:
            self._blocks.finish_exit(sys._getframe())
        if lost is not None:
            raise lost from e


class AsyncLock(LockBase, AsyncHolding):
    """One or more names to acquire together, each in a mode. Creating one does not call the server.

    `async with lock:` is short for `async with lock.hold():`. Tasks can share one lock object.
    """

    def __init__(self, core: Core, claims: tuple[Claim, ...], defaults: Options) -> None:
        LockBase.__init__(self, core, claims, defaults)
        AsyncHolding.__init__(self, core, claims, defaults)

    async def acquire(self, **options: Unpack[AcquireOptions]) -> AsyncHandle:
        """Wait until the lock is held, its wait limit passes (`WaitLimitError`) or it is cancelled.

        The caller re-enters what it holds and does not wait for its enclosing `with` blocks (HF-11.5).
        Tasks that it starts wait for the returned handle, unless that is used in a `with` block.

        While nobody can be reached it goes on trying; but if no session can be opened within the
        call timeout, it fails (`UnavailableError`).
        """
        return await self._acquire(self._defaults.changed(**options))

    async def try_acquire(self, **options: Unpack[AcquireOptions]) -> AsyncHandle | None:
        """Take the lock if it is free; None if it is held."""
        try:
            return await self._acquire(self._defaults.changed(**{**options, "wait": 0.0}))
        except HeldError:
            return None

    def hold(
        self, *, cancel_on_loss: bool = False, **options: Unpack[AcquireOptions]
    ) -> AsyncHolding:
        """Hold the lock for the length of an `async with` block.

        With `cancel_on_loss` the task is cancelled within the block when the lock is lost, and the
        block ends with `LostError`.
        """
        return AsyncHolding(
            self._core, self._claims, self._defaults.changed(**options), cancel_on_loss
        )
