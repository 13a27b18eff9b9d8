"""Locks and handles of the blocking API."""

from __future__ import annotations

import math
import sys
import threading
import time
import weakref
from dataclasses import dataclass
from types import TracebackType

from typing_extensions import Self, Unpack

from .._errors import DeadlockVictimError, HeldError, WaitLimitError
from .._runtime.engine import BlockingWait, run_blocking
from .._session.requests import MAX_WAIT
from .._session.state import HandleState
from .._types import Claim, Mode, label
from . import handle as handle_ops
from . import reads
from .acquire import acquire
from .base import AcquireOptions, ConvertOptions, HandleBase, LockBase, SignalBase
from .blocks import OpenBlocks
from .core import Core
from .options import Options, Seconds, to_seconds
from .scope import current_runner, prune_blocks

_strategy = BlockingWait()


class Signal(SignalBase):
    """A read-only event, such as the loss of a lock. It is truthy once set, and thread-safe."""

    def wait(self, timeout: Seconds | None = None) -> bool:
        """Wait until the signal is set. Returns False after `timeout` seconds (default: no limit)."""
        seconds = None if timeout is None else to_seconds(timeout, "timeout")
        return run_blocking(_strategy.wait(self._latch, timeout=seconds))


class Handle(HandleBase):
    """A held lock, and a context manager that releases it. Safe for concurrent use.

    Entering the block raises `LostError` if the lock is already lost. Leaving it raises `LostError`
    if the lock was lost inside, unless another exception is propagating (HF-11.3).
    """

    @property
    def lost(self) -> Signal:
        """A signal that is set when the lock is lost. Releasing the lock does not set it."""
        self._state.note_thread()
        return Signal(self._state.loss)

    @property
    def at_risk(self) -> Signal:
        """A signal that is set when half of the TTL passes without a renewal (HF-11.3).

        A successful renewal replaces the signal, so read this property again for the current state.
        """
        return Signal(self._state.hold.session.at_risk)

    @property
    def release_requested(self) -> Signal:
        """A signal that is set when the holder is asked to release the lock (HF-11.27).

        The request comes from an operator or, with `notify_contention`, from a waiter. See
        `release_request` for the details.
        """
        return Signal(self._state.release_requested)

    def release(self) -> None:
        """Release the lock. Does nothing if the handle is already released or lost.

        If this raises `UnavailableError`, the release is retried in the background until it
        succeeds or the session ends.
        """
        run_blocking(handle_ops.release(self._core, _strategy, self._state))

    def renew(self, *, lease: Seconds | None = None, min_hold: Seconds | None = None) -> None:
        """Extend a grant that was acquired with `lease`. Other grants need no explicit renewal.

        `lease` changes the duration of an existing lease, but never moves its deadline earlier.
        `min_hold` replaces the minimum hold with one that counts from now (HF-11.26).

        Raises `LostError` or `ReleasedError` if the handle is known not to be held.
        """
        opts = Options.from_kwargs({"lease": lease, "min_hold": min_hold})
        run_blocking(handle_ops.renew(self._core, _strategy, self._state, opts))

    def upgrade(self, **options: Unpack[ConvertOptions]) -> None:
        """Convert every name to exclusive mode, waiting for other holders to release (HF-5.2).

        If two holders of a shared lock both upgrade, they deadlock. One of them gets
        `DeadlockVictimError` and keeps its shared lock.
        """
        opts = Options.from_kwargs(options)
        run_blocking(
            handle_ops.convert_all(self._core, _strategy, self._state, Mode.EXCLUSIVE, opts)
        )

    def downgrade(self) -> None:
        """Convert every name to shared mode, which admits other readers (HF-5.2).

        Stop relying on the stronger mode before calling: a downgrade that raises an error may still
        have taken effect. The mode is not weakened while other handles share the grant.
        """
        run_blocking(
            handle_ops.convert_all(self._core, _strategy, self._state, Mode.SHARED, Options())
        )

    def convert(self, name: str, mode: Mode, **options: Unpack[ConvertOptions]) -> None:
        """Change the mode of one name. The old mode stays held while the conversion waits (HF-5.2).

        A conversion between S and IX upgrades to SIX and then downgrades. If an exception, such as
        task cancellation, interrupts the downgrade, the handle is lost (HF-11.5).

        The mode is not weakened while other handles share the grant.
        """
        run_blocking(
            handle_ops.convert(
                self._core, _strategy, self._state, name, mode, Options.from_kwargs(options)
            )
        )

    def drop(self, name: str) -> None:
        """Release one name of a multi-name lock. Does nothing while other handles share the grant."""
        opts = Options()
        run_blocking(
            handle_ops.convert(
                self._core, _strategy, self._state, name, Mode.EXCLUSIVE, opts, drop=True
            )
        )

    def __enter__(self) -> Self:
        self._enter()
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            self._leave()
            run_blocking(handle_ops.leave(self._core, _strategy, self._state, exc is not None))
        finally:
            self._state.dispose()  # Completes a release that was interrupted.
            prune_blocks()


