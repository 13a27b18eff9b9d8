"""Background probes that find out whether an endpoint responds (HF-11.7).

A frozen node accepts connections but never responds. An attempt timeout normally detects this, but
not if the caller cancels first or the call is expected to take long. Only the engine thread uses
this module.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator

from .._errors import HoldfastError
from .._runtime.clock import Clock
from .endpoint import Endpoint
from .overload import Throttle

PROBE_INTERVAL = 10 * 10**9  # min ns between probes of one endpoint
LONG_CALL_INTERVAL = 1.0  # seconds between probe requests during a long-running attempt


class Prober:
    """Probes endpoints with `probe`, and passes the unreachable ones to `avoid`."""

    def __init__(
        self,
        endpoints: list[Endpoint],
        clock: Clock,
        probe: Callable[[Endpoint], Awaitable[None]],
        avoid: Callable[[Endpoint], None],
        throttle: Throttle,
    ) -> None:
        self._endpoints, self._clock, self._probe, self._avoid = endpoints, clock, probe, avoid
        self._throttle = throttle
        self._closed = False
        self.running: set[asyncio.Task[None]] = set()

    def start(self, endpoint: Endpoint) -> None:
        """Start a probe, unless the endpoint was probed within `PROBE_INTERVAL`."""
        now = self._clock()
        if self._closed or now < endpoint.next_probe_at:
            return
        endpoint.next_probe_at = now + PROBE_INTERVAL
        task = asyncio.create_task(self._run(endpoint))
        self.running.add(task)
        task.add_done_callback(self.running.discard)

    def suspect(self, endpoint: Endpoint) -> None:
        """Probe an endpoint that has not responded, unless it is busy or the only one."""
        if self._has_alternative(endpoint) and not self._throttle.busy():
            self.start(endpoint)

    @contextlib.contextmanager
    def monitor(self, endpoint: Endpoint) -> Iterator[asyncio.Future[None]]:
        """Probe an endpoint during a long attempt. The future completes if the attempt must abort."""
        loop = asyncio.get_running_loop()
        timer: asyncio.TimerHandle

        def tick() -> None:
            nonlocal timer
            timer = loop.call_later(LONG_CALL_INTERVAL, tick)
            self.suspect(endpoint)

        timer = loop.call_later(LONG_CALL_INTERVAL, tick)
        abort: asyncio.Future[None] = loop.create_future()
        endpoint.aborts.add(abort)
        try:
            yield abort
        finally:
            timer.cancel()
            endpoint.aborts.discard(abort)

    def _has_alternative(self, endpoint: Endpoint) -> bool:
        return any(other is not endpoint for other in self._endpoints)

    async def _run(self, endpoint: Endpoint) -> None:
        try:
            await self._probe(endpoint)
        except HoldfastError as e:
            if not (e._unreachable and self._has_alternative(endpoint)):
                return
            self._avoid(endpoint)
            # A node that refuses new connections may still complete the calls in flight.
            if e._timed_out:
                for abort in endpoint.aborts:
                    abort.cancel()

    def close(self) -> None:
        """Cancel running probes and prevent new ones."""
        self._closed = True
        for task in self.running:
            task.cancel()
