"""Background renewal of a session (HF-11.1)."""

import asyncio
import random
from typing import Any, Protocol

from .._errors import HoldfastError
from .._gen.holdfast.v1 import session_pb
from .._transport.call import ATTEMPT_TIMEOUT, CallPolicy
from .._transport.endpoint import Stubs
from .._transport.retry import backoff
from .batch import Batcher
from .control import SessionControl
from .events import EventListener

MAX_SLEEP = 1.0  # seconds


class _Session(SessionControl, Protocol):
    @property
    def batcher(self) -> Batcher: ...
    @property
    def listener(self) -> EventListener: ...


class KeepAlive:
    """Renews a session a third of its TTL after the last renewal, with 10% jitter.

    After a failure it retries within a tenth of the TTL.
    """

    def __init__(self, session: _Session) -> None:
        self._session = session
        self.last_error: HoldfastError | None = None  # of the latest renewal

    async def run(self) -> None:
        """Renew the session until the task is cancelled."""
        max_timeout = max(0.1, self._session.ttl / 6e9)
        policy = CallPolicy(
            control=True,
            bypass_breaker=True,
            sticky=True,
            awaited=False,
            timeout=min(ATTEMPT_TIMEOUT, max_timeout),
            max_timeout=max_timeout,
        )

        def renew(stubs: Stubs) -> Any:
            with self._session.lock:
                acked = self._session.batcher.acked()
            request = session_pb.RenewSessionRequest(
                session_id=self._session.id, acked=acked, known_deadline_ms=self._session.expires_ms
            )
            return stubs.session.renew_session(request)

        failures = 0
        while True:
            if failures > 0:
                await asyncio.sleep(self.next_delay(failures))
            else:
                await self._sleep_until_due()
            try:
                response, timing = await self._session.transport.call_once(policy, renew)
            except HoldfastError as e:
                failures, self.last_error = failures + 1, e
                self._session.handle_error(e)
                continue
            failures, self.last_error = 0, None
            self._session.update_anchor(timing, response.stamp, response.deadlines)
            self._session.check_epoch(response.cluster)
            self._session.listener.on_response()

    async def _sleep_until_due(self) -> None:
        """Sleep until a renewal is due. Any other request that renews the session postpones it.

        Wakes up every second, because timers stop while the machine is suspended.
        """
        renewed, due = -1, 0.0
        while True:
            if self._session.renewed_at != renewed:
                renewed = self._session.renewed_at
                due = self._session.clock() / 1e9 + self.next_delay(0)
            remaining = due - self._session.clock() / 1e9
            if remaining <= 0:
                return
            await asyncio.sleep(min(remaining, MAX_SLEEP))

    def next_delay(self, failures: int) -> float:
        """Return the seconds until the next renewal, given the number of consecutive failures."""
        if failures > 0:
            return min(backoff(failures), random.random() * self._session.ttl / 10e9)
        with self._session.lock:
            due = self._session.renewed_at + self._session.ttl / 3 * (0.9 + 0.2 * random.random())
            return (due - self._session.clock()) / 1e9
