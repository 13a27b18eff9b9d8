"""Strays: grants of a session that nobody here knows.

The service has forgotten the answer to their acquire, and no event has told it. They would be held as
long as the session lives, so they are looked for, and released (HF-11.6).
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from ._batch import Op, OpKind
from ._errors import HoldfastError
from ._hold import Owner, release_op

if TYPE_CHECKING:
    from ._session import Session

PAUSE = 1.0  # s between two looks


class Strays:
    """Looks for the strays of one session."""

    def __init__(self, session: Session) -> None:
        self._s = session
        self._seeking = False

    def seek(self) -> None:
        """Have somebody look, since an acquire was forgotten."""
        if not self._seeking:
            self._seeking = True
            self._s.spawn(self._run())

    async def _run(self) -> None:
        """Look at the locks of forgotten acquires until none of them can have left a stray."""
        sought: list[Op] = []
        while self._seeking:
            await asyncio.sleep(PAUSE)
            sought = [op for op in sought + self._take_untold() if not await self._look(op)]
            with self._s.lock:
                self._seeking = bool(sought or self._forgotten())

    def _forgotten(self) -> list[Op]:
        """The acquires that are forgotten, and left to the events."""
        return [op for op in self._s.batcher.forgotten.values() if op.kind is OpKind.ACQUIRE]

    def _take_untold(self) -> list[Op]:
        """Take those whose outcome no event is sure to tell. One that does is not heeded any more, or a
        grant could be released twice."""
        with self._s.lock:
            untold = [op for op in self._forgotten() if not self._s.listener.will_tell(op)]
            for op in untold:
                del self._s.batcher.forgotten[op.id]
            return untold

    async def _look(self, op: Op) -> bool:
        """Release one use of each stray that the owner of an acquire has on its lock.

        Returns whether the owner is sure to hold nothing there: a grant that is known may have a use
        more than is known, which shows when the others have ended.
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
        """Whether nothing of an owner is under way. Only then is a grant that is not known surely
        nobody's: it is a stray, or it has ended since it was read, and then its release changes nothing."""
        return all(op.owner is not owner for op in self._s.batcher.under_way() + self._forgotten())
