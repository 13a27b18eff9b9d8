"""A view of a lock with the interface of `threading.RLock`."""

from __future__ import annotations

import math
import threading
import time
import weakref
from dataclasses import dataclass
from typing import TYPE_CHECKING

from .._errors import DeadlockVictimError, HeldError, WaitLimitError
from .._runtime.engine import BlockingWait, run_blocking
from .._session.requests import MAX_WAIT
from .._types import label
from . import handle as handle_ops
from . import reads
from .options import Seconds, to_seconds
from .scope import current_runner

if TYPE_CHECKING:
    from .lock import Handle, Lock

_strategy = BlockingWait()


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
