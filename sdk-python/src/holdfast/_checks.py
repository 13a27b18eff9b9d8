"""Background probes that find out whether an endpoint responds (HF-11.7).

A frozen node accepts connections but never responds. An attempt timeout normally detects this, but
not if the caller cancels first or the call is expected to take long. Only the engine thread uses
this module.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator

from ._clock import Clock
from ._errors import HoldfastError
from ._node import Node

CHECK_EVERY = 10 * 10**9  # min ns between probes of one endpoint
DOUBT_EVERY = 1.0  # seconds between probe requests during a long-running attempt


class Checks:
    """Probes endpoints with `probe`, and passes the unreachable ones to `avoid`."""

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
        """Start a probe, unless the endpoint was probed within `PROBE_INTERVAL`."""
        now = self._clock()
        if self._closed or now < node.check_at:
            return
        node.check_at = now + CHECK_EVERY
        task = asyncio.create_task(self._check(node))
        self.running.add(task)
        task.add_done_callback(self.running.discard)

    def doubt(self, node: Node) -> None:
        """Probe an endpoint that has not responded, provided that there is an alternative."""
        if self._has_other(node):
            self.begin(node)

    @contextlib.contextmanager
    def attending(self, node: Node) -> Iterator[asyncio.Future[None]]:
        """Probe an endpoint during a long attempt. The future completes if the attempt must abort."""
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
            # A node that refuses new connections may still complete the calls in flight.
            if e._timed_out:
                for cut in node.cuts:
                    cut.cancel()

    def close(self) -> None:
        """Cancel running probes and prevent new ones."""
        self._closed = True
        for task in self.running:
            task.cancel()
