"""How many calls begin or end together. All of it is for the loop of the engine alone."""

from __future__ import annotations

import asyncio
import enum
from collections import OrderedDict, deque
from collections.abc import Callable

TURNS = 100  # attempts of a lane that are under way at most (HF-11.12)
STARTS = 16  # long attempts and watches that begin in one round of the loop, and watches that end


class Lane(enum.Enum):
    """Calls that take turns with each other: thousands at once would keep the engine from renewing."""

    READS = enum.auto()
    DETACHED = enum.auto()  # renewals and releases of grants without a session


class Turns:
    """So many turns at a time, given in the order in which they are asked for.

    An `asyncio.Semaphore` searches its queue for each waiter that is cancelled, which takes the engine
    seconds when a large task group is.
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
            if not given.cancelled():  # its turn had just come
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
        """Take a turn of one round of the loop, for something that lasts too long to keep one."""
        async with self:
            await asyncio.sleep(0)


class Ends:
    """Ends a few in each round of the loop. Nobody waits for that, so it takes no task."""

    def __init__(self) -> None:
        self._due: deque[Callable[[], object]] = deque()

    def add(self, end: Callable[[], object]) -> None:
        if not self._due:
            asyncio.get_running_loop().call_soon(self._round)
        self._due.append(end)

    def _round(self) -> None:
        for _ in range(min(STARTS, len(self._due))):
            self._due.popleft()()
        if self._due:
            asyncio.get_running_loop().call_soon(self._round)
