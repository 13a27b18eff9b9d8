"""`run`: calls a function, releases its locks, and retries it after a deadlock (HF-11.7)."""

from __future__ import annotations

import builtins
import weakref
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Any, TypeVar

from .._errors import DeadlockVictimError, HoldfastError, LostError, LostReason
from .._names import overlap
from .._runtime.engine import WaitStrategy
from .._session.state import HandleState
from .._transport.retry import backoff
from .core import Core
from .handle import begin_release, end_release
from .ownership import MAX_LISTED, earlier_handles, enclosing_handles
from .scope import current_caller

T = TypeVar("T")
_ExceptionGroup: Any = getattr(builtins, "ExceptionGroup", ())  # Python 3.11
_runs: ContextVar[tuple[Run, ...]] = ContextVar("holdfast.runs", default=())


class Run:
    """One attempt of a `run`. Tasks that inherit its context belong to it."""

    def __init__(self, core: Core) -> None:
        self.core = weakref.ref(core)
        self.caller = current_caller()
        self.outer = current_run(core)
        self.handles: dict[HandleState, None] = {}  # unreleased, in the order of their grants
        self.victim = False  # true if the server ended one of its grants to break a deadlock
        self.finished = False

    def add(self, state: HandleState) -> None:
        if not self.finished:
            state.run = self
            self.handles[state] = None

    def earlier_handles(self) -> list[HandleState]:
        """Return the attempt's newest handles that are outside a block, oldest first."""
        newest = list(self.handles)[-MAX_LISTED:]
        return [state for state in newest if not state.in_block and not state.background]

    def forget(self, state: HandleState) -> None:
        """Stop tracking a handle. A run can last as long as the program."""
        self.handles.pop(state, None)
        if state.hold.lost is not None and state.hold.lost.lost_reason is LostReason.VICTIM:
            run: Run | None = self
            while run is not None:
                run.victim, run = True, run.outer

    def finish(self) -> list[HandleState]:
        """End the attempt and return the handles to release.

        Handles of other threads and of running tasks are excluded: they may still be in use.
        """
        self.finished = True
        handles = self.handles.copy()
        for state in handles:
            self.forget(state)
        return [
            state
            for state in reversed(handles)
            if state.caller == self.caller or state.caller.is_finished_task()
        ]


def current_run(core: Core) -> Run | None:
    runs = [r for r in _runs.get() if r.core() is core and not r.finished]
    return runs[-1] if runs else None


async def run(core: Core, strategy: WaitStrategy, fn: Callable[[], Awaitable[T]]) -> T:
    core.check_fork()
    caller, outer = current_caller(), current_run(core)
    parents = enclosing_handles(core)
    nested = (
        (outer is not None and outer.caller == caller)
        or any(state.caller == caller for state in parents)
        or bool(earlier_handles(core))
    )
    failures = 0
    while True:
        attempt = Run(core)
        try:
            _runs.set((*_runs.get(), attempt))
            return await _run_once(core, strategy, attempt, fn)
        except Exception as e:
            if nested or not _should_retry(e, attempt, parents):
                raise
        finally:
            _runs.set(tuple(r for r in _runs.get() if r is not attempt and not r.finished))
        failures += 1
        await strategy.wait(timeout=backoff(failures))


def _should_retry(e: Any, attempt: Run, parents: list[HandleState]) -> bool:
    """Report whether an error is a deadlock that releasing the attempt's locks has resolved."""
    if isinstance(e, _ExceptionGroup):
        return all(_should_retry(inner, attempt, parents) for inner in e.exceptions)
    if any(state.loss.is_set() for state in parents):
        return False
    if isinstance(e, DeadlockVictimError):
        return not any(_in_cycle(state, e) for state in parents if state.active)
    return isinstance(e, LostError) and attempt.victim  # the loss can arrive before the response


def _in_cycle(parent: HandleState, e: DeadlockVictimError) -> bool:
    """Report whether the cycle may pass through a parent's lock, which a retry would not release."""
    return overlap(parent.hold.claims, [step.claim for step in e.cycle])


async def _run_once(
    core: Core, strategy: WaitStrategy, attempt: Run, fn: Callable[[], Awaitable[T]]
) -> T:
    failed = False
    try:
        return await fn()
    except BaseException:
        failed = True
        raise
    finally:
        # Start every release before waiting for any, so that a failure leaves no lock held.
        releasing = [state for state in attempt.finish() if begin_release(core, state)]
        failures: list[HoldfastError] = []
        for state in releasing:
            try:
                await end_release(core, strategy, state)
            except HoldfastError as e:
                core.config.logger.warning("failed to release %s: %s", state.hold.name, e)
                failures.append(e)
        if failures and not failed:
            raise failures[0]
