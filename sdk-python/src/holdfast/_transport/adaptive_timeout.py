"""Lengthens attempt timeouts while the cluster is slow, to avoid retry storms (HF-11.7)."""


class AdaptiveTimeout:
    """A factor between 1 and `max_scale` for attempt timeouts. Only the engine thread uses it.

    The factor doubles when an attempt uses more than a quarter of its timeout, and halves when one
    uses less than a sixteenth. For example, a 1 s response raises a 3 s timeout to 6 s.

    Each attempt reports the scale that it started with, so concurrent attempts count only once.
    """

    def __init__(self, max_scale: float) -> None:
        self.scale = 1.0
        self._max_scale = max_scale

    def record_timeout(self, start_scale: float) -> None:
        self._adjust(start_scale, 2)

    def record_response(self, start_scale: float, elapsed_ns: int, timeout: float) -> None:
        if elapsed_ns > timeout / 4 * 10**9:
            self._adjust(start_scale, 2)
        elif elapsed_ns < timeout / 16 * 10**9:
            self._adjust(start_scale, 1 / 2)

    def _adjust(self, start_scale: float, factor: float) -> None:
        if self.scale == start_scale:
            self.scale = min(max(factor * start_scale, 1.0), self._max_scale)
