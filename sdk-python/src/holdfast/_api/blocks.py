"""Pairs `__exit__` with `__enter__` on a context manager that several callers use at once."""

from __future__ import annotations

import inspect
import os
from dataclasses import dataclass
from types import FrameType
from typing import Generic, TypeVar

from .._errors import LostError
from .._session.state import HandleState
from .core import Core
from .handle import begin_release, check
from .scope import Caller, current_caller

T = TypeVar("T")
_RESUMABLE = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR


@dataclass(eq=False)
class _Entry(Generic[T]):
    state: HandleState
    value: T
    caller: Caller
    frame: FrameType | None  # of the `with` statement, if it can be resumed by another caller
    exit_call: FrameType | None = None


class OpenBlocks(Generic[T]):
    """The open blocks of one context manager.

    An exit belongs to the innermost block of the same generator or coroutine, or else of the same
    caller, or else to the only open block. If none of these applies, a guess could release a lock that
    is in use, so the locks are kept until all remaining blocks have ended.

    `call` is the frame of `__enter__` or `__exit__`. It makes the methods idempotent, so that they can
    be repeated after a KeyboardInterrupt.
    """

    def __init__(self, core: Core) -> None:
        self._core = core
        self._entries: list[_Entry[T]] = []
        self._unmatched: dict[FrameType, bool] = {}  # exits, and whether they have finished
        self._pid = os.getpid()

    def add(self, call: FrameType, state: HandleState, value: T) -> None:
        frame = call.f_back if call.f_back and call.f_back.f_code.co_flags & _RESUMABLE else None
        caller = current_caller()
        with self._core.lock:
            if self._pid != os.getpid():  # other threads did not survive the fork
                self._entries = [e for e in self._entries if e.caller is caller]
                self._pid, self._unmatched = os.getpid(), {}
            self._entries.append(_Entry(state, value, caller, frame))

    def discard(self, state: HandleState) -> None:
        """Release a block's lock, if that has not been done, and forget the block."""
        state.dispose()
        with self._core.lock:
            self._entries = [e for e in self._entries if e.state is not state]

    def begin_exit(self, call: FrameType, *, failed: bool) -> T | None:
        """Return the value of the block that is ending, or None if it cannot be identified."""
        entry = self._match(call)
        if entry is not None:
            return entry.value
        self._core.config.logger.warning(
            "cannot tell which of several blocks on one lock object has ended, so all stay locked "
            "until the last one ends; call hold() once for each block"
        )
        for candidate in self._open():
            error = check(self._core, candidate.state)
            if isinstance(error, LostError) and not failed:
                raise error
        return None

    def finish_exit(self, call: FrameType) -> None:
        entry = self._match(call)
        if entry is not None:
            self.discard(entry.state)
        with self._core.lock:
            if entry is None:
                self._unmatched[call] = True
            if not self._unmatched or sum(self._unmatched.values()) < len(self._open()):
                return
            ended, self._unmatched = self._open(), {}
            for entry in ended:
                entry.exit_call = call
        for entry in ended:
            begin_release(self._core, entry.state)
            self.discard(entry.state)

    def _open(self) -> list[_Entry[T]]:
        return [e for e in self._entries if e.exit_call is None]

    def _match(self, call: FrameType) -> _Entry[T] | None:
        caller = current_caller()
        with self._core.lock:
            if call in self._unmatched:
                return None
            candidates = self._open()
            matches = (
                [e for e in self._entries if e.exit_call is call]
                or [e for e in candidates if e.frame is not None and e.frame is call.f_back]
                or [e for e in candidates if e.caller is caller]
                or (candidates if len(candidates) == 1 else [])
            )
            if not matches:
                self._unmatched[call] = False
                return None
            matches[-1].exit_call = call
            return matches[-1]
