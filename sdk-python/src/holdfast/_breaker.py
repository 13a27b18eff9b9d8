"""A circuit breaker for one endpoint (HF-11.8).

The `circuitbreaker` library counts failures and times the open state. This wrapper adds an
allow/report API, admits one attempt at a time while half-open, and ignores attempts that started
before the last state change.
"""

from __future__ import annotations

import contextlib
import enum
from collections.abc import Callable
from dataclasses import dataclass

from circuitbreaker import CircuitBreaker

from ._errors import (
    ForkedError,
    HoldfastError,
    InternalError,
    NotLeaderError,
    QueueFullError,
    QuotaExceededError,
    RateLimitedError,
    UnavailableError,
)

FAILURES = 5  # consecutive failures that open the breaker
OPEN_FOR = 2  # seconds until an open breaker becomes half-open


class Verdict(enum.Enum):
    """How an attempt counts towards the health of its endpoint."""

    SUCCESS = 1  # the endpoint responded, possibly with contention or a rejection
    FAILURE = 2  # the endpoint is unreachable or unhealthy
    EXCLUDED = 3  # not counted: the caller cancelled or exceeded a limit


class _Failure(Exception):
    pass


@dataclass
class Attempt:
    """A permit for one attempt. Pass it to `Breaker.report` exactly once."""

    generation: int
    probe: bool


class Breaker:
    """Not thread-safe: only the engine thread uses it."""

    def __init__(self, name: str, changed: Callable[[str, str], None] | None = None) -> None:
        self._steps = CircuitBreaker(
            failure_threshold=FAILURES,
            recovery_timeout=OPEN_FOR,
            expected_exception=_Failure,
            name=name,
        )
        self._changed = changed
        self._state = "closed"
        self._generation = 0
        self._probing = False

    def state(self) -> str:
        """Return `closed`, `open` or `half-open`."""
        state = str(self._steps.state).replace("_", "-")
        if state != self._state:
            before, self._state = self._state, state
            self._generation += 1
            self._probing = False
            if self._changed:
                self._changed(before, state)
        return state

    def allow(self) -> Attempt | None:
        """Return a permit for an attempt, or None if the breaker rejects it."""
        state = self.state()
        if state == "open" or self._probing:
            return None
        self._probing = state == "half-open"
        return Attempt(self._generation, self._probing)

    def report(self, attempt: Attempt, verdict: Verdict) -> None:
        """Record the result of an attempt."""
        self.state()
        if attempt.generation != self._generation:
            return
        if attempt.probe:
            self._probing = False
        if verdict is Verdict.SUCCESS:
            self._steps.reset()
        elif verdict is Verdict.FAILURE:
            with contextlib.suppress(_Failure), self._steps:
                raise _Failure
        self.state()


def judge(e: BaseException | None) -> Verdict:
    """Return the verdict for an attempt that raised `e`, or succeeded if `e` is None."""
    if e is None or isinstance(e, NotLeaderError):
        return Verdict.SUCCESS
    if not isinstance(e, HoldfastError):
        return Verdict.FAILURE if isinstance(e, Exception) else Verdict.EXCLUDED
    if e._unsent or isinstance(e, (RateLimitedError, QueueFullError, QuotaExceededError)):
        return Verdict.EXCLUDED
    if isinstance(e, (UnavailableError, InternalError, ForkedError)):
        return Verdict.FAILURE
    return Verdict.SUCCESS
