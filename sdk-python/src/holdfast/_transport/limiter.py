"""Concurrency limits that keep a burst of calls from delaying renewals (HF-11.12).

Only the engine thread uses this module.
"""

import asyncio
import enum
from collections import OrderedDict

MAX_CONCURRENT_CALLS = 100  # attempts in flight per limit group
MAX_STARTS_PER_TICK = 16  # long calls and watches started per event loop iteration


class LimitGroup(enum.Enum):
    """A class of calls that share a concurrency limit."""

    READS = enum.auto()
    DETACHED = enum.auto()  # renewals and releases of detached grants


class Limiter:
    """A FIFO semaphore with constant-time cancellation.

    `asyncio.Semaphore` scans its queue for each cancelled waiter, which blocks the engine for
    seconds when a large task group is cancelled.
    """

    def __init__(self, permits: int) -> None:
        self._free = permits
        self._waiting: OrderedDict[asyncio.Future[None], None] = OrderedDict()

    async def __aenter__(self) -> None:
        if self._free > 0:
            self._free -= 1
            return
        permit = asyncio.get_running_loop().create_future()
        self._waiting[permit] = None
        try:
            await permit
        except asyncio.CancelledError:
            self._waiting.pop(permit, None)
            if not permit.cancelled():  # The permit was already granted, so pass it on.
                self._release()
            raise

    async def __aexit__(self, *_: object) -> None:
        self._release()

    def _release(self) -> None:
        while self._waiting:
            permit, _ = self._waiting.popitem(last=False)
            if not permit.cancelled():
                permit.set_result(None)
                return
        self._free += 1

    async def stagger(self) -> None:
        """Hold a permit for one loop iteration, which limits the rate at which long calls start."""
        async with self:
            await asyncio.sleep(0)
