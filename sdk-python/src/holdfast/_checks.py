"""Whether a node answers at all, found out by a call that nobody waits for (HF-11.7).

A node that stands still takes connections and says nothing. An attempt finds that out by running out of
time, but not if its caller leaves before, and not if it may take long. Used in the engine's loop only.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator

from ._clock import Clock
from ._errors import HoldfastError
from ._node import Node

CHECK_EVERY = 10 * 10**9  # at most, for one address, ns
DOUBT_EVERY = 1.0  # while a long attempt is not answered, seconds


class Checks:
    """Checks nodes with `ask`, and has calls `avoid` those that it does not reach."""

    def __init__(
        self,
        endpoints: list[Node],
        clock: Clock,
        ask: Callable[[Node], Awaitable[None]],
        avoid: Callable[[Node], None],
    ) -> None:
        self._endpoints, self._clock, self._ask, self._avoid = endpoints, clock, ask, avoid
        self._closed = False
        self.running: set[asyncio.Task[None]] = set()

    def begin(self, node: Node) -> None:
        """Check a node, unless that was done lately."""
        now = self._clock()
        if self._closed or now < node.check_at:
            return
        node.check_at = now + CHECK_EVERY
        task = asyncio.create_task(self._check(node))
        self.running.add(task)
        task.add_done_callback(self.running.discard)

    def doubt(self, node: Node) -> None:
        """Check a node that has not answered, if calls could go elsewhere."""
        if self._has_other(node):
            self.begin(node)

    @contextlib.contextmanager
    def attending(self, node: Node) -> Iterator[asyncio.Future[None]]:
        """Doubt a node while a long attempt is there. The future is done when that is to end."""
        loop = asyncio.get_running_loop()
        timer: asyncio.TimerHandle

        def look() -> None:
            nonlocal timer
            timer = loop.call_later(DOUBT_EVERY, look)
            self.doubt(node)

        timer = loop.call_later(DOUBT_EVERY, look)
        cut: asyncio.Future[None] = loop.create_future()
        node.cuts.add(cut)
        try:
            yield cut
        finally:
            timer.cancel()
            node.cuts.discard(cut)

    def _has_other(self, node: Node) -> bool:
        return any(endpoint is not node for endpoint in self._endpoints)

    async def _check(self, node: Node) -> None:
        try:
            await self._ask(node)
        except HoldfastError as e:
            if not (e._unreached and self._has_other(node)):
                return
            self._avoid(node)
            if e._timed_out:  # a node that refuses connections may still answer what it has taken
                for cut in node.cuts:
                    cut.cancel()

    def close(self) -> None:
        """End the checks under way, and begin no more."""
        self._closed = True
        for task in self.running:
            task.cancel()