class LockContext:
    """A context manager that acquires a lock on entry and releases it on exit.

    It is reusable, and several threads can enter it concurrently.
    """

    def __init__(self, core: Core, claims: tuple[Claim, ...], opts: Options) -> None:
        self._core, self._claims, self._options = core, claims, opts
        self._blocks: OpenBlocks[Handle] = OpenBlocks(core)

    def _acquire(self, opts: Options, state: HandleState | None = None) -> Handle:
        state = state or HandleState()
        try:
            owner = run_blocking(acquire(self._core, _strategy, self._claims, opts, state))
            return Handle(self._core, state, owner)
        except BaseException:
            state.dispose()
            raise

    def __enter__(self) -> Handle:
        state = HandleState()
        try:
            handle = self._acquire(self._options, state).__enter__()
            self._blocks.add(sys._getframe(), state, handle)
            return handle
        except BaseException:
            self._blocks.discard(state)
            raise

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            handle = self._blocks.begin_exit(sys._getframe(), failed=exc is not None)
            if handle is not None:
                handle.__exit__(exc_type, exc, traceback)
        finally:
            self._blocks.finish_exit(sys._getframe())


class Lock(LockBase, LockContext):
    """One or more names to acquire together, each in a mode. Creating one does not call the server.

    `with lock:` is short for `with lock.hold():`. Threads and tasks can share one lock object.
    """

    def __init__(self, core: Core, claims: tuple[Claim, ...], defaults: Options) -> None:
        LockBase.__init__(self, core, claims, defaults)
        LockContext.__init__(self, core, claims, defaults)

    def acquire(self, **options: Unpack[AcquireOptions]) -> Handle:
        """Wait until the lock is granted, and return its handle.

        The caller re-enters its own locks and does not wait for its enclosing `with` blocks
        (HF-11.5). Tasks that it starts wait for the returned handle, unless the handle is used in a
        `with` block.

        Raises:

        - `HeldError` if `wait` is 0 and the lock is busy.
        - `WaitLimitError` if the wait times out.
        - `WaitCancelledError` if `cancel` is triggered.
        - `DeadlockVictimError` if the wait is aborted to break a deadlock (HF-8.4).
        - `UnavailableError` if no session can be opened within `call_timeout`, or no response
          arrives within `wait` plus `call_timeout`. Other network failures are retried.
        """
        return self._acquire(self._defaults.with_overrides(**options))

    def try_acquire(self, **options: Unpack[AcquireOptions]) -> Handle | None:
        """Acquire the lock without waiting. Returns None if it is busy."""
        try:
            return self._acquire(self._defaults.with_overrides(**{**options, "wait": 0.0}))
        except HeldError:
            return None

    def hold(self, **options: Unpack[AcquireOptions]) -> LockContext:
        """Return a context manager that holds the lock for the duration of a `with` block.

        On Python 3.11 and later, a `KeyboardInterrupt` at the very end of the block can skip
        `__exit__`, leaving the lock held until the client closes. `Client.locked` is not affected.
        """
        return LockContext(self._core, self._claims, self._defaults.with_overrides(**options))

    def as_rlock(self) -> RLock:
        """Return a `threading.RLock`-compatible view. It ignores the `wait` and `owner` options."""
        return RLock(self)


