"""Leader election on top of an exclusive lock."""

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
    """Return the exclusive holder of the election's lock, if any."""
    info = await get_lock(core, face, name, stale=stale)
    for h in sorted(info.holders, key=lambda h: len(h.parent_grant_ids)):  # outermost first
        if h.mode is Mode.EXCLUSIVE and not h.implied:
            return Leader(h.metadata, h.grant.token, h.session_id)
    return None


class Observer:
    """Produces the current leader and then each new one."""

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
                pass  # Events were missed, so read the lock.
            try:
                found = await leader_of(self._core, face, self._name)
            except UnavailableError:
                # The watch survives an outage, and its next PROGRESS event triggers another read.
                continue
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
    """A leader election among the clients that campaign on the same name.

    The leader is the exclusive holder of that lock, and its value is the grant's metadata. Use one
    instance per candidate.
    """

    def __init__(self, core: Core, name: str, o: Options) -> None:
        self._core, self.name, self._options = core, name, o
        self._lead: Handle | None = None

    def campaign(self, value: str = "", **options: Unpack[AcquireOptions]) -> Handle:
        """Wait to become the leader, and publish `value`.

        Leadership lasts as long as the returned handle is held. A campaign is never re-entrant. It
        raises the same errors as `Lock.acquire`.
        """
        o = self._options.changed(**{**options, "metadata": value, "reentrant": False})
        lock = Lock(self._core, (Claim(self.name),), o)
        self._lead = lock._acquire(o)
        return self._lead

    def resign(self) -> None:
        """Release the leadership won through this object, if any."""
        lead, self._lead = self._lead, None
        if lead is not None:
            lead.release()

    def leader(self, *, stale: bool = False) -> Leader | None:
        """Return the current leader, or None. See `Client.get_lock` for `stale`."""
        return drive(leader_of(self._core, _blocking, self.name, stale=stale))

    def observe(self, *, cancel: Cancel | None = None) -> Generator[Leader, None, None]:
        """Yield the current leader and each new one until closed or cancelled.

        Short-lived leaders may be skipped.
        """
        observer = Observer(self._core, self.name)
        try:
            while True:
                yield drive(observer.next(_blocking, cancel))
        except End:
            return
        finally:
            observer.close()


class AsyncElection:
    """A leader election among the clients that campaign on the same name.

    The leader is the exclusive holder of that lock, and its value is the grant's metadata. Use one
    instance per candidate.
    """

    def __init__(self, core: Core, name: str, o: Options) -> None:
        self._core, self.name, self._options = core, name, o
        self._lead: AsyncHandle | None = None

    async def campaign(self, value: str = "", **options: Unpack[AcquireOptions]) -> AsyncHandle:
        """Wait to become the leader, and publish `value`.

        Leadership lasts as long as the returned handle is held. A campaign is never re-entrant. It
        raises the same errors as `Lock.acquire`.
        """
        o = self._options.changed(**{**options, "metadata": value, "reentrant": False})
        lock = AsyncLock(self._core, (Claim(self.name),), o)
        self._lead = await lock._acquire(o)
        return self._lead

    async def resign(self) -> None:
        """Release the leadership won through this object, if any."""
        lead, self._lead = self._lead, None
        if lead is not None:
            await lead.release()

    async def leader(self, *, stale: bool = False) -> Leader | None:
        """Return the current leader, or None. See `Client.get_lock` for `stale`."""
        return await leader_of(self._core, _awaiting, self.name, stale=stale)

    async def observe(self, *, cancel: Cancel | None = None) -> AsyncGenerator[Leader, None]:
        """Yield the current leader and each new one until closed or cancelled.

        Short-lived leaders may be skipped.
        """
        observer = Observer(self._core, self.name)
        try:
            while True:
                yield await observer.next(_awaiting, cancel)
        except End:
            return
        finally:
            observer.close()
