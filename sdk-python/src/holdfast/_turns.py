"""Concurrency limits that keep a burst of calls from delaying renewals (HF-11.12).

Only the engine thread uses this module.
"""

from __future__ import annotations

import asyncio
import enum
from collections import OrderedDict, deque
from collections.abc import Callable

TURNS = 100  # attempts in flight per limit group
STARTS = 16  # long calls and watches started per event loop iteration


class Lane(enum.Enum):
    """A class of calls that share a concurrency limit."""

    READS = enum.auto()
    DETACHED = enum.auto()  # renewals and releases of detached grants


class Turns:
    """A FIFO semaphore with constant-time cancellation.

    `asyncio.Semaphore` scans its queue for each cancelled waiter, which blocks the engine for
    seconds when a large task group is cancelled.
    """

    def __init__(self, at_once: int) -> None:
        self._free = at_once
        self._waiting: OrderedDict[asyncio.Future[None], None] = OrderedDict()

    async def __aenter__(self) -> None:
        if self._free > 0:
            self._free -= 1
            return
        given = asyncio.get_running_loop().create_future()
        self._waiting[given] = None
        try:
            await given
        except asyncio.CancelledError:
            self._waiting.pop(given, None)
            if not given.cancelled():  # The permit was already granted, so pass it on.
                self._leave()
            raise

    async def __aexit__(self, *_: object) -> None:
        self._leave()

    def _leave(self) -> None:
        while self._waiting:
            given, _ = self._waiting.popitem(last=False)
            if not given.cancelled():
                given.set_result(None)
                return
        self._free += 1

    async def stagger(self) -> None:
        """Hold a permit for one loop iteration, which limits the rate at which long calls start."""
        async with self:
            await asyncio.sleep(0)


class Ends:
    """Runs a limited number of callbacks in each event loop iteration."""

    def __init__(self) -> None:
        self._due: deque[Callable[[], object]] = deque()

    def add(self, end: Callable[[], object]) -> None:
        if not self._due:
            asyncio.get_running_loop().call_soon(self._round)
        self._due.append(end)

    def _round(self) -> None:
        for _ in range(min(MAX_CALLBACKS_PER_TICK, len(self._due))):
            self._due.popleft()()
        if self._due:
            asyncio.get_running_loop().call_soon(self._round)
