"""Pauses and the retry budget, which relieve an overloaded cluster."""

import math

from .._errors import HoldfastError, Reason, error
from .._runtime import clock
from .retry import MAX_BACKOFF, with_jitter

MAX_THROTTLE_TIME = 60.0  # seconds, before jitter
BUSY_PERIOD = 30.0  # seconds after a pause in which a slow node is taken to be busy, not frozen

# The retry budget is counted in successful attempts, each of which earns a tenth of a token.
FAILURE_COST = 10
MAX_DEBT = 10 * FAILURE_COST


class Throttle:
    """The pause of new sessions and acquires that a cluster has requested (HF-11.18).

    Only the engine thread extends it. Any thread may read it.
    """

    def __init__(self) -> None:
        self.until = -math.inf  # in `clock.monotonic`

    def extend(self, seconds: float) -> None:
        """Make the pause last for at least `seconds`, plus jitter."""
        if seconds > 0:
            pause = with_jitter(min(seconds, MAX_THROTTLE_TIME))
            self.until = max(self.until, clock.monotonic() + pause)

    def remaining(self) -> float:
        """Return the rest of the pause in seconds, or 0."""
        return max(self.until - clock.monotonic(), 0.0)

    def busy(self) -> bool:
        """Report whether a pause is in effect or has ended recently."""
        return clock.monotonic() < self.until + BUSY_PERIOD

    def error(self, label: str) -> HoldfastError:
        """Return the error for a caller whose wait limit has expired during the pause."""
        e = error(
            Reason.RATE_LIMITED,
            f"{label}: the cluster is overloaded, and has asked this client to pause",
            hint="this attempt had no effect; retry later",
        )
        e.retry_after = self.remaining()
        return e


class RetryBudget:
    """Limits the retries of all calls together (HF-11.35). Only the engine thread uses it.

    Backoff alone does not, because it starts again with each call.
    """

    def __init__(self) -> None:
        self._debt = 0

    def is_full(self) -> bool:
        return self._debt == 0

    def record_success(self) -> None:
        self._debt = max(self._debt - 1, 0)

    def record_failure(self, e: HoldfastError) -> None:
        """Charge a failed attempt, and delay its retry if less than half of the budget remains."""
        self._debt = min(self._debt + FAILURE_COST, MAX_DEBT)
        if self._debt > MAX_DEBT / 2:
            e.retry_after = max(e.retry_after, MAX_BACKOFF)
