"""Locks and handles of the blocking API."""

import contextlib
import math
import threading
from dataclasses import replace
from types import TracebackType
from typing import Any, Literal, Self, Unpack, overload
from weakref import WeakKeyDictionary

from .._errors import BusyError, DeadlockVictimError, UnavailableError, reached_wait_limit
from .._runtime import clock
from .._runtime.engine import BlockingWait, run_blocking
from .._session.requests import MAX_WAIT
from .._session.state import HandleState
from .._types import Claim, Mode, label
from . import handle as handle_ops
from . import reads
from .abandoned import call_site
from .acquire import acquire
from .base import AcquireOptions, ConvertOptions, HandleBase, LockBase, Modes, SignalBase
from .blocks import OpenBlocks
from .cached import HIT_OWNER
from .core import Core
from .options import Options, Seconds, in_seconds, to_seconds
from .scope import current_caller, open_only_block

_strategy = BlockingWait()


class Signal(SignalBase):
    """A read-only event, such as the loss of a lock. It is truthy once set, and thread-safe."""

    def wait(self, timeout: Seconds | None = None) -> bool:
        """Wait until the signal is set. Returns False after `timeout` seconds (default: no limit)."""
        seconds = None if timeout is None else to_seconds(timeout, "timeout")
        return run_blocking(_strategy.wait(self._latch, timeout=seconds))


class HandleSignals(HandleBase):
    """The signals of `Handle` and `BorrowedGrant`."""

    @property
    def lost(self) -> Signal:
        """A signal that is set when the lock is lost. Releasing the lock does not set it."""
        return Signal(self._state.loss, self)

    @property
    def at_risk(self) -> Signal:
        """A signal that is set when half of the TTL passes without a renewal (HF-11.3).

        A successful renewal replaces the signal, so read this property again for the current state.
        """
        return Signal(self._state.hold.session.at_risk, self)

    @property
    def release_requested(self) -> Signal:
        """A signal that is set when the holder is asked to release the lock (HF-11.27).

        The request comes from an operator or, with `notify_contention`, from a waiter. See
        `release_request` for the details.
        """
        return Signal(self._state.release_requested, self)


class Handle(HandleSignals):
    """A held lock, and a context manager that releases it. Safe for concurrent use.

    Any thread or task can enter the block, which moves the handle there (HF-11.5). Keep the handle
    while you need the lock: if it is garbage collected, the lock is released within the TTL (HF-11.37).

    Entering the block raises `LostError` if the lock is already lost. Leaving it raises `LostError`
    if the lock was lost inside, unless another exception is propagating (HF-11.3).
    """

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

        Raises as `check` if the handle is known not to be held.
        """
        opts = Options(**in_seconds({"lease": lease, "min_hold": min_hold}))
        run_blocking(handle_ops.renew(self._core, _strategy, self._state, opts))

    def upgrade(self, **options: Unpack[ConvertOptions]) -> None:
        """Convert every name to exclusive mode, waiting for other holders to release (HF-5.2).

        If two holders of a shared lock both upgrade, they deadlock. One of them gets
        `DeadlockVictimError` and keeps its shared lock.
        """
        opts = Options().updated(options, ConvertOptions)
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
                self._core,
                _strategy,
                self._state,
                name,
                mode,
                Options().updated(options, ConvertOptions),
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
            if not self._exit_to_cache():
                run_blocking(self._exit(_strategy, failed=exc is not None))
        except BaseException:
            self._state.dispose()  # An interrupt may have kept `_exit` from starting.
            raise


class Acquirable(LockBase):
    """The waiting methods of `Lock` and `Semaphore`."""

    def __init__(self, core: Core, claims: tuple[Claim, ...], defaults: Options) -> None:
        super().__init__(core, claims, defaults)
        self._blocks: OpenBlocks[Handle] = OpenBlocks(core)

    def acquire(self, **options: Unpack[AcquireOptions]) -> Handle:
        """Wait until the lock is granted, and return its handle. Prefer a `with` block.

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
        return self._acquire(self._defaults.updated(options, AcquireOptions))

    def try_acquire(self, **options: Unpack[AcquireOptions]) -> Handle | None:
        """Acquire the lock without waiting. Returns None only if another owner has it."""
        try:
            return self._acquire(self._defaults.updated({**options, "wait": 0}, AcquireOptions))
        except BusyError:
            return None

    def _acquire(self, opts: Options, state: HandleState | None = None) -> Handle:
        state = state or HandleState()
        try:
            if opts.cached and self._hit(opts, state):
                return self._granted(Handle(self._core, state, HIT_OWNER))
            owner = run_blocking(acquire(self._core, _strategy, self._claims, opts, state))
            return self._granted(Handle(self._core, state, owner, call_site()))
        except BaseException:
            state.dispose()
            raise

    def _granted(self, handle: Handle) -> Handle:
        return handle

    def __enter__(self) -> Handle:
        state = HandleState(in_block=True)
        try:
            return self._open_block(state)
        except BaseException:
            self._blocks.discard(state)
            raise

    def __exit__(self, *exc_info: Any) -> None:
        try:
            self._close_block(exc_info)
        finally:
            self._blocks.finish_exit(exc_info)

    def _open_block(self, state: HandleState) -> Handle:
        if self._hit(self._defaults, state):
            handle = Handle(self._core, state, HIT_OWNER)
            open_only_block(state, HIT_OWNER)
        else:
            handle = self._acquire(self._defaults, state).__enter__()
        self._blocks.add(state, handle)
        return handle

    def _close_block(self, exc_info: tuple[Any, ...]) -> None:
        handle = self._blocks.begin_exit(exc_info, failed=exc_info[0] is not None)
        if handle is not None:
            handle.__exit__(*exc_info)


