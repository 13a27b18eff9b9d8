"""Leader election on top of an exclusive lock."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Generator
from dataclasses import replace

from typing_extensions import Unpack

from .._errors import HoldfastError, Reason, UnavailableError
from .._runtime.engine import AsyncWait, BlockingWait, WaitStrategy, run_blocking
from .._types import Claim, Leader, LockEvent, Mode
from .async_lock import AsyncHandle, AsyncLock
from .base import CampaignOptions
from .core import Core
from .lock import Handle, Lock
from .options import Cancel, Options
from .reads import EndOfStream, Watcher, get_lock

_blocking, _awaiting = BlockingWait(), AsyncWait()


async def get_leader(
    core: Core, strategy: WaitStrategy, name: str, *, stale: bool = False
) -> Leader | None:
    """Return the exclusive holder of the election's lock, if any."""
    info = await get_lock(core, strategy, name, stale=stale)
    # outermost first
    for holder in sorted(info.holders, key=lambda holder: len(holder.parent_grant_ids)):
        if holder.mode is Mode.EXCLUSIVE and not holder.implied:
            return Leader(holder.metadata, holder.grant.token, holder.session_id)
    return None


class Observer:
    """Produces the current leader and then each new one."""

    def __init__(self, core: Core, name: str) -> None:
        self._core, self._name = core, name
        self._watcher = Watcher(core, name, "")
        self._last_token = 0

    async def next(self, strategy: WaitStrategy, cancel: Cancel | None = None) -> Leader:
        while True:
            try:
                if not self._may_change(await self._watcher.next(strategy, cancel)):
                    continue
            except HoldfastError as e:
                if e.reason is not Reason.COMPACTED:  # If events were missed, read the lock.
                    raise
            try:
                leader = await get_leader(self._core, strategy, self._name)
            except UnavailableError:
                # The watch survives an outage, and its next PROGRESS event triggers another read.
                continue
            if leader is not None and leader.token > self._last_token:
                self._last_token = leader.token
                return leader

    def _may_change(self, e: LockEvent) -> bool:
        if e.kind in ("PROGRESS", "MOVED"):
            return True
        later = e.kind in ("GRANTED", "CONVERTED") and e.token > self._last_token
        return later and any(claim.name == self._name for claim in e.claims)

    def close(self) -> None:
        self._watcher.close()


class Election:
    """A leader election among the clients that campaign on the same name.

    The leader is the exclusive holder of that lock, and its value is the grant's metadata. Use one
    instance per candidate.
    """

    def __init__(self, core: Core, name: str, opts: Options) -> None:
        self._core, self.name, self._options = core, name, opts
        self._handle: Handle | None = None

    def campaign(self, value: str = "", **options: Unpack[CampaignOptions]) -> Handle:
        """Wait to become the leader, and publish `value`.

        Leadership lasts as long as the returned handle is held. A campaign is a background acquire,
        and raises the same errors as `Lock.acquire`.
        """
        opts = replace(
            self._options.updated(options, CampaignOptions), metadata=value, background=True
        )
        lock = Lock(self._core, (Claim(self.name),), opts)
        self._handle = lock._acquire(opts)
        return self._handle

    def resign(self) -> None:
        """Release the leadership won through this object, if any."""
        handle, self._handle = self._handle, None
        if handle is not None:
            handle.release()

    def leader(self, *, stale: bool = False) -> Leader | None:
        """Return the current leader, or None. See `Client.get_lock` for `stale`."""
        return run_blocking(get_leader(self._core, _blocking, self.name, stale=stale))

    def observe(self, *, cancel: Cancel | None = None) -> Generator[Leader, None, None]:
        """Yield the current leader and each new one until closed or cancelled.

        Short-lived leaders may be skipped.
        """
        observer = Observer(self._core, self.name)
        try:
            while True:
                yield run_blocking(observer.next(_blocking, cancel))
        except EndOfStream:
            return
        finally:
            observer.close()


class AsyncElection:
    """A leader election among the clients that campaign on the same name.

    The leader is the exclusive holder of that lock, and its value is the grant's metadata. Use one
    instance per candidate.
    """

    def __init__(self, core: Core, name: str, opts: Options) -> None:
        self._core, self.name, self._options = core, name, opts
        self._handle: AsyncHandle | None = None

    async def campaign(self, value: str = "", **options: Unpack[CampaignOptions]) -> AsyncHandle:
        """Wait to become the leader, and publish `value`.

        Leadership lasts as long as the returned handle is held. A campaign is a background acquire,
        and raises the same errors as `Lock.acquire`.
        """
        opts = replace(
            self._options.updated(options, CampaignOptions), metadata=value, background=True
        )
        lock = AsyncLock(self._core, (Claim(self.name),), opts)
        self._handle = await lock._acquire(opts)
        return self._handle

    async def resign(self) -> None:
        """Release the leadership won through this object, if any."""
        handle, self._handle = self._handle, None
        if handle is not None:
            await handle.release()

    async def leader(self, *, stale: bool = False) -> Leader | None:
        """Return the current leader, or None. See `Client.get_lock` for `stale`."""
        return await get_leader(self._core, _awaiting, self.name, stale=stale)

    async def observe(self, *, cancel: Cancel | None = None) -> AsyncGenerator[Leader, None]:
        """Yield the current leader and each new one until closed or cancelled.

        Short-lived leaders may be skipped.
        """
        observer = Observer(self._core, self.name)
        try:
            while True:
                yield await observer.next(_awaiting, cancel)
        except EndOfStream:
            return
        finally:
            observer.close()
