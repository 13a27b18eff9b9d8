"""`run`: calls a function, releases its locks, and retries it after a deadlock (HF-11.7)."""

from __future__ import annotations

import builtins
import weakref
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Any, TypeVar

from ._core import Core
from ._engine import Face
from ._errors import DeadlockVictimError, HoldfastError, LostError, LostReason
from ._handle import begin_release, end_release
from ._hold import Use
from ._names import overlap
from ._retry import backoff
from ._scope import Caller, current_caller, enclosing

T = TypeVar("T")
_ExceptionGroup: Any = getattr(builtins, "ExceptionGroup", ())  # Python 3.11
_runs: ContextVar[tuple[Run, ...]] = ContextVar("holdfast.runs", default=())


class Run:
    """One attempt of a `run`. Tasks that inherit its context belong to it."""

    def __init__(self, core: Core) -> None:
        self.core = weakref.ref(core)
        self.caller = current_caller()
        self.outer = current_run(core)
        self.uses: dict[Use, Caller] = {}  # unreleased, in the order of their grants
        self.victim = False  # it lost a grant to resolve a deadlock
        self.finished = False

    def add(self, use: Use) -> None:
        if not self.finished:
            use.run = self
            self.uses[use] = current_caller()

    def forget(self, use: Use) -> None:
        """Stop tracking a handle. A run can last as long as the program."""
        self.uses.pop(use, None)
        if use.hold.lost is not None and use.hold.lost.lost_reason is LostReason.VICTIM:
            run: Run | None = self
            while run is not None:
                run.victim, run = True, run.outer

    def finish(self) -> list[Use]:
        """Return the handles to release. Threads and running tasks may still rely on theirs."""
        self.finished = True
        uses = self.uses.copy()
        for use in uses:
            self.forget(use)
        return [u for u, by in reversed(uses.items()) if by is self.caller or by.is_finished_task()]


def current_run(core: Core) -> Run | None:
    runs = [r for r in _runs.get() if r.core() is core and not r.finished]
    return runs[-1] if runs else None


async def run(core: Core, face: Face, fn: Callable[[], Awaitable[T]]) -> T:
    core.here()
    caller, outer = current_caller(), current_run(core)
    own = core.owner(caller, None)
    nested = (outer is not None and outer.caller is caller) or (own is not None and bool(own.holds))
    parents = [use for use in enclosing(caller) if use.hold.s in core.sessions]
    failures = 0
    while True:
        attempt = Run(core)
        try:
            _runs.set((*_runs.get(), attempt))
            return await _run_once(core, face, attempt, fn)
        except Exception as e:
            if nested or not _should_retry(e, attempt, parents):
                raise
        finally:
            _runs.set(tuple(r for r in _runs.get() if r is not attempt and not r.finished))
        failures += 1
        await face.wait(timeout=backoff(failures))


def _should_retry(e: Any, attempt: Run, parents: list[Use]) -> bool:
    """Report whether an error is a deadlock that releasing the attempt's locks has resolved."""
    if isinstance(e, _ExceptionGroup):
        return all(_should_retry(inner, attempt, parents) for inner in e.exceptions)
    if any(use.loss.is_set() for use in parents):
        return False
    if isinstance(e, DeadlockVictimError):
        return not any(_in_cycle(use, e) for use in parents if use.active)
    return isinstance(e, LostError) and attempt.victim  # the loss can arrive before the response


def _in_cycle(parent: Use, e: DeadlockVictimError) -> bool:
    """Report whether the cycle may pass through a parent's lock, which a retry would not release."""
    return overlap(parent.hold.claims, [step.claim for step in e.cycle])


async def _run_once(core: Core, face: Face, attempt: Run, fn: Callable[[], Awaitable[T]]) -> T:
    failed = False
    try:
        return await fn()
    except BaseException:
        failed = True
        raise
    finally:
        # Start every release before waiting for any, so that a failure leaves no lock held.
        begun = [use for use in attempt.finish() if begin_release(core, use)]
        failures: list[HoldfastError] = []
        for use in begun:
            try:
                await end_release(core, face, use)
            except HoldfastError as e:
                core.config.logger.warning("release of %s: %s", use.hold.name, e)
                failures.append(e)
        if failures and not failed:
            raise failures[0]
