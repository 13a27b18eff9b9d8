"""Checks that all endpoints belong to one cluster (HF-11.13)."""

import asyncio
import logging
import math
from urllib.parse import urlsplit

from .._errors import Reason, error
from .._gen.holdfast.v1.lock_pb import GetLockRequest
from .._runtime.engine import with_timeout
from .call import ATTEMPT_TIMEOUT
from .credentials import Credentials
from .endpoint import Endpoint, Stubs
from .resolver import is_address
from .transport import Transport

PROBE_NAME = "holdfast/cluster-id"
GRACE = 0.25  # seconds that acquires wait for more responses after the first
INTERVAL = 1.0  # min seconds between checks while the IDs differ


class ClusterCheck:
    """Runs in the engine. Other threads may only read `passed`."""

    def __init__(self, bases: list[str], credentials: Credentials, log: logging.Logger) -> None:
        # Whether `verify` may be skipped from now on.
        self.passed = len(bases) < 2 and is_address(urlsplit(bases[0]).hostname or "")
        self._bases, self._credentials, self._log = bases, credentials, log
        self._ready = asyncio.Event()
        self._task: asyncio.Task[None] | None = None  # the loop keeps only a weak reference
        self._next_at = -math.inf
        self._mismatch = ""

    async def verify(self, transport: Transport) -> None:
        """Fail with FORKED if the endpoints are known to differ.

        Starts a check if one is due, and waits briefly for it.
        """
        loop = asyncio.get_running_loop()
        if not self.passed and loop.time() >= self._next_at:
            self._next_at, self._ready = math.inf, asyncio.Event()
            self._task = loop.create_task(self._run(transport))
        await self._ready.wait()
        if self._mismatch:
            hint = "correct the endpoints or stop the foreign node"
            raise error(Reason.FORKED, self._mismatch, hint=hint)

    async def _run(self, transport: Transport) -> None:
        loop = asyncio.get_running_loop()
        ids: dict[str, str] = {}

        async def check(base: str) -> None:
            try:
                endpoints = await with_timeout(transport.endpoints.resolve(base), ATTEMPT_TIMEOUT)
            except TimeoutError:
                return
            if len(endpoints) > 1 or len(self._bases) > 1:
                await asyncio.gather(*map(record, endpoints))

        async def record(endpoint: Endpoint) -> None:
            if cluster_id := await self._probe(endpoint.control):
                if not ids or endpoint is transport.endpoints.configured[0]:
                    transport.start_at(endpoint)  # The session will reuse the connection.
                else:
                    endpoint.control.http.redial()  # Closes the idle connection.
                loop.call_later(GRACE, self._ready.set)
                ids[str(endpoint)] = cluster_id
            if len(set(ids.values())) > 1:
                found = ", ".join(f"{b} is in {i}" for b, i in sorted(ids.items()))
                self._mismatch = f"endpoints belong to different clusters: {found}"

        await asyncio.gather(*map(check, self._bases))
        self._next_at = loop.time() + INTERVAL
        self._ready.set()
        if len(set(ids.values())) > 1:
            self._log.error("%s", self._mismatch)
        else:
            self._mismatch, self.passed = "", True

    async def _probe(self, stubs: Stubs) -> str:
        """Return the cluster ID of an endpoint, or "" if it does not respond.

        A failure affects neither routing nor circuit breakers.
        """
        try:
            await self._credentials.get(ATTEMPT_TIMEOUT)
            call = stubs.lock.get_lock(GetLockRequest(name=PROBE_NAME, stale=True))
            cluster = (await with_timeout(call, ATTEMPT_TIMEOUT)).cluster
        except Exception:
            return ""
        if cluster is None:
            return ""
        self._credentials.incarnation.observe(cluster)
        return cluster.cluster_id
