"""Elections: the leader is the holder of a lock."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Generator

from typing_extensions import Unpack

from ._alock import AsyncHandle, AsyncLock
from ._core import Core
from ._engine import Awaiting, Blocking, Face, drive
from ._errors import CompactedError, UnavailableError
from ._lock import Handle, Lock
from ._options import Cancel, Options
from ._public import AcquireOptions
from ._reads import End, Watcher, get_lock
from ._types import Claim, Leader, LockEvent, Mode

_blocking, _awaiting = Blocking(), Awaiting()


async def leader_of(core: Core, face: Face, name: str, *, stale: bool = False) -> Leader | None:
    """Who leads an election: the exclusive holder of its lock."""
    info = await get_lock(core, face, name, stale=stale)
    for h in sorted(info.holders, key=lambda h: len(h.parent_grant_ids)):  # outermost first
        if h.mode is Mode.EXCLUSIVE and not h.implied:
            return Leader(h.metadata, h.grant.token, h.session_id)
    return None


class Observer:
    """Sees the present leader and then each new one."""

    def __init__(self, core: Core, name: str) -> None:
        self._core, self._name = core, name
        self._watcher = Watcher(core, name, "")
        self._last = 0

    async def next(self, face: Face, cancel: Cancel | None = None) -> Leader:
        while True:
            try:
                if not self._may_change(await self._watcher.next(face, cancel)):
                    continue
            except CompactedError:
                pass  # events were missed: look
            try:
                found = await leader_of(self._core, face, self._name)
            except UnavailableError:
                continue  # the watch outlasts that, and its next sign of life is reason to look again
            if found is not None and found.token > self._last:
                self._last = found.token
                return found

    def _may_change(self, e: LockEvent) -> bool:
        if e.kind == "PROGRESS":
            return True
        later = e.kind in ("GRANTED", "CONVERTED") and e.token > self._last
        return later and any(c.name == self._name for c in e.claims)

    def close(self) -> None:
        self._watcher.close()


class Election:
    """Elects one leader among those who campaign under a name.

    The leader is the holder of the lock of that name; what it announces is the metadata of its grant.
    """

    def __init__(self, core: Core, name: str, o: Options) -> None:
        self._core, self.name, self._options = core, name, o
        self._lead: Handle | None = None

    def campaign(self, value: str = "", **options: Unpack[AcquireOptions]) -> Handle:
        """Wait until this client leads, and announce a value. Lead while the handle is held."""
        o = self._options.changed(**{**options, "metadata": value, "reentrant": False})
        lock = Lock(self._core, (Claim(self.name),), o)
        self._lead = lock._acquire(o)
        return self._lead

    def resign(self) -> None:
        """Give leadership up, if this client has it through this election; the next one leads."""
        lead, self._lead = self._lead, None
        if lead is not None:
            lead.release()

    def leader(self, *, stale: bool = False) -> Leader | None:
        """Who leads; None if nobody does."""
        return drive(leader_of(self._core, _blocking, self.name, stale=stale))

    def observe(self, *, cancel: Cancel | None = None) -> Generator[Leader, None, None]:
        """The present leader and then each new one, until it is closed or cancelled. It may skip those
        that led for a moment."""
        observer = Observer(self._core, self.name)
        try:
            while True:
                yield drive(observer.next(_blocking, cancel))
        except End:
            return
        finally:
            observer.close()


class AsyncElection:
    """Elects one leader among those who campaign under a name.

    The leader is the holder of the lock of that name; what it announces is the metadata of its grant.
    """

    def __init__(self, core: Core, name: str, o: Options) -> None:
        self._core, self.name, self._options = core, name, o
        self._lead: AsyncHandle | None = None

    async def campaign(self, value: str = "", **options: Unpack[AcquireOptions]) -> AsyncHandle:
        """Wait until this client leads, and announce a value. Lead while the handle is held."""
        o = self._options.changed(**{**options, "metadata": value, "reentrant": False})
        lock = AsyncLock(self._core, (Claim(self.name),), o)
        self._lead = await lock._acquire(o)
        return self._lead

    async def resign(self) -> None:
        """Give leadership up, if this client has it through this election; the next one leads."""
        lead, self._lead = self._lead, None
        if lead is not None:
            await lead.release()

    async def leader(self, *, stale: bool = False) -> Leader | None:
        """Who leads; None if nobody does."""
        return await leader_of(self._core, _awaiting, self.name, stale=stale)

    async def observe(self, *, cancel: Cancel | None = None) -> AsyncGenerator[Leader, None]:
        """The present leader and then each new one, until it is closed or cancelled. It may skip those
        that led for a moment."""
        observer = Observer(self._core, self.name)
        try:
            while True:
                yield await observer.next(_awaiting, cancel)
        except End:
            return
        finally:
            observer.close()
