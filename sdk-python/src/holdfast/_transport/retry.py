"""Exponential backoff with full jitter, from 50 ms to 2 s (HF-11.7)."""

import random

from .._errors import HoldfastError

INITIAL_BACKOFF = 0.05
MAX_BACKOFF = 2.0


def max_backoff(failures: int) -> float:
    """Return the max backoff in seconds after one or more consecutive failures."""
    return min(MAX_BACKOFF, INITIAL_BACKOFF * 2.0 ** min(max(0, failures - 1), 16))


def backoff(failures: int) -> float:
    """Return a random backoff in seconds."""
    return random.random() * max_backoff(failures)


def retry_delay(failures: int, e: BaseException | None) -> float:
    """Return a backoff in seconds, or the error's jittered `retry_after` if that is longer."""
    wait = backoff(failures)
    return max(wait, with_jitter(e.retry_after)) if isinstance(e, HoldfastError) else wait


def with_jitter(seconds: float) -> float:
    """Add up to 25% to a delay that the server has requested."""
    return seconds * random.uniform(1, 1.25)
