"""Indexes of holds by name and by deadline, guarded by the session lock.

A single owner may hold 100,000 grants, so neither re-entry nor expiry can afford a full scan.
"""

from __future__ import annotations

import heapq
import itertools
from typing import TYPE_CHECKING

from ._types import Claim

if TYPE_CHECKING:
    from ._hold import Hold


class Holdings:
    """The holds of one owner, indexed by lock name."""

    def __init__(self) -> None:
        # The original claims suffice, because a grant can drop names but not add any (HF-5.2).
        self._claims: dict[Hold, tuple[Claim, ...]] = {}
        self._by_name: dict[str, set[Hold]] = {}

    def __len__(self) -> int:
        return len(self._claims)

    def add(self, hold: Hold) -> None:
        self._claims[hold] = hold.claims
        for c in hold.claims:
            self._by_name.setdefault(c.name, set()).add(hold)

    def discard(self, hold: Hold) -> None:
        """Remove a hold. Safe to repeat after an interrupt."""
        for c in self._claims.get(hold, ()):
            those = self._by_name.get(c.name, set())
            those.discard(hold)
            if not those:
                self._by_name.pop(c.name, None)
        self._claims.pop(hold, None)

    def candidates(self, claims: tuple[Claim, ...]) -> list[Hold]:
        """Return the holds that may cover `claims`, using the name with the fewest holds."""
        return list(min((self._by_name.get(c.name, ()) for c in claims), key=len))


class TimedHolds:
    """A min-heap of the holds that have a lease or max-hold deadline, with lazy deletion."""

    def __init__(self) -> None:
        self._entries: dict[Hold, tuple[int, int, Hold]] = {}
        self._heap: list[tuple[int, int, Hold]] = []  # may also contain obsolete entries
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
        """Return the hold that expires first. Called every second, this also compacts the heap."""
        if len(self._heap) > 2 * len(self._entries):
            self._heap = list(self._entries.values())
            heapq.heapify(self._heap)
        while self._heap:
            entry = self._heap[0]
            if self._entries.get(entry[2]) is entry:
                return entry[2]
            heapq.heappop(self._heap)
        return None
