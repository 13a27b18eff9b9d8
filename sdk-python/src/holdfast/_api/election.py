"""Leader election on top of an exclusive lock."""

from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator
from dataclasses import dataclass, field, replace
from typing import Any, Unpack, cast

from .._errors import (
    HoldfastError,
    InvalidArgumentError,
    LostError,
    Reason,
    UnavailableError,
    closed_error,
    error,
    has_reason,
)
from .._runtime.engine import AsyncWait, BlockingWait, WaitStrategy, in_engine, run_blocking
from .._session.session import SETTLE_TIMEOUT
from .._session.state import HandleState
from .._types import Claim, HolderInfo, Leader, LockEvent, Mode
from .abandoned import call_site
from .acquire import acquire
from .async_lock import AsyncHandle
from .base import CampaignOptions, HandleBase
from .core import Core
from .handle import begin_release, release, renew
from .lock import Handle
from .options import Cancel, Options
from .reads import EndOfStream, Watcher, get_lock
from .scope import Owner
from .terms import TermEnded, repeat_terms
from .workers import AsyncWorker, BlockingWorker, Worker, cancelled_by, run_block

_blocking, _awaiting = BlockingWait(), AsyncWait()
_VACANCY = Leader("", 0, 0, vacant=True)


async def leading_holder(
    core: Core, strategy: WaitStrategy, name: str, *, stale: bool = False
) -> HolderInfo | None:
    """Return the outermost exclusive holder of the election's lock, if any."""
    info = await get_lock(core, strategy, name, stale=stale)
    holders = [h for h in info.holders if h.mode is Mode.EXCLUSIVE and not h.implied]
    return min(holders, key=lambda holder: len(holder.parent_grant_ids), default=None)


def _to_leader(holder: HolderInfo) -> Leader:
    return Leader(holder.metadata, holder.grant.token, holder.session_id)


