"""Detects that a node has missed a leader election (HF-11.7, ADR 39).

While a call is outstanding at a node, its monitor long-polls another endpoint, the witness, for a
leader in a later Raft term than the node has reported. If there is one and the node does not confirm
that term, the node's calls are aborted. Used in the engine's loop only.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from dataclasses import dataclass

from ._call_error import unmasked
from ._engine import within
from ._gen.holdfast.v1.cluster_pb import AwaitLeaderRequest
from ._gen.holdfast.v1.types_pb import ClusterRef
from ._node import Node

# All in seconds.
STALL_THRESHOLD = 0.25  # age of a call at which polling starts
CONFIRM_TIMEOUT = 0.5  # for the node to report a new term
POLL_TIMEOUT = 15.0  # the server responds within 10 s
WITNESS_BACKOFF = 5.0  # after every witness has failed in turn


@dataclass(frozen=True)
class _Call:
    started: float
    awaited: Callable[[], bool] | None


class Failover:
    """Tracks the calls in flight, and runs one monitor task for each node that has any."""

    def __init__(
        self,
        endpoints: list[Node],
        cluster_id: Callable[[], str],
        redirect: Callable[[Node, str], None],
    ) -> None:
        self._endpoints, self._cluster_id, self._redirect = endpoints, cluster_id, redirect
        self._calls: dict[Node, dict[asyncio.Future[None], _Call]] = {}
        self._monitors: dict[Node, asyncio.Task[None]] = {}
        self._closed = False

    def track(self, node: Node, awaited: Callable[[], bool] | None = None) -> asyncio.Future[None]:
        """Register a call until `untrack`. The future completes when the call must be aborted.

        With `awaited`, the call causes polling only while that is true; call `wake` when it becomes so.
        """
        loop = asyncio.get_running_loop()
        aborted: asyncio.Future[None] = loop.create_future()
        self._calls.setdefault(node, {})[aborted] = _Call(loop.time(), awaited)
        self.wake(node)
        return aborted

    def untrack(self, node: Node, aborted: asyncio.Future[None]) -> None:
        self._calls[node].pop(aborted, None)

    def wake(self, node: Node) -> None:
        """Start the node's monitor unless it is running. It stops when no call is awaited."""
        if self._closed or node in self._monitors:
            return
        if witnesses := [endpoint for endpoint in self._endpoints if endpoint is not node]:
            self._monitors[node] = asyncio.create_task(self._monitor(node, witnesses))

    def close(self) -> None:
        self._closed = True
        for task in self._monitors.values():
            task.cancel()

    async def _monitor(self, node: Node, witnesses: list[Node]) -> None:
        index, failures = random.randrange(len(witnesses)), 0
        while True:
            await asyncio.sleep(STALL_THRESHOLD)
            awaited = (c for c in self._calls[node].values() if c.awaited is None or c.awaited())
            oldest = next(awaited, None)
            if oldest is None:
                del self._monitors[node]
                return
            if asyncio.get_running_loop().time() - oldest.started < STALL_THRESHOLD:
                continue
            if await self._consult(node, witnesses[index]):
                failures = 0
                continue
            index, failures = (index + 1) % len(witnesses), failures + 1
            if failures % len(witnesses) == 0:
                await asyncio.sleep(WITNESS_BACKOFF)

    async def _consult(self, node: Node, witness: Node) -> bool:
        """Poll a witness once and act on the response. Returns whether to keep that witness."""
        after = node.term
        ref = await self._poll(witness, after, POLL_TIMEOUT)
        if ref is None:
            return False
        if ref.leader == node.base:
            node.observe(ref.term)
        if node.term < ref.term:
            # Wait the full timeout: a node that rejects new calls may still complete earlier ones.
            await asyncio.gather(
                self._poll(node, ref.term - 1, CONFIRM_TIMEOUT), asyncio.sleep(CONFIRM_TIMEOUT)
            )
        if node.term < ref.term:
            self._redirect(witness, ref.leader)
            for aborted in self._calls[node]:
                aborted.cancel()
            self._calls[node].clear()
        # A leader responds immediately: it may be this very node under another name.
        return ref.term > after or ref.leader != ""

    async def _poll(self, node: Node, after_term: int, limit: float) -> ClusterRef | None:
        """Call AwaitLeader without affecting breakers, timeouts or the errors that callers see."""
        try:
            call = node.control.cluster.await_leader(AwaitLeaderRequest(after_term=after_term))
            ref = (await within(unmasked(call), limit)).cluster
        except Exception:
            return None
        if ref is None or self._cluster_id() not in ("", ref.cluster_id):
            return None
        node.observe(ref.term)
        return ref
