"""Decides which partitions a member of a group stops and which it tries to acquire. It does no I/O.

With 8 partitions, the members in grant ID order have these quotas:

    A B        4 4
    A B C      3 3 2     C joins: A and B each stop their newest partition
      B C        4 4     A leaves: nobody stops anything

A join never raises another member's quota, and a departure never lowers one, so only necessary
moves happen. A stale view affects the balance, but never exclusion, which the locks provide.
"""

import random
from collections.abc import Sequence


def quota(partitions: int, members: Sequence[int], member: int) -> int:
    """Return a member's number of partitions. Members are grant IDs; one that is not listed gets 0."""
    if member not in members:
        return 0
    rank = sum(other < member for other in members)
    return -((rank - partitions) // len(members))


class Share:
    """One member's partitions. Each passes from `plan` through `started` and `stopping` to `ended`."""

    def __init__(self, rng: random.Random) -> None:
        self.quota = 0
        self.free: set[int] = set()  # believed to have no owner
        self._rng = rng
        self._trying: set[int] = set()
        self._running: dict[int, None] = {}  # oldest first
        self._stopping: set[int] = set()  # They do not count towards the quota.

    @property
    def missing(self) -> int:
        """The number of partitions that are needed even if every attempt succeeds."""
        return max(0, self.quota - len(self._running) - len(self._trying))

    def plan(self) -> tuple[list[int], list[int]]:
        """Return the partitions to stop and those to try, and record that the caller does so."""
        stop, attempt = list(self._running)[self.quota :], []
        for partition in stop:
            self.stopping(partition)
        if self.missing:
            free = sorted(self.free.difference(self._trying, self._running, self._stopping))
            attempt = self._rng.sample(free, min(self.missing, len(free)))
            self.free.difference_update(attempt)
            self._trying.update(attempt)
        return stop, attempt

    def started(self, partition: int) -> None:
        self._trying.discard(partition)
        self._running[partition] = None

    def stopping(self, partition: int) -> None:
        if partition in self._running:
            del self._running[partition]
            self._stopping.add(partition)

    def ended(self, partition: int) -> None:
        """Record that an attempt has failed, or that the function has returned."""
        self._trying.discard(partition)
        self._running.pop(partition, None)
        self._stopping.discard(partition)
