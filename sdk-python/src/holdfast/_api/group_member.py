"""One membership of a partition group, which lasts as long as its permit.

The caller of `run` makes all reads and decisions. Each attempt at a partition has its own thread or
task, which acquires the lock, calls the function and releases the lock. It reports back through
`_post`. Stopping does not depend on the caller, which may be in a read or in a signal handler.
"""

import functools
import math
import random
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from .._errors import BusyError, HoldfastError, Reason, has_reason
from .._runtime import clock
from .._runtime.engine import Latch
from .._session.state import HandleState
from .._transport.retry import retry_delay
from .._types import Claim, LockEvent
from .acquire import acquire
from .balance import Share, quota
from .base import HandleBase
from .core import Core
from .handle import begin_release, check
from .options import Cancel, Options
from .reads import EndOfStream, Watcher, get_lock, list_locks
from .scope import Owner
from .terms import is_final
from .workers import Worker, cancelled_by, run_block

QUIET_PERIOD = 1.0  # seconds without a change of membership, after which the changes apply
MAX_CHANGE_DELAY = 10.0  # seconds after which they apply anyway
POLL_INTERVAL = 1.0  # seconds; thaws and expiring tombstones produce no event
_GRANT_EVENTS = ("GRANTED", "RELEASED", "EXPIRED", "REVOKED")


class Layout:
    """The lock names of a group, which are the same in all SDKs."""

    def __init__(self, name: str, partitions: int) -> None:
        self.name, self.members, self.parts = name, f"{name}/members", f"{name}/parts"
        self.names = [f"{self.parts}/{partition}" for partition in range(partitions)]
        self.partition_of = {lock: partition for partition, lock in enumerate(self.names)}


@dataclass
class _Attempt:
    surplus: Latch = field(default_factory=Latch)  # set if the partition exceeds the quota
    done: Latch = field(default_factory=Latch)