@dataclass
class _Held:
    handle: Handle
    count: int = 1


class RLock:
    """A distributed lock for code that expects a `threading.RLock`; see `Lock.as_rlock`.

    It belongs to the thread, greenlet or asyncio task that acquired it, and only that one can release
    it. Tasks started while it is held wait for it. It is safe for concurrent use.

    Unlike a local lock it can be lost. A recursive `acquire` and the final `release` then raise
    `LostError`.
    """

    def __init__(self, lock: Lock) -> None:
        self._lock = lock
        self._held: weakref.WeakKeyDictionary[object, _Held] = weakref.WeakKeyDictionary()

    def acquire(self, blocking: bool = True, timeout: Seconds = -1) -> bool:
        """Acquire the lock, waiting at most `timeout` seconds (default: no limit).

        Returns False if the lock is busy or the wait times out. A deadlock victim gets False if it gave
        a timeout, and `DeadlockVictimError` otherwise. Other errors are those of `Lock.acquire`.
        """
        wait = _wait_limit(blocking, to_seconds(timeout, "timeout"))
        held = self._held.get(current_runner())
        if held is not None:
            held.handle.check()
            held.count += 1
            return True
        deadline = time.monotonic() + wait
        while True:
            limit = wait if wait == math.inf else min(wait, MAX_WAIT)
            try:
                self._held[current_runner()] = _Held(self._lock.acquire(wait=limit, owner=None))
                return True
            except DeadlockVictimError:
                if wait == math.inf:
                    raise
                return False
            except (HeldError, WaitLimitError):
                if wait <= MAX_WAIT:
                    return False
            wait = max(0.0, deadline - time.monotonic())

    def release(self) -> None:
        """Undo one `acquire`. Raises `RuntimeError` if the caller does not own the lock."""
        self._release(1, failed=False)

    def locked(self) -> bool:
        """Ask the server whether anyone holds one of the lock's names, or a name below one."""
        core, claims = self._lock._core, self._lock.claims
        return any(
            run_blocking(reads.get_lock(core, _strategy, claim.name)).holders_total
            for claim in claims
        )

    @property
    def handle(self) -> Handle:
        """The caller's handle, with the fencing token. Raises `RuntimeError` if it has none."""
        return self._current().handle

    def __enter__(self) -> bool:
        return self.acquire()

    def __exit__(self, exc_type: type[BaseException] | None, *_: object) -> None:
        self._release(1, failed=exc_type is not None)

    def __repr__(self) -> str:
        state = "locked" if self._held else "unlocked"
        return f"<{state} holdfast.RLock object {label(self._lock.claims)} at {id(self):#x}>"

    def _current(self) -> _Held:
        held = self._held.get(current_runner())
        if held is None:
            raise RuntimeError("the lock is not held by the current thread or task")
        return held

    def _release(self, count: int, *, failed: bool) -> None:
        held = self._current()
        held.count -= count
        if held.count == 0:
            del self._held[current_runner()]
            run_blocking(handle_ops.leave(self._lock._core, _strategy, held.handle._state, failed))

    # The standard library, in particular threading.Condition, calls these on an RLock.

    def _is_owned(self) -> bool:
        return current_runner() in self._held

    def _recursion_count(self) -> int:
        return self._current().count if self._is_owned() else 0

    def _release_save(self) -> int:
        count = self._current().count
        self._release(count, failed=False)
        return count

    def _acquire_restore(self, count: int) -> None:
        self.acquire()
        self._current().count = count


def _wait_limit(blocking: bool, timeout: float) -> float:
    """Validate the arguments as `threading.RLock.acquire` does."""
    if timeout == -1:
        return math.inf if blocking else 0.0
    if not blocking:
        raise ValueError("timeout: not allowed for a non-blocking call")
    if not timeout >= 0:
        raise ValueError("timeout: must be -1 or at least 0")
    if timeout > threading.TIMEOUT_MAX:
        raise OverflowError("timeout: must be at most threading.TIMEOUT_MAX")
    return timeout
