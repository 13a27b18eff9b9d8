"""Detects that a node has missed a leader election (HF-11.7).

While a call is outstanding at a node, its monitor long-polls another endpoint, the witness, for a
leader in a later Raft term than the node has reported. If there is one and the node does not confirm
that term, the node's calls are aborted. Used in the engine's loop only.

A node has 500 ms to confirm. For a deposed leader they count from the start of its oldest unanswered
call, because only a silent leader causes an election. For example:

    0 ms      a batch is sent to the leader, which has frozen
    850 ms    the witness reports a new leader, and the batch is aborted at once
"""

import asyncio
import random
import weakref
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from .._gen.holdfast.v1.cluster_pb import AwaitLeaderRequest
from .._gen.holdfast.v1.types_pb import ClusterRef
from .._runtime.engine import with_timeout
from .adaptive_timeout import AdaptiveTimeout
from .endpoint import Endpoint
from .overload import Throttle

# All in seconds.
STALL_THRESHOLD = 0.25  # age of a call at which polling starts
CONFIRM_TIMEOUT = 0.5  # for the node to report a new term
POLL_TIMEOUT = 15.0  # the server responds within 10 s
WITNESS_BACKOFF = 5.0  # after every witness has failed in turn


@dataclass(frozen=True)
class _Call:
    started: float
    awaited: Callable[[], bool] | None
    prompt: bool  # unlike a stream or a long-running call, a healthy node answers it at once


@dataclass(frozen=True)
class OpenStream:
    """An open stream. Cancelling `moved` closes it, so that it can reopen on another endpoint."""

    endpoint: Endpoint
    moved: asyncio.Future[None]
    awaited: Callable[[], bool]


class _Routing(Protocol):
    """The methods of `Transport` that the monitors use."""

    def redirect(self, witness: Endpoint, leader: str) -> None: ...
    def leave(self, deposed: Endpoint, witness: Endpoint, leader: str) -> None: ...


class Failover:
    """Tracks the calls in flight, and runs one monitor task for each node that has any."""

    def __init__(
        self,
        endpoints: list[Endpoint],
        routing: _Routing,
        throttle: Throttle,
        timeout: AdaptiveTimeout,
    ) -> None:
        self._endpoints, self._routing = endpoints, routing
        self._throttle, self._timeout = throttle, timeout
        self._calls: weakref.WeakKeyDictionary[Endpoint, dict[asyncio.Future[None], _Call]] = (
            weakref.WeakKeyDictionary()  # The addresses of a name come and go.
        )
        self._monitors: dict[Endpoint, asyncio.Task[None]] = {}
        self._closed = False

    def track(
        self, endpoint: Endpoint, awaited: Callable[[], bool] | None = None, *, prompt: bool = False
    ) -> asyncio.Future[None]:
        """Register a call until `untrack`. The future completes when the call must be aborted.

        With `awaited`, the call causes polling only while that is true; call `wake` when it becomes so.
        """
        loop = asyncio.get_running_loop()
        aborted: asyncio.Future[None] = loop.create_future()
        self._calls.setdefault(endpoint, {})[aborted] = _Call(loop.time(), awaited, prompt)
        self.wake(endpoint)
        return aborted

    def untrack(self, endpoint: Endpoint, aborted: asyncio.Future[None]) -> None:
        self._calls[endpoint].pop(aborted, None)

    def wake(self, endpoint: Endpoint) -> None:
        """Start the node's monitor unless it is running. It stops when no call is awaited."""
        if self._closed or endpoint in self._monitors:
            return
        if self._witnesses(endpoint):
            self._monitors[endpoint] = asyncio.create_task(self._monitor(endpoint))

    def close(self) -> None:
        self._closed = True
        for task in self._monitors.values():
            task.cancel()

    def _witnesses(self, endpoint: Endpoint) -> list[Endpoint]:
        return [other for other in self._endpoints if other is not endpoint]

    async def _monitor(self, endpoint: Endpoint) -> None:
        index, failures = random.getrandbits(16), 0
        while True:
            await asyncio.sleep(STALL_THRESHOLD)
            awaited = (
                claim
                for claim in self._calls[endpoint].values()
                if claim.awaited is None or claim.awaited()
            )
            oldest = next(awaited, None)
            witnesses = self._witnesses(endpoint)
            if oldest is None or not witnesses:
                del self._monitors[endpoint]
                return
            if asyncio.get_running_loop().time() - oldest.started < STALL_THRESHOLD:
                continue
            # A node that has never responded may just be slow to accept the connection.
            if endpoint.term == 0 or self._throttle.busy():
                continue
            if await self._consult(endpoint, witnesses[index % len(witnesses)]):
                failures = 0
                continue
            index, failures = index + 1, failures + 1
            if failures % len(witnesses) == 0:
                await asyncio.sleep(WITNESS_BACKOFF)

    async def _consult(self, endpoint: Endpoint, witness: Endpoint) -> bool:
        """Poll a witness once and act on the response. Returns whether to keep that witness."""
        after = endpoint.term
        ref = await self._poll(witness, after, POLL_TIMEOUT)
        if ref is None:
            return False
        # A name that both share may mean either of them.
        if ref.leader == endpoint.address_url or ref.leader == endpoint.base != witness.base:
            endpoint.observe(ref.term, leads=True)
        if endpoint.term < ref.term and (grace := self._grace(endpoint, witness, ref.leader)) > 0:
            # Wait the full time: a node that rejects new calls may still complete earlier ones.
            await asyncio.gather(self._poll(endpoint, ref.term - 1, grace), asyncio.sleep(grace))
        if endpoint.term < ref.term:
            self._routing.redirect(witness, ref.leader)
            for aborted in self._calls[endpoint]:
                aborted.cancel()
            self._calls[endpoint].clear()
        # A leader responds immediately: it may be this very node under another name.
        return ref.term > after or ref.leader != ""

    def _grace(self, endpoint: Endpoint, witness: Endpoint, leader: str) -> float:
        """Return the seconds in which a node may confirm an election, and leave a deposed leader."""
        led, endpoint.led = endpoint.led, False  # It may come back as a healthy follower.
        if not led or self._throttle.busy() or self._timeout.scale > 1:
            return CONFIRM_TIMEOUT
        now = asyncio.get_running_loop().time()
        oldest = next((call.started for call in self._calls[endpoint].values() if call.prompt), now)
        grace = CONFIRM_TIMEOUT - (now - oldest)
        if grace > 0:
            self._routing.leave(endpoint, witness, leader)
        return grace

    async def _poll(self, endpoint: Endpoint, after_term: int, limit: float) -> ClusterRef | None:
        """Call AwaitLeader without affecting breakers, timeouts or the errors that callers see."""
        try:
            await endpoint.credentials.get(limit)
            call = endpoint.control.cluster.await_leader(AwaitLeaderRequest(after_term=after_term))
            ref = (await with_timeout(call, limit)).cluster
        except Exception:
            return None
        if ref is None or not endpoint.credentials.incarnation.observe(ref):
            return None
        endpoint.observe(ref.term, leads=not ref.leader)
        return ref