class Member:
    """Keeps the member's share of the partitions until `leaving` is cancelled."""

    def __init__(
        self,
        core: Core,
        worker: Worker,
        layout: Layout,
        opts: Options,
        permit: HandleState,
        leaving: Cancel,
    ) -> None:
        self._core, self._worker, self._strategy = core, worker, worker.strategy
        self._layout, self._permit, self._leaving = layout, permit, leaving
        self._options = replace(opts, wait=0, cancel=leaving)
        self._log = core.config.logger
        self._failures: list[BaseException] = []
        self._updates: deque[Callable[[], None]] = deque()
        self._posted = Latch()
        # Only the caller of `run` changes the remaining fields. Times are in `clock.monotonic`.
        self._share = Share(random.Random())
        self._attempts: dict[int, _Attempt] = {}
        self._missed_events = True  # whether the changes before the next event are unknown
        self._changed_at = math.inf  # of the oldest change of membership that has not been applied
        self._read_members_at = math.inf
        self._poll_at = 0.0

    async def run(self) -> None:
        """Return once every function has returned. Raises the first failure."""
        closing = self._core.closing
        try:
            closing.add(self._release_permit_for_close)
            while not self._leaving.cancelled:
                try:
                    await self._follow()
                except HoldfastError as e:
                    await self._strategy.wait(self._leaving._latch, timeout=self._delay_after(e))
        finally:
            self._leaving.cancel()
            closing.remove(self._release_permit_for_close)
            for attempt in self._attempts.values():
                await self._strategy.wait(attempt.done)
        if self._failures:
            raise self._failures[0]

    async def _follow(self) -> None:
        """Rebalance until the member leaves or its watch fails."""
        self._missed_events = True
        watcher = Watcher(self._core, self._layout.name, "")
        try:
            while not self._leaving.cancelled:
                self._posted = Latch()
                wakeups = (self._posted, self._leaving._latch, *watcher.wakeups())
                self._apply_events(watcher)
                while self._updates:
                    self._updates.popleft()()
                self._rebalance()
                now, poll_at = clock.monotonic(), self._poll_at if self._share.missing else math.inf
                if self._read_members_at <= now:
                    await self._read_members()
                elif poll_at <= now:
                    await self._read_partitions()
                else:
                    due = min(self._read_members_at, poll_at)
                    timeout = None if due == math.inf else due - now
                    await self._strategy.wait(*wakeups, timeout=timeout)
        finally:
            watcher.close()

    def _apply_events(self, watcher: Watcher) -> None:
        try:
            while (event := watcher.poll()) is not None:
                self._apply(event)
        except HoldfastError as e:
            if e.reason is not Reason.COMPACTED:
                raise
            self._missed_events = True
            self._apply_events(watcher)

    def _apply(self, event: LockEvent) -> None:
        changed = self._missed_events or event.kind == "MOVED"
        self._missed_events = False
        for claim in event.claims if event.kind in _GRANT_EVENTS else ():
            partition = self._layout.partition_of.get(claim.name)
            if partition is None:
                changed |= claim.name == self._layout.members
            elif event.kind == "GRANTED":
                self._share.free.discard(partition)
            else:
                self._share.free.add(partition)
        if changed:
            now = clock.monotonic()
            self._changed_at = min(self._changed_at, now)
            self._read_members_at = min(now + QUIET_PERIOD, self._changed_at + MAX_CHANGE_DELAY)

    async def _read_members(self) -> None:
        name = self._layout.members
        self._changed_at = self._read_members_at = math.inf
        try:
            info = await get_lock(self._core, self._strategy, name, cancel=self._leaving._latch)
        except HoldfastError as e:
            self._read_members_at = clock.monotonic() + self._delay_after(e)
            return
        members = [
            holder.grant.id
            for holder in info.holders
            if any(claim.name == name and claim.take for claim in holder.grant.claims)
        ]
        self._share.quota = quota(len(self._layout.names), members, self._permit.hold.id)

    async def _read_partitions(self) -> None:
        free = dict(self._layout.partition_of)
        locks = list_locks(
            self._core,
            self._strategy,
            self._layout.parts,
            page_size=0,
            stale=False,
            cancel=self._leaving._latch,
        )
        try:
            while True:
                lock = await locks.next(self._strategy)
                if lock.holders_total or lock.waiters_total or lock.tombstones:
                    free.pop(lock.name, None)
        except EndOfStream:
            self._share.free, self._poll_at = set(free.values()), clock.monotonic() + POLL_INTERVAL
        except HoldfastError as e:
            self._pause(self._delay_after(e))

    def _pause(self, delay: float) -> None:
        """Forget the free partitions, and delay the listing that finds them again."""
        self._share.free, self._poll_at = set(), clock.monotonic() + delay

    def _rebalance(self) -> None:
        stop, acquire = self._share.plan()
        for partition in stop:
            self._attempts[partition].surplus.set()
        for partition in acquire:
            attempt = _Attempt()
            work = functools.partial(self._own, partition, attempt.surplus)
            self._worker.spawn(self._layout.names[partition], work, attempt.done)
            self._attempts[partition] = attempt  # Only now, so that `run` can wait for it.
            attempt.done.add(functools.partial(self._post, self._ended, partition))
            attempt.done.add(self._release_permit_for_close)

    def _ended(self, partition: int) -> None:
        del self._attempts[partition]
        self._share.ended(partition)

    # Any thread may call the remaining methods.

    def _post(self, update: Callable[..., None], *args: object) -> None:
        """Have the caller of `run` make a call."""
        self._updates.append(functools.partial(update, *args))
        self._posted.set()

    def _fail(self, e: BaseException) -> None:
        self._failures.append(e)
        self._leaving.cancel()

    def _delay_after(self, e: HoldfastError) -> float:
        """Handle a failed call, and return the seconds until the next. A final error leaves."""
        if not self._leaving.cancelled and e.reason is not Reason.SUSPENDED:
            if is_final(e):
                self._fail(e)
            else:
                self._log.warning("a call for the group %s failed: %s", self._layout.name, e)
        return max(POLL_INTERVAL, retry_delay(1, e))

    def _release_permit_for_close(self) -> None:
        """A close waits for the permit, and may be in a signal handler that has interrupted `run`."""
        if self._core.closing.is_set() and all(
            attempt.done.is_set() for attempt in self._attempts.copy().values()
        ):
            begin_release(self._core, self._permit)

    def _exempt_permit_from_close(self, owner: Owner, stop: Cancel) -> None:
        """Keep a close in a partition's function from waiting for the permit, which waits for it."""

        def exempt() -> None:
            owner._permit = self._permit

        if self._core.asynchronous:
            # Before the stop, a close cancels the task that awaits it, so the member can leave.
            stop._latch.add(exempt)
        else:
            exempt()

    async def _own(self, partition: int, surplus: Latch) -> None:
        """Try to acquire a partition, and work on it until it must be given up."""
        core, state = self._core, HandleState(in_block=True)
        claims = (Claim(self._layout.names[partition]),)
        try:
            owner = await acquire(core, self._strategy, claims, self._options, state)
            self._post(self._share.started, partition)
            causes = (surplus, self._leaving._latch, state.loss, state.release_requested)
            with cancelled_by(*causes) as stop:
                stop._latch.add(functools.partial(self._post, self._share.stopping, partition))
                self._exempt_permit_from_close(owner, stop)
                body = functools.partial(self._work, partition, stop)
                await run_block(core, self._worker, state, owner, body)
        except BusyError:
            pass  # Another member was faster.
        except HoldfastError as e:
            if state.granted is None:
                self._post(self._pause, self._delay_after(e))
            else:  # It was lost, or its release continues in the background.
                self._log.warning("partition %d of %s: %s", partition, self._layout.name, e)
        except BaseException as e:
            self._fail(e)
        finally:
            state.dispose()

    async def _work(self, partition: int, stop: Cancel, handle: HandleBase) -> None:
        try:
            await self._worker.call(partition, handle, stop=stop)
        except BaseException as e:
            check(self._core, handle._state)  # An expiry may not have been signalled yet.
            if not stop.cancelled and handle.lost_reason is None:
                self._fail(e)
            elif isinstance(e, Exception) and not has_reason(e, Reason.CANCELLED, Reason.LOST):
                self._log.warning(
                    "the function for %s failed as it stopped", handle.name, exc_info=e
                )
        if handle.held:
            await self._strategy.wait(stop._latch)
