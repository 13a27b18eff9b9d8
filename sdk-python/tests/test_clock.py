"""The clocks for local deadlines."""

import pytest

from holdfast._runtime.clock import SUSPEND_JUMP, SuspendDetectingClock, boottime_ns

S = 10**9


@pytest.mark.realtime
def test_system_clock_is_monotonic() -> None:
    assert 0 < boottime_ns() <= boottime_ns()


def test_fallback_clock_jumps_after_suspend() -> None:
    """HF-11.2: the clock jumps when wall time gains more than 1 s on monotonic time."""
    mono, wall = 3600 * S, 10**6 * S
    clock = SuspendDetectingClock(lambda: mono, lambda: wall)
    for mono_step, wall_step, want, description in [
        (60 * S, 60 * S, 60 * S, "both clocks advance"),
        (60 * S, 60 * S + 9 * S // 10, 60 * S, "the wall clock gains 0.9 s"),
        (0, S // 5, SUSPEND_JUMP, "the total gain exceeds 1 s"),
        (60 * S, 60 * S, 60 * S, "both clocks advance after a jump"),
        (S, -3600 * S, S, "the wall clock is set back"),
        (S, S + S // 2, S, "the gain is measured from the new baseline"),
        (S, 8 * 3600 * S, SUSPEND_JUMP + S, "the machine slept"),
    ]:
        before = clock()
        mono += mono_step
        wall += wall_step
        assert clock() - before == want, description
    for _ in range(2000):
        before = clock()
        mono += 61 * S
        wall += 61 * S + S // 500
        assert clock() - before == 61 * S, "slow drift must not accumulate"
