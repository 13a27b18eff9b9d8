"""Finds and releases orphaned grants, which the server holds but the client never saw (HF-11.6).

For example, an acquire is granted but its response is lost. By the time a retry arrives, the server
has discarded the deduplication entry and responds with STALE_REQUEST. The acquire fails, yet its
grant would last as long as the session. The reaper reads the lock and releases the owner's unknown
grants.
"""

import asyncio
from typing import Protocol

from .._errors import HoldfastError
from .batch import Batcher
from .control import SessionControl
from .events import EventListener
from .state import Op, OpKind, OwnerState, release_op

SCAN_INTERVAL = 1.0  # seconds


class _Session(SessionControl, Protocol):
    @property
    def batcher(self) -> Batcher: ...
    @property
    def listener(self) -> EventListener: ...


class OrphanReaper:
    """Releases the orphaned grants of one session."""

    def __init__(self, session: _Session) -> None:
        self._session = session
        self._running = False

    def start(self) -> None:
        """Start scanning, unless a scan is already running."""
        if not self._running:
            self._running = True
            self._session.spawn(self._run())

    async def _run(self) -> None:
        """Scan the locks of stale acquires until none of them can have left an orphan."""
        suspects: list[Op] = []
        while self._running:
            await asyncio.sleep(SCAN_INTERVAL)
            suspects = [op for op in suspects + self._take_unreported() if not await self._scan(op)]
            with self._session.lock:
                self._running = bool(suspects or self._stale_acquires())

    def _stale_acquires(self) -> list[Op]:
        """Return the stale acquires that are still waiting for an event."""
        return [op for op in self._session.batcher.stale_ops.values() if op.kind is OpKind.ACQUIRE]

    def _take_unreported(self) -> list[Op]:
        """Take over the stale acquires for which no event is expected.

        Later events for them are ignored, so that a grant cannot be released twice.
        """
        with self._session.lock:
            unreported = [
                op
                for op in self._stale_acquires()
                if not self._session.listener.will_deliver_outcome(op)
            ]
            for op in unreported:
                del self._session.batcher.stale_ops[op.id]
            return unreported

    async def _scan(self, op: Op) -> bool:
        """Send one release for each orphan that the acquire's owner has on its lock.

        Returns True only if the owner holds nothing there. Even a known grant may have an orphaned
        re-entry, which becomes visible after its handles are released.
        """
        session = self._session
        try:
            lock = await session.listener.read_lock(op.request.claims[0].name)
        except HoldfastError:
            return False
        grant_ids = [
            holder.grant.id
            for holder in lock.holders
            if holder.grant and holder.session_id == session.id and holder.owner == op.request.owner
        ]
        with session.lock:
            if self._is_idle(op.owner):
                for grant_id in grant_ids:
                    if grant_id not in session.holds and grant_id not in session.pending_releases:
                        session.batcher.send(release_op(op.owner, grant_id, op.label))
        return not grant_ids and lock.holders_total <= len(lock.holders)

    def _is_idle(self, owner: OwnerState | None) -> bool:
        """Report whether an owner has no unfinished operations.

        Only then is an unknown grant safe to release: it is an orphan, or has ended since the read.
        """
        return all(
            op.owner is not owner
            for op in self._session.batcher.outstanding() + self._stale_acquires()
        )
