"""Repeats a request that only cached grants have blocked, while their holders respond (HF-32.15)."""

from dataclasses import replace

from .._errors import Reason, error
from .._runtime import clock
from .._runtime.engine import WaitStrategy
from .._session.requests import MIN_WAIT
from .._session.state import Op
from .options import Options

INITIAL_DELAY = 0.005  # seconds
MAX_DELAY = 0.08  # seconds; shorter than the gap that a holder leaves after a recall
RECALL_TIMEOUT = 2.0  # seconds


class RecallRetry:
    """The backoff of one acquire or upgrade."""

    _delay = INITIAL_DELAY
    _deadline: float | None = None

    async def back_off(self, strategy: WaitStrategy, op: Op, opts: Options) -> Options | None:
        """Wait, and return the options of the next attempt. Returns None if the result stands."""
        if opts.limit is None:
            return None
        now = clock.monotonic()
        self._deadline = self._deadline or now + RECALL_TIMEOUT
        if now >= self._deadline:
            return None
        if await strategy.wait(opts.latch, timeout=min(self._delay, self._deadline - now)):
            raise error(Reason.CANCELLED, f"{op.label}: the wait was cancelled")
        self._delay = min(2 * self._delay, MAX_DELAY)
        return replace(opts, wait=MIN_WAIT) if opts.limit else opts
