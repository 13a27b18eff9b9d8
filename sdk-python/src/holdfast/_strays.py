"""Finds and releases orphaned grants, which the server holds but the client never saw (HF-11.6).

For example, an acquire is granted but its response is lost. By the time a retry arrives, the server
has discarded the deduplication entry and responds with STALE_REQUEST. The acquire fails, yet its
grant would last as long as the session. The reaper reads the lock and releases the owner's unknown
grants.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from ._batch import Op, OpKind
from ._errors import HoldfastError
from ._hold import Owner, release_op

if TYPE_CHECKING:
    from ._session import Session

PAUSE = 1.0  # seconds


class Strays:
    """Releases the orphaned grants of one session."""

    def __init__(self, session: Session) -> None:
        self._s = session
        self._seeking = False

    def seek(self) -> None:
        """Start scanning, unless a scan is already running."""
        if not self._seeking:
            self._seeking = True
            self._s.spawn(self._run())

    async def _run(self) -> None:
        """Scan the locks of stale acquires until none of them can have left an orphan."""
        sought: list[Op] = []
        while self._seeking:
            await asyncio.sleep(PAUSE)
            sought = [op for op in sought + self._take_untold() if not await self._look(op)]
            with self._s.lock:
                self._seeking = bool(sought or self._forgotten())

    def _forgotten(self) -> list[Op]:
        """Return the stale acquires that are still waiting for an event."""
        return [op for op in self._s.batcher.forgotten.values() if op.kind is OpKind.ACQUIRE]

    def _take_untold(self) -> list[Op]:
        """Take over the stale acquires for which no event is expected.

        Later events for them are ignored, so that a grant cannot be released twice.
        """
        with self._s.lock:
            untold = [op for op in self._forgotten() if not self._s.listener.will_tell(op)]
            for op in untold:
                del self._s.batcher.forgotten[op.id]
            return untold

    async def _look(self, op: Op) -> bool:
        """Send one release for each orphan that the acquire's owner has on its lock.

        Returns True only if the owner holds nothing there. Even a known grant may have an orphaned
        re-entry, which becomes visible after its handles are released.
        """
        s = self._s
        try:
            lock = await s.listener.read_lock(op.request.claims[0].name)
        except HoldfastError:
            return False
        its = [
            h.grant.id
            for h in lock.holders
            if h.grant and h.session_id == s.id and h.owner == op.request.owner
        ]
        with s.lock:
            if self._idle(op.owner):
                for grant_id in its:
                    if grant_id not in s.holds and grant_id not in s.forsaken:
                        s.batcher.enqueue(release_op(op.owner, grant_id, op.label))
                        s.batcher.pump()
        return not its and lock.holders_total <= len(lock.holders)

    def _idle(self, owner: Owner | None) -> bool:
        """Report whether an owner has no unfinished operations.

        Only then is an unknown grant safe to release: it is an orphan, or has ended since the read.
        """
        return all(op.owner is not owner for op in self._s.batcher.under_way() + self._forgotten())
