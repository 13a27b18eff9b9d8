"""A lock and its handles for threads."""

from __future__ import annotations

import sys
from types import TracebackType

from typing_extensions import Self, Unpack

from . import _handle
from ._acquire import acquire
from ._blocks import OpenBlocks
from ._core import Core
from ._engine import Blocking, drive
from ._errors import HeldError
from ._hold import Use
from ._options import Options, Seconds, to_seconds
from ._public import AcquireOptions, ConvertOptions, HandleBase, LockBase, Sign
from ._rlock import RLock
from ._scope import prune_blocks
from ._types import Claim, Mode

_face = Blocking()


class Signal(Sign):
    """Something that may happen to a lock."""

    def wait(self, timeout: Seconds | None = None) -> bool:
        """Wait for it; False if the time was over before."""
        seconds = None if timeout is None else to_seconds(timeout, "timeout")
        return drive(_face.wait(self._latch, timeout=seconds))


class Handle(HandleBase):
    """A lock that is held, and a context manager that releases it.

    If the lock was lost within a `with` block that raises nothing else, its end raises `LostError`;
    if it was lost before, its beginning does.
    """

    @property
    def lost(self) -> Signal:
        """Set when the lock is lost. A release is no loss."""
        self._use.note_thread()
        return Signal(self._use.loss)

    @property
    def at_risk(self) -> Signal:
        """Set while a renewal is overdue: half of the ttl has passed since the last one."""
        return Signal(self._use.hold.s.at_risk)

    def release(self) -> None:
        """Give the lock back. It may be called again, and on a lock that is lost: both do nothing.

        If it raises, the release goes on in the background until it succeeds or the session ends.
        """
        drive(_handle.release(self._core, _face, self._use))

    def renew(self) -> None:
        """Raise the deadline of the lease. Locks without a lease are renewed by themselves."""
        drive(_handle.renew(self._core, _face, self._use))

    def upgrade(self, **options: Unpack[ConvertOptions]) -> None:
        """Make every name exclusive, waiting for the others to leave.

        Two holders of a shared lock who both upgrade are a deadlock; one gets `DeadlockVictimError`
        and stays shared.
        """
        o = Options.of(options)
        drive(_handle.convert_all(self._core, _face, self._use, Mode.EXCLUSIVE, o))

    def downgrade(self) -> None:
        """Make every name shared, at once, and let other readers in.

        While other handles of the owner share the lock, nothing is lowered: they rely on it. From the
        call on rely on the shared mode alone, as after every lowering: one that raises may have
        happened all the same.
        """
        drive(_handle.convert_all(self._core, _face, self._use, Mode.SHARED, Options()))

    def convert(self, name: str, mode: Mode, **options: Unpack[ConvertOptions]) -> None:
        """Change the mode of one name. It waits if others are in the way, keeping the old mode.

        A conversion between S and IX acquires SIX first and then lowers it. If an exception, such as
        task cancellation, interrupts that last step, the handle is lost (HF-11.5).

        While other handles of the owner share the lock, nothing is lowered: they rely on it.
        """
        drive(_handle.convert(self._core, _face, self._use, name, mode, Options.of(options)))

    def drop(self, name: str) -> None:
        """Give up one of several names and keep the others.

        While other handles of the owner share the lock, nothing is lowered: they rely on it.
        """
        o = Options()
        drive(_handle.convert(self._core, _face, self._use, name, Mode.EXCLUSIVE, o, drop=True))

    def __enter__(self) -> Self:
        self._enter()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        e: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            self._leave()
            drive(_handle.leave(self._core, _face, self._use, e is not None))
        finally:
            self._use.give_back()  # an interrupt leaves nothing half done
            prune_blocks()


class Holding:
    """A `with` block that holds a lock: it acquires on entry and releases on exit. It may be entered
    again, also by several threads at a time."""

    def __init__(self, core: Core, claims: tuple[Claim, ...], o: Options) -> None:
        self._core, self._claims, self._options = core, claims, o
        self._blocks: OpenBlocks[Handle] = OpenBlocks(core)

    def _acquire(self, o: Options, use: Use | None = None) -> Handle:
        use = use or Use()
        try:
            owner = drive(acquire(self._core, _face, self._claims, o, use))
            return Handle(self._core, use, owner)
        except BaseException:
            use.give_back()
            raise

    def __enter__(self) -> Handle:
        use = Use()
        try:
            handle = self._acquire(self._options, use).__enter__()
            self._blocks.add(sys._getframe(), use, handle)
            return handle
        except BaseException:
            self._blocks.discard(use)
            raise

    def __exit__(
        self,
        kind: type[BaseException] | None,
        e: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            handle = self._blocks.begin_exit(sys._getframe(), failed=e is not None)
            if handle is not None:
                handle.__exit__(kind, e, traceback)
        finally:
            self._blocks.finish_exit(sys._getframe())


class Lock(LockBase, Holding):
    """One or more names to acquire together, each in a mode. Creating one does not call the server.

    `with lock:` is short for `with lock.hold():`. Threads and tasks can share one lock object.
    """

    def __init__(self, core: Core, claims: tuple[Claim, ...], defaults: Options) -> None:
        LockBase.__init__(self, core, claims, defaults)
        Holding.__init__(self, core, claims, defaults)

    def acquire(self, **options: Unpack[AcquireOptions]) -> Handle:
        """Wait until the lock is held, its wait limit passes (`WaitLimitError`) or it is cancelled.

        The caller re-enters what it holds and does not wait for its enclosing `with` blocks (HF-11.5).
        Tasks that it starts wait for the returned handle, unless that is used in a `with` block.

        While nobody can be reached it goes on trying; but if no session can be opened within the
        call timeout, it fails (`UnavailableError`).
        """
        return self._acquire(self._defaults.changed(**options))

    def try_acquire(self, **options: Unpack[AcquireOptions]) -> Handle | None:
        """Take the lock if it is free; None if it is held."""
        try:
            return self._acquire(self._defaults.changed(**{**options, "wait": 0.0}))
        except HeldError:
            return None

    def hold(self, **options: Unpack[AcquireOptions]) -> Holding:
        """Hold the lock for the length of a `with` block.

        Since Python 3.11 an interrupt (Ctrl-C) that comes just as the block ends may leave it held until
        the client is closed; with `Client.locked` it does not.
        """
        return Holding(self._core, self._claims, self._defaults.changed(**options))

    def as_rlock(self) -> RLock:
        """Return a `threading.RLock`-compatible view. It ignores the `wait` and `owner` options."""
        return RLock(self)
