"""Indexes of holds by name and by deadline, guarded by the session lock.

A single owner may hold 100,000 grants, so neither re-entry nor expiry can afford a full scan.
"""

import heapq
import itertools
from typing import Protocol

from .._types import Claim


class Indexable(Protocol):
    """The members of `Hold` that serve as index keys."""

    claims: tuple[Claim, ...]

    def deadline_ms(self) -> int: ...


class NameIndex[H: Indexable]:
    """The holds of one owner, indexed by lock name."""

    def __init__(self) -> None:
        # The original claims suffice, because a grant can drop names but not add any (HF-5.2).
        self._claims: dict[H, tuple[Claim, ...]] = {}
        self._by_name: dict[str, set[H]] = {}

    def __len__(self) -> int:
        return len(self._claims)

    def add(self, hold: H) -> None:
        self._claims[hold] = hold.claims
        for claim in hold.claims:
            self._by_name.setdefault(claim.name, set()).add(hold)

    def discard(self, hold: H) -> None:
        """Remove a hold. Safe to repeat after an interrupt."""
        for claim in self._claims.get(hold, ()):
            holds = self._by_name.get(claim.name, set())
            holds.discard(hold)
            if not holds:
                self._by_name.pop(claim.name, None)
        self._claims.pop(hold, None)

    def candidates(self, claims: tuple[Claim, ...]) -> list[H]:
        """Return the holds that may cover `claims`, using the name with the fewest holds."""
        return list(min((self._by_name.get(claim.name, ()) for claim in claims), key=len))


class DeadlineHeap[H: Indexable]:
    """A min-heap of the holds that have a lease or max-hold deadline, with lazy deletion."""

    def __init__(self) -> None:
        self._entries: dict[H, tuple[int, int, H]] = {}
        self._heap: list[tuple[int, int, H]] = []  # may also contain obsolete entries
        self._sequence = itertools.count()

    def __len__(self) -> int:
        return len(self._entries)

    def put(self, hold: H) -> None:
        """Add a hold, or move one whose deadlines have changed."""
        entry = self._entries[hold] = (hold.deadline_ms(), next(self._sequence), hold)
        heapq.heappush(self._heap, entry)

    def discard(self, hold: H) -> None:
        self._entries.pop(hold, None)

    def first(self) -> H | None:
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
