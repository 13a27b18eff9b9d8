"""The public value types."""

from holdfast import Mode


def test_mode_covers() -> None:
    covered = {
        mono_step.value: {o.value for o in Mode if mono_step.covers(o)} for mono_step in Mode
    }
    assert covered == {
        "X": {"X", "S", "IS", "IX", "SIX"},
        "SIX": {"S", "IS", "IX", "SIX"},
        "S": {"S", "IS"},
        "IX": {"IX", "IS"},
        "IS": {"IS"},
    }
