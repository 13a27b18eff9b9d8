"""The waiting primitives."""

from __future__ import annotations

from holdfast._runtime.engine import Latch


def test_latch_runs_each_callback_once() -> None:
    latch = Latch()
    calls: list[int] = []
    latch.add(lambda: calls.append(1))

    def removed() -> None:
        calls.append(9)

    latch.add(removed)
    latch.remove(removed)
    latch.set()
    latch.set()
    latch.add(lambda: calls.append(2))
    assert calls == [1, 2]