class Observer:
    """Produces the current leader, and then each new leader, changed value and vacancy."""

    def __init__(self, core: Core, name: str) -> None:
        self._core, self._name = core, name
        self._watcher = Watcher(core, name, "")
        self._last_token = 0
        self._holder: HolderInfo | None = None  # as last read

    async def next(self, strategy: WaitStrategy, cancel: Cancel | None = None) -> Leader:
        while True:
            try:
                if not self._may_change(await self._watcher.next(strategy, cancel)):
                    continue
            except HoldfastError as e:
                if e.reason is not Reason.COMPACTED:  # If events were missed, read the lock.
                    raise
            try:
                holder = await leading_holder(self._core, strategy, self._name)
            except UnavailableError:
                # The watch survives an outage, and its next PROGRESS event triggers another read.
                continue
            previous, self._holder = self._holder, holder
            if holder is None:
                if previous is not None:
                    return _VACANCY
            elif previous is None or self._is_news(previous, holder):
                self._last_token = holder.grant.token
                return _to_leader(holder)

    def _is_news(self, previous: HolderInfo, holder: HolderInfo) -> bool:
        """A grant that has inherited a departed leader's token is no new leader, and no new value."""
        changed = holder.grant.id == previous.grant.id and holder.metadata != previous.metadata
        return changed or holder.grant.token > self._last_token

    def _may_change(self, e: LockEvent) -> bool:
        if e.kind in ("PROGRESS", "MOVED"):
            return True
        if self._holder is not None and e.grant_id == self._holder.grant.id and e.kind != "GRANTED":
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
        self._terms: set[HandleState] = set()  # of the calls of `lead`

    def _begin(self, value: str, options: CampaignOptions) -> tuple[_Campaign, Options]:
        opts = self._options.updated(options, CampaignOptions)
        self._campaigns.difference_update([c for c in self._campaigns.copy() if _has_ended(c)])
        campaign = _Campaign()
        self._campaigns.add(campaign)
        return campaign, replace(opts, metadata=value, background=True)

    async def _campaign[H: HandleBase](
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

    async def _lead(self, worker: Worker, value: str, options: CampaignOptions) -> Any:
        _validate(value)
        core, opts = self._core, self._options.updated(options, CampaignOptions)
        opts = replace(opts, metadata=value, background=True)

        async def term(state: HandleState, owner: Owner) -> Any:
            try:
                self._terms.add(state)
                with cancelled_by(state.loss, core.closing, opts.latch) as stop:
                    return await run_block(
                        core, worker, state, owner, lambda handle: worker.call(handle, stop=stop)
                    )
            except Exception as e:
                # The handle decides, because the function may also lose one of its own locks.
                if state.loss.is_set():
                    expected = isinstance(e, LostError) or has_reason(e, Reason.CANCELLED)
                    raise TermEnded(state.hold.lost) from (None if expected else e)
                if core.closing.is_set() and has_reason(e, Reason.CANCELLED):
                    raise closed_error() from None
                raise
            finally:
                self._terms.discard(state)

        return await repeat_terms(core, worker.strategy, Claim(self.name), opts, term)

    async def _proclaim(self, strategy: WaitStrategy, value: str) -> None:
        _validate(value)
        won = [c.state for c in self._campaigns.copy() if c.handle is not None]
        terms = [state for state in (*won, *self._terms.copy()) if not state.released]
        if not terms:
            raise error(Reason.NOT_HOLDER, f"{self.name}: this election object does not lead")
        newest = max(terms, key=lambda state: state.hold.token)
        await renew(self._core, strategy, newest, Options(), metadata=value)

    async def _leader(self, strategy: WaitStrategy, stale: bool) -> Leader | None:
        holder = await leading_holder(self._core, strategy, self.name, stale=stale)
        return None if holder is None else _to_leader(holder)

    async def _candidates(self, strategy: WaitStrategy, stale: bool) -> list[str]:
        info = await get_lock(self._core, strategy, self.name, stale=stale)
        return [waiter.metadata for waiter in info.waiters if waiter.mode is Mode.EXCLUSIVE]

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
                if op.discard is not None:  # The grant has crossed the cancellation.
                    await strategy.wait(op.discard.finished, timeout=SETTLE_TIMEOUT)


def _validate(value: str) -> None:
    if not isinstance(value, str):
        raise InvalidArgumentError(f"value: {value!r} is not a string", field="value")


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

    def lead[T](
        self, value: str, fn: Callable[[Handle, Cancel], T], **options: Unpack[CampaignOptions]
    ) -> T:
        """Campaign with `value`, and call `fn(handle, stop)` on this thread for each term.

        `stop` is cancelled when the term is lost, `cancel` is triggered or the client is closed.
        A signal handler should trigger `cancel`. If it closes the client while it has interrupted
        `fn`, the close cannot wait for `fn`, and the lock remains until the session expires.

        If `fn` ends while it still leads, this resigns, and returns its result or raises its
        exception. After a loss, it waits for `fn`, logs its exception and campaigns again. Another
        process may already lead by then, so fence writes with the handle's token.

        A failed campaign is logged and repeated, so this outlasts any outage. It raises only for an
        invalid request, rejected credentials, a missing permission, a closed client, the end of
        `wait` or `cancel`. Each call is a separate candidate, which `resign` does not affect.
        """
        return cast(T, run_blocking(self._lead(BlockingWorker(fn), value, options)))

    def proclaim(self, value: str) -> None:
        """Replace the leader's value without resigning. The token stays the same (HF-5.7).

        Fails with `NOT_HOLDER` unless this object leads, through `campaign` or `lead`, and with
        `LostError` if it has lost its term. The next term of `lead` has the original value again.
        """
        run_blocking(self._proclaim(_blocking, value))

    def resign(self) -> None:
        """Release the leadership won through this object, and withdraw its pending campaigns."""
        run_blocking(self._resign(_blocking))

    def leader(self, *, stale: bool = False) -> Leader | None:
        """Return the current leader, or None. See `Client.get_lock` for `stale`."""
        return run_blocking(self._leader(_blocking, stale))

    def candidates(self, *, stale: bool = False) -> list[str]:
        """Return the values of the first 1,000 waiting candidates, in queue order."""
        return run_blocking(self._candidates(_blocking, stale))

    def observe(self, *, cancel: Cancel | None = None) -> Generator[Leader]:
        """Yield the current leader, and then each new leader or value, until closed or cancelled.

        If a leader that was yielded leaves without a successor, the next item is `vacant`.
        Short-lived states may be skipped.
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

    async def lead[T](
        self,
        value: str,
        fn: Callable[[AsyncHandle], Awaitable[T]],
        **options: Unpack[CampaignOptions],
    ) -> T:
        """Campaign with `value`, and run `fn(handle)` as a task for each term.

        That task is cancelled with the caller's, and when the term is lost, `cancel` is triggered or
        the client is closed. The lock is released only after it has ended.

        Cancellation does not stop a thread of `asyncio.to_thread`, which can then overlap with the
        next leader. Shield the future of `run_in_executor` instead, and wait for it in `finally`.

        If `fn` ends while it still leads, this resigns, and returns its result or raises its
        exception. After a loss, it waits for `fn`, logs its exception and campaigns again. Another
        process may already lead by then, so fence writes with the handle's token.

        A failed campaign is logged and repeated, so this outlasts any outage. It raises only for an
        invalid request, rejected credentials, a missing permission, a closed client, the end of
        `wait` or `cancel`. Each call is a separate candidate, which `resign` does not affect.
        """
        return cast(T, await self._lead(AsyncWorker(fn), value, options))

    async def proclaim(self, value: str) -> None:
        """Replace the leader's value without resigning. The token stays the same (HF-5.7).

        Fails with `NOT_HOLDER` unless this object leads, through `campaign` or `lead`, and with
        `LostError` if it has lost its term. The next term of `lead` has the original value again.
        """
        await self._proclaim(_awaiting, value)

    async def resign(self) -> None:
        """Release the leadership won through this object, and withdraw its pending campaigns."""
        await self._resign(_awaiting)

    async def leader(self, *, stale: bool = False) -> Leader | None:
        """Return the current leader, or None. See `Client.get_lock` for `stale`."""
        return await self._leader(_awaiting, stale)

    async def candidates(self, *, stale: bool = False) -> list[str]:
        """Return the values of the first 1,000 waiting candidates, in queue order."""
        return await self._candidates(_awaiting, stale)

    async def observe(self, *, cancel: Cancel | None = None) -> AsyncGenerator[Leader]:
        """Yield the current leader, and then each new leader or value, until closed or cancelled.

        If a leader that was yielded leaves without a successor, the next item is `vacant`.
        Short-lived states may be skipped.
        """
        observer = Observer(self._core, self.name)
        try:
            while True:
                yield await observer.next(_awaiting, cancel)
        except EndOfStream:
            return
        finally:
            observer.close()
