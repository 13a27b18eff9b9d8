"""Leader election on top of an exclusive lock."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Coroutine, Generator
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar

from typing_extensions import Unpack

from .._errors import HoldfastError, Reason, UnavailableError, error
from .._runtime.engine import AsyncWait, BlockingWait, WaitStrategy, in_engine, run_blocking
from .._session.session import SETTLE_TIMEOUT
from .._session.state import HandleState
from .._types import Claim, Leader, LockEvent, Mode
from .abandoned import call_site
from .acquire import acquire
from .async_lock import AsyncHandle
from .base import CampaignOptions, HandleBase
from .core import Core
from .handle import begin_release, release
from .lock import Handle
from .options import Cancel, Options
from .reads import EndOfStream, Watcher, get_lock

H = TypeVar("H", bound=HandleBase)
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


@dataclass(eq=False)
class _Campaign:
    state: HandleState = field(default_factory=HandleState)
    withdrawn: Cancel = field(default_factory=Cancel)
    handle: HandleBase | None = None  # keeps a term from being abandoned (HF-11.37)


class _Candidate:
    """The campaigns of one election object, pending or won (HF-11.38)."""

    def __init__(self, core: Core, name: str, opts: Options) -> None:
        self._core, self.name, self._options = core, name, opts
        self._campaigns: set[_Campaign] = set()

    def _begin(self, value: str, options: CampaignOptions) -> tuple[_Campaign, Options]:
        opts = self._options.updated(options, CampaignOptions)
        self._campaigns.difference_update([c for c in self._campaigns.copy() if _has_ended(c)])
        campaign = _Campaign()
        self._campaigns.add(campaign)
        return campaign, replace(opts, metadata=value, background=True)

    async def _campaign(
        self,
        strategy: WaitStrategy,
        campaign: _Campaign,
        opts: Options,
        handle_type: type[H],
        site: str,
    ) -> H:
        state, withdrawn = campaign.state, campaign.withdrawn
        try:
            if opts.latch is not None:
                opts.latch.add(withdrawn.cancel)
            claims = (Claim(self.name),)
            owner = await acquire(
                self._core, strategy, claims, replace(opts, cancel=withdrawn), state
            )
            if campaign not in self._campaigns:
                begin_release(self._core, state)
                raise error(Reason.CANCELLED, f"{self.name}: the candidate has resigned")
            handle = campaign.handle = handle_type(self._core, state, owner, site)
            return handle
        except BaseException:
            state.dispose()
            self._campaigns.discard(campaign)
            raise
        finally:
            if opts.latch is not None:
                opts.latch.remove(withdrawn.cancel)

    async def _resign(self, strategy: WaitStrategy) -> None:
        self._core.check_fork()
        campaigns = self._campaigns.copy()
        self._campaigns.difference_update(campaigns)
        for campaign in campaigns:  # All of them first, or one would succeed another.
            campaign.withdrawn.cancel()
            if campaign.state.granted is None:
                campaign.state.dispose()
        for campaign in campaigns:
            op = campaign.state.op
            if campaign.state.granted is not None:
                await release(self._core, strategy, campaign.state)
            elif op is not None and op.abandoned and not in_engine():
                # The cancellation continues in the background if it takes longer.
                await strategy.wait(op.finished, timeout=SETTLE_TIMEOUT)


def _has_ended(campaign: _Campaign) -> bool:
    return campaign.handle is not None and not campaign.state.active


class Election(_Candidate):
    """A leader election among the clients that campaign on the same name.

    The leader is the exclusive holder of that lock, and its value is the grant's metadata. Use one
    instance per candidate.
    """

    def campaign(self, value: str = "", **options: Unpack[CampaignOptions]) -> Handle:
        """Wait to become the leader, and publish `value`.

        Leadership lasts as long as the returned handle is held. A campaign is a background acquire,
        and raises the same errors as `Lock.acquire`. It fails with `CANCELLED` after `resign`.
        """
        campaign, opts = self._begin(value, options)
        return run_blocking(self._campaign(_blocking, campaign, opts, Handle, call_site()))

    def resign(self) -> None:
        """Release the leadership won through this object, and withdraw its pending campaigns."""
        run_blocking(self._resign(_blocking))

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


class AsyncElection(_Candidate):
    """A leader election among the clients that campaign on the same name.

    The leader is the exclusive holder of that lock, and its value is the grant's metadata. Use one
    instance per candidate.
    """

    def campaign(
        self, value: str = "", **options: Unpack[CampaignOptions]
    ) -> Coroutine[Any, Any, AsyncHandle]:
        """Wait to become the leader, and publish `value`.

        Leadership lasts as long as the returned handle is held. A campaign is a background acquire,
        and raises the same errors as `Lock.acquire`. It fails with `CANCELLED` after `resign`, even
        if its task had not started by then.
        """
        campaign, opts = self._begin(value, options)
        return self._campaign(_awaiting, campaign, opts, AsyncHandle, call_site())

    async def resign(self) -> None:
        """Release the leadership won through this object, and withdraw its pending campaigns."""
        await self._resign(_awaiting)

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
