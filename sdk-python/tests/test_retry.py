"""Retry backoff."""

from holdfast import Reason
from holdfast._errors import error
from holdfast._transport.retry import backoff, max_backoff, retry_delay


def test_backoff_doubles_with_full_jitter() -> None:
    """HF-11.7: full jitter from 50 ms to 2 s, unless retry_after is longer."""
    assert [max_backoff(n) for n in range(1, 9)] == [0.05, 0.1, 0.2, 0.4, 0.8, 1.6, 2.0, 2.0]
    assert max_backoff(10**6) == 2.0
    samples = [backoff(7) for _ in range(1000)]
    assert 0 <= min(samples) < 0.2
    assert 1.8 < max(samples) <= 2
    e = error(Reason.RATE_LIMITED)
    e.retry_after = 5
    assert 5 <= retry_delay(1, e) <= 6.25