class Lock(Modes, Acquirable):
    """One or more names to acquire together, each in a mode. Creating one does not call the server.

    `with lock as handle:` holds it for the duration of a block. It never enters a lock that the caller
    holds; `RLock` does (HF-11.5). Threads and tasks can share one lock object.

    A `KeyboardInterrupt` at the very end of the block can skip `__exit__`,
    leaving the lock held. `Client.locked` is not affected.
    """


class Semaphore(Acquirable):
    """Permits of a semaphore, which are acquired like a `Lock`. Safe for concurrent use."""


class RLock(Lock):
    """A reentrant lock, which can also replace a `threading.RLock`. Safe for concurrent use.

    It enters the enclosing `with` blocks, even those of the task that started the caller, and the
    handles that the same thread or task has acquired from reentrant locks. Tasks that enter the same
    block still exclude each other (HF-11.5). The maximum depth is 256.
    """

    def __init__(self, core: Core, claims: tuple[Claim, ...], defaults: Options) -> None:
        super().__init__(core, claims, defaults)
        # The handles outside a block, oldest first, by thread or task; guarded by Core.lock. Once
        # that is gone, `release` cannot reach them, so they may be abandoned (HF-11.37).
        self._acquired: WeakKeyDictionary[Any, list[Handle]] = WeakKeyDictionary()

    @overload
    def acquire(self, **options: Unpack[AcquireOptions]) -> Handle: ...
    @overload
    def acquire(
        self, blocking: bool = True, timeout: Seconds = -1, **options: Unpack[AcquireOptions]
    ) -> Handle | Literal[False]: ...
    def acquire(
        self, blocking: bool = True, timeout: Seconds = -1, **options: Unpack[AcquireOptions]
    ) -> Handle | Literal[False]:
        """Acquire the lock as `Lock.acquire` does, and return its handle.

        `blocking` and `timeout` are those of `threading.RLock`, and replace `wait`. With either, the
        result is False if the lock is busy or the caller is a deadlock victim.
        """
        wait = _wait_limit(blocking, to_seconds(timeout, "timeout"))
        opts = self._defaults.updated(options, AcquireOptions)
        for handle in self._own():
            handle.check()  # The caller must not continue under a new grant without noticing.
        if wait == math.inf:
            return self._acquire(opts)
        deadline = clock.monotonic() + wait
        while True:
            try:
                return self._acquire(replace(opts, wait=min(wait, MAX_WAIT)))
            except (BusyError, DeadlockVictimError) as e:
                if wait <= MAX_WAIT or isinstance(e, DeadlockVictimError):
                    return False
            except UnavailableError as e:
                if wait <= MAX_WAIT or not reached_wait_limit(e):
                    raise
            wait = max(0.0, deadline - clock.monotonic())

    def release(self) -> None:
        """Release the newest handle that the current thread or task has acquired from this object.

        Raises `RuntimeError` if it has none, and `LostError` if the lock was lost.
        """
        run_blocking(handle_ops.leave(self._core, _strategy, self.handle._state, failed=False))

    def locked(self) -> bool:
        """Ask the server whether anyone holds one of the lock's names, or a name above or below one."""
        for claim in self._claims:
            info = run_blocking(reads.get_lock(self._core, _strategy, claim.name))
            if info.holders_total or any(s.blocker.kind == "holder" for s in info.covered_by):
                return True
        return False

    @property
    def handle(self) -> Handle:
        """The caller's newest handle, with the fencing token. Raises `RuntimeError` if it has none."""
        own = self._own()
        if not own:
            raise RuntimeError("the lock is not held by the current thread or task")
        return own[-1]

    def __repr__(self) -> str:
        with self._core.lock:
            held = any(map(self._outside_blocks, list(self._acquired))) or len(self._blocks)
        state = "locked" if held else "unlocked"
        return f"<{state} holdfast.RLock object {label(self._claims)} at {id(self):#x}>"

    def _granted(self, handle: Handle) -> Handle:
        if handle._state.in_block:
            return handle
        vacant = [entry.state for entry in self._blocks.own() if entry.state.released]
        if vacant:  # The caller released the lock inside a block, whose exit must release it again.
            self._blocks.add(handle._state, handle.__enter__())
            self._blocks.discard(vacant[0])
            return handle
        runner = current_caller().runner()
        with self._core.lock:
            self._acquired[runner] = [*self._outside_blocks(runner), handle]
        return handle

    def _outside_blocks(self, runner: object) -> list[Handle]:
        return [h for h in self._acquired.get(runner, ()) if not (h.released or h._state.in_block)]

    def _own(self) -> list[Handle]:
        """Return the caller's unreleased handles, oldest first."""
        handles = self._outside_blocks(current_caller().runner())
        handles += [entry.value for entry in self._blocks.own() if not entry.value.released]
        return sorted(handles, key=lambda handle: (handle.grant_id, handle._state.inner))

    # The standard library, in particular threading.Condition, calls these on an RLock.

    def _is_owned(self) -> bool:
        return bool(self._own())

    def _recursion_count(self) -> int:
        return len(self._own())

    def _release_save(self) -> int:
        handles = self._own() or [self.handle]  # raises RuntimeError
        with contextlib.ExitStack() as releases:
            for handle in handles:
                releases.push(handle)
        return len(handles)

    def _acquire_restore(self, count: int) -> None:
        for _ in range(count):
            self.acquire()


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
