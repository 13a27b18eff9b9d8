"""What operations and handles know about tracing. `_api/telemetry.py` provides it."""

from dataclasses import dataclass
from typing import Protocol


@dataclass(frozen=True)
class TraceContext:
    """The W3C trace context of a sampled operation (HF-22.1)."""

    parent: str
    state: str

    @property
    def size(self) -> int:
        """An upper bound of the encoded size in bytes."""
        return 8 + len(self.parent) + len(self.state)


class HandleSpan(Protocol):
    """The tracing span of a handle."""

    since: float

    def enter(self) -> None: ...
    def leave(self) -> None: ...
    def end(self, detail: str) -> None: ...
