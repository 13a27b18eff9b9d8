"""A grant of another process, which this client keeps renewed but never releases.

It is modelled as a session with one hold, so the deadline rules (HF-11.2), loss signals, token
inheritance, closing and forks are those of the client's own grants. There is no event stream, so
only a renewal reveals a revocation or a release.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from .._errors import HoldfastError, LostReason, Reason, closed_error, has_reason
from .._gen.holdfast.v1 import lock_pb, session_pb, types_pb
from .._protoconv import claims_from_proto
from .._runtime.engine import with_timeout
from .._transport.call import Timing
from .._transport.retry import backoff
from .._types import label
from .keepalive import MAX_SLEEP
from .session import Session, session_of
from .state import HandleState, Hold, Op, OpKind

MIN_RENEW_INTERVAL = 0.01  # seconds; a renewal cannot move the end of `max_hold`
MAX_RENEW_INTERVAL = 10.0  # seconds; bounds the time for which a revocation goes unnoticed

Renewal = tuple[lock_pb.RenewResponse, Timing]


def shows_ended(e: HoldfastError) -> bool:
    """Report whether a renewal failed because the grant is not held."""
    return has_reason(e, Reason.NOT_HOLDER, Reason.SESSION_EXPIRED, Reason.SESSION_NOT_FOUND)


class BorrowedHold(Hold):
    """The borrowed grant. It has exactly one handle."""

    def drop(self, state: HandleState, direct: bool = False) -> None:
        """Stop the renewals. As after a release, the grants that entered it are on their own."""
        self.handles.discard(state)
        state.handle, self.released = None, True
        self._remove_from_session()
        if self.session.ended is None:
            session_of(self).end(closed_error(), LostReason.CLOSED, "")


class BorrowedSession(Session):
    """The local view of the session that holds a borrowed grant."""

    def __init__(
        self,
        session_id: int,
        first: Renewal,
        renew: Callable[[], Awaitable[Renewal]],
        **options: Any,
    ) -> None:
        """`options` are the keyword arguments of `Session`, except for `ttl`."""
        response, timing = first
        grant, stamp = response.grant or types_pb.Grant(), response.stamp or types_pb.Stamp()
        deadlines = grant.deadlines or types_pb.Deadlines()
        opened = session_pb.OpenSessionResponse(
            session_id=session_id, cluster=response.cluster, stamp=stamp, deadlines=deadlines
        )
        super().__init__(
            opened, timing, ttl=(deadlines.session_ms - stamp.time_ms) / 1e3, **options
        )
        self._renew = renew
        name, request = label(claims_from_proto(grant.claims)), lock_pb.AcquireRequest()
        origin = Op(OpKind.ACQUIRE, None, name, request)
        self.hold = BorrowedHold(origin, self, self.new_owner(), grant, stamp.index)
        self.hold.ref = lock_pb.GrantRef(grant_id=grant.id, session_id=session_id)
        with self.lock:
            self.holds[grant.id] = self.hold
            self.hold.update(grant, stamp)

    def start(self) -> None:
        self.spawn(self._keep_renewed())
        self.check_deadlines()

    def _remaining(self) -> float:
        with self.lock:
            return max(0.0, (self.hold.valid_until() - self.clock()) / 1e9)

    async def _keep_renewed(self) -> None:
        failures = 0
        while self.hold.lost is None:
            delay = min(
                self._remaining() / 3, backoff(failures) if failures else MAX_RENEW_INTERVAL
            )
            due = self.clock() / 1e9 + max(delay, MIN_RENEW_INTERVAL)
            while (left := due - self.clock() / 1e9) > 0:
                await asyncio.sleep(min(left, MAX_SLEEP))  # Timers stop during a suspend.
            failures = 0 if await self.renew() else failures + 1

    async def renew(self) -> bool:
        """Renew the grant or notice its end. Returns False if the cluster has shown neither."""
        try:
            # The limit keeps the call's own backoff short compared with the remaining time.
            response, timing = await with_timeout(self._renew(), self._remaining() / 2)
        except TimeoutError:
            return False
        except HoldfastError as e:
            self.keepalive.last_error = e
            if shows_ended(e):
                with self.lock:
                    self.hold.mark_ended(e.ended, e.message)
            return shows_ended(e)
        with self.lock:
            self.keepalive.last_error = None
            deadlines = None if response.grant is None else response.grant.deadlines
            self.update_anchor(timing, response.stamp, deadlines)
            self.hold.update(response.grant, response.stamp)
        return True

    def mark_lost(self, reason: LostReason, detail: str, *, notify_server: bool) -> None:
        super().mark_lost(reason, detail, notify_server=False)

    async def close(self, *, release: bool) -> None:
        with self.lock:
            if self.ended is None:
                self.end(closed_error(), LostReason.CLOSED, "the client was closed")
