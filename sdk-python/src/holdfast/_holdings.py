"""Finding holds. A session may have 100,000, and one owner all of them: so an acquire looks only
at those with one of its names, and a timer at the one that runs out first.

Guarded by the session's lock.
"""

from __future__ import annotations

import heapq
import itertools
from typing import TYPE_CHECKING

from ._types import Claim

if TYPE_CHECKING:
    from ._hold import Hold


class Holdings:
    """The holds of one owner."""

    def __init__(self) -> None:
        # What each began with: a grant may drop names, but gets no others (HF-5.2).
        self._claims: dict[Hold, tuple[Claim, ...]] = {}
        self._by_name: dict[str, set[Hold]] = {}

    def __len__(self) -> int:
        return len(self._claims)

    def add(self, hold: Hold) -> None:
        self._claims[hold] = hold.claims
        for c in hold.claims:
            self._by_name.setdefault(c.name, set()).add(hold)

    def discard(self, hold: Hold) -> None:
        """Take a hold away. After an interrupt it may be done again."""
        for c in self._claims.get(hold, ()):
            those = self._by_name.get(c.name, set())
            those.discard(hold)
            if not those:
                self._by_name.pop(c.name, None)
        self._claims.pop(hold, None)

    def candidates(self, claims: tuple[Claim, ...]) -> list[Hold]:
        """The holds that may cover the claims: those with the rarest of their names."""
        return list(min((self._by_name.get(c.name, ()) for c in claims), key=len))


class TimedHolds:
    """The holds that have deadlines of their own, in the order in which they run out."""

    def __init__(self) -> None:
        self._entries: dict[Hold, tuple[int, int, Hold]] = {}
        self._heap: list[tuple[int, int, Hold]] = []  # these, and some that count no more
        self._numbers = itertools.count()

    def __len__(self) -> int:
        return len(self._entries)

    def put(self, hold: Hold) -> None:
        """Add a hold, or move one whose deadlines have changed."""
        entry = self._entries[hold] = (hold.runs_out(), next(self._numbers), hold)
        heapq.heappush(self._heap, entry)

    def discard(self, hold: Hold) -> None:
        self._entries.pop(hold, None)

    def first(self) -> Hold | None:
        """The one that runs out first. Asked every second, it clears away what does not count."""
        if len(self._heap) > 2 * len(self._entries):
            self._heap = list(self._entries.values())
            heapq.heapify(self._heap)
        while self._heap:
            entry = self._heap[0]
            if self._entries.get(entry[2]) is entry:
                return entry[2]
            heapq.heappop(self._heap)
        return None
