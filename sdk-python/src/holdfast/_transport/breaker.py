"""A circuit breaker for one endpoint (HF-11.8).

The `circuitbreaker` library counts failures and times the open state. This wrapper adds an
allow/report API, admits one attempt at a time while half-open, and ignores attempts that started
before the last state change.
"""

import contextlib
import enum
from collections.abc import Callable
from dataclasses import dataclass

from circuitbreaker import CircuitBreaker

from .._errors import HoldfastError, Reason, UnavailableError, has_reason

FAILURE_THRESHOLD = 5  # consecutive failures that open the breaker
OPEN_DURATION = 2  # seconds until an open breaker becomes half-open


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

    def __init__(self, name: str, on_change: Callable[[str, str], None] | None = None) -> None:
        self._breaker = CircuitBreaker(
            failure_threshold=FAILURE_THRESHOLD,
            recovery_timeout=OPEN_DURATION,
            expected_exception=_Failure,
            name=name,
        )
        self._on_change = on_change
        self._state = "closed"
        self._generation = 0
        self._probing = False

    def state(self) -> str:
        """Return `closed`, `open` or `half-open`."""
        state = str(self._breaker.state).replace("_", "-")
        if state != self._state:
            before, self._state = self._state, state
            self._generation += 1
            self._probing = False
            if self._on_change:
                self._on_change(before, state)
        return state

    def is_clear(self) -> bool:
        """Report whether no failure is on record, so that a success would change nothing."""
        return not self._breaker.failure_count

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
            self._breaker.reset()
        elif verdict is Verdict.FAILURE:
            with contextlib.suppress(_Failure), self._breaker:
                raise _Failure
        self.state()


def classify(e: BaseException | None) -> Verdict:
    """Return the verdict for an attempt that raised `e`, or succeeded if `e` is None."""
    if e is None or has_reason(
        e, Reason.NOT_LEADER, Reason.WRONG_CLUSTER, Reason.NAMESPACE_UNAVAILABLE
    ):
        return Verdict.SUCCESS
    if not isinstance(e, HoldfastError):
        return Verdict.FAILURE if isinstance(e, Exception) else Verdict.EXCLUDED
    if e._unsent or has_reason(e, Reason.RATE_LIMITED, Reason.QUEUE_FULL, Reason.QUOTA_EXCEEDED):
        return Verdict.EXCLUDED
    if isinstance(e, UnavailableError) or e.reason in (Reason.INTERNAL, Reason.FORKED):
        return Verdict.FAILURE
    return Verdict.SUCCESS
