"""`run`: calls a function, and retries it after a deadlock (HF-11.7)."""

import weakref
from collections.abc import Awaitable, Callable
from contextvars import ContextVar

from .._errors import DeadlockVictimError, LostError, LostReason
from .._names import overlap
from .._runtime.engine import WaitStrategy
from .._session.state import HandleState
from .._transport.retry import backoff
from .core import Core
from .ownership import MAX_LISTED, earlier_handles, enclosing_handles
from .scope import current_caller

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
        # A handle that outlived the attempt, and that no block of another task is going to release.
        self.kept: HandleState | None = None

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

    def finish(self) -> None:
        """End the attempt. Its unreleased handles pass to the enclosing run, if there is one."""
        self.finished = True
        for state in list(self.handles):
            self.forget(state)
            if state.active and (not state.in_block or state.caller == self.caller):
                self.kept = state
            if self.outer is not None:
                self.outer.add(state)


def current_run(core: Core) -> Run | None:
    for r in reversed(_runs.get()):
        if r.core() is core and not r.finished:
            return r
    return None


async def run[T](core: Core, strategy: WaitStrategy, fn: Callable[[], Awaitable[T]]) -> T:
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
            try:
                _runs.set((*_runs.get(), attempt))
                return await fn()
            finally:
                attempt.finish()
        except Exception as e:
            if nested or not _should_retry(e, attempt, parents):
                raise
            if attempt.kept is not None:
                core.config.logger.warning(
                    "run() does not retry a deadlock victim that still holds %s; use a with block",
                    attempt.kept.hold.name,
                )
                raise
        finally:
            _runs.set(tuple(r for r in _runs.get() if r is not attempt and not r.finished))
        failures += 1
        await strategy.wait(timeout=backoff(failures))


def _should_retry(e: BaseException, attempt: Run, parents: list[HandleState]) -> bool:
    """Report whether an error is a deadlock that releasing the attempt's locks has resolved."""
    if isinstance(e, ExceptionGroup):
        return all(_should_retry(inner, attempt, parents) for inner in e.exceptions)
    if any(state.loss.is_set() for state in parents):
        return False
    if isinstance(e, DeadlockVictimError):
        return not any(_in_cycle(state, e) for state in parents if state.active)
    return isinstance(e, LostError) and attempt.victim  # the loss can arrive before the response


def _in_cycle(parent: HandleState, e: DeadlockVictimError) -> bool:
    """Report whether the cycle may pass through a parent's lock, which a retry would not release."""
    return overlap(parent.hold.claims, [step.claim for step in e.cycle])
