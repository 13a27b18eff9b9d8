"""The SDK's only source of time, apart from its event loop.

Tests replace the three clocks at the end, so import this module and not their names.
"""

import functools
import time
from collections.abc import Callable

from .threads import native_rlock

Clock = Callable[[], int]
"""Returns nanoseconds since an arbitrary origin, including time spent suspended."""

SUSPEND_JUMP = 31 * 24 * 3600 * 10**9
"""Nanoseconds added after a suspected suspend. 31 days is longer than any lease."""

MAX_DRIFT = 10**8
"""Nanoseconds per minute that the wall clock may gain through normal adjustment."""


class SuspendDetectingClock:
    """A fallback for platforms without `CLOCK_BOOTTIME`.

    It follows the monotonic clock. If the wall clock gains more than a second on it, the machine
    may have been suspended for an unknown time. The clock then jumps past all deadlines, so every
    lock is considered lost.
    """

    def __init__(self, monotonic: Clock = time.monotonic_ns, wall: Clock = time.time_ns) -> None:
        self._monotonic, self._wall = monotonic, wall
        self._lock = native_rlock()  # Re-entrant, because signal handlers may read the clock.
        self._offset = 0
        self._last = monotonic(), wall()

    def __call__(self) -> int:
        with self._lock:
            mono, wall = self._monotonic(), self._wall()
            ahead = (wall - self._last[1]) - (mono - self._last[0])
            if ahead > 10**9:
                self._offset += SUSPEND_JUMP
            # Reset the baseline after a jump in either direction, and once a minute so that normal
            # drift does not add up to a false suspend.
            only_drift = ahead < MAX_DRIFT and mono - self._last[0] > 60 * 10**9
            if ahead > 10**9 or ahead < 0 or only_drift:
                self._last = mono, wall
            return mono + self._offset


def _system() -> Clock:
    if hasattr(time, "CLOCK_BOOTTIME"):
        return functools.partial(time.clock_gettime_ns, time.CLOCK_BOOTTIME)
    return SuspendDetectingClock()


boottime_ns: Clock = _system()
"""For local deadlines, which must advance while the machine is suspended (HF-11.2)."""

monotonic: Callable[[], float] = time.monotonic
"""For timeouts and durations, in seconds."""

wall: Callable[[], float] = time.time
"""For the expiry of tokens, in seconds of Unix time."""
