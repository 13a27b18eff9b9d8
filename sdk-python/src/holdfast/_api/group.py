"""Partition groups: members that divide a fixed number of partitions among themselves."""

from collections.abc import Awaitable, Callable

from .._errors import HoldfastError, InvalidArgumentError, Reason, closed_error
from .._runtime.engine import run_blocking
from .._session.state import HandleState
from .async_lock import AsyncHandle
from .base import semaphore_claim
from .core import Core
from .group_member import Layout, Member
from .handle import release
from .lock import Handle
from .metadata import client_metadata
from .options import Cancel, Options
from .scope import Owner
from .terms import TermEnded, repeat_terms
from .workers import AsyncWorker, BlockingWorker, Worker, cancelled_by

MAX_PARTITIONS = 4096


class _GroupBase:
    def __init__(self, core: Core, name: str, partitions: int, member: str | None) -> None:
        if not isinstance(name, str):
            raise InvalidArgumentError(f"name: {name!r} is not a string", field="name")
        if not isinstance(partitions, int) or not 1 <= partitions <= MAX_PARTITIONS:
            limit = f"an integer from 1 to {MAX_PARTITIONS}"
            raise InvalidArgumentError(
                f"partitions: {partitions!r} is not {limit}", field="partitions", limit=limit
            )
        if member is not None and not isinstance(member, str):
            raise InvalidArgumentError(f"member: {member!r} is not a string", field="member")
        self._core, self._member = core, member
        self.name, self.partitions = name, partitions

    async def _run(self, worker: Worker, cancel: Cancel | None) -> None:
        core, layout = self._core, Layout(self.name, self.partitions)
        opts = Options(metadata=client_metadata(self._member), background=True, cancel=cancel)

        async def membership(permit: HandleState, _: Owner) -> None:
            causes = (permit.loss, permit.release_requested, core.closing, opts.latch)
            try:
                with cancelled_by(*causes) as leaving:
                    await Member(core, worker, layout, opts, permit, leaving).run()
            finally:
                try:
                    await release(core, worker.strategy, permit)
                except HoldfastError as e:  # It continues in the background.
                    core.config.logger.warning("failed to release %s: %s", layout.members, e)
            if cancel is not None and cancel.cancelled:
                return
            if core.closing.is_set():
                raise closed_error()
            raise TermEnded(permit.hold.lost or "its release was requested")

        claim = semaphore_claim(layout.members, self.partitions, 1)
        try:
            await repeat_terms(core, worker.strategy, claim, opts, membership)
        except HoldfastError as e:
            if e.reason is not Reason.CANCELLED or cancel is None or not cancel.cancelled:
                raise


class Group(_GroupBase):
    """A partition group, whose members may use any SDK. Safe for concurrent use.

    Each partition has at most one owner, and the members' shares differ by at most one. Members
    beyond the number of partitions stand by.
    """

    def run(
        self, fn: Callable[[int, Handle, Cancel], object], *, cancel: Cancel | None = None
    ) -> None:
        """Join the group, and call `fn(partition, handle, stop)` on a thread for each owned partition.

        `stop` is cancelled when the partition must be given up or its lock is lost. The lock is
        released only after `fn` has returned. If `fn` returns earlier, the member keeps the
        partition and does not call it again. Each call of `run` is a separate member.

        The member stops all functions, waits for them and leaves if:

        - `cancel` is triggered. This call then returns.
        - `fn` raises an exception before it is told to stop. This call raises that exception.
        - this call is interrupted, or the client is closed (`CLOSED`).

        It outlasts outages, and joins again if its session is lost. It raises the errors that end
        `Election.lead`, and `PERMITS_MISMATCH` if the group has another number of partitions.
        """
        run_blocking(self._run(BlockingWorker(fn), cancel))


class AsyncGroup(_GroupBase):
    """A partition group, whose members may use any SDK. Safe for concurrent use.

    Each partition has at most one owner, and the members' shares differ by at most one. Members
    beyond the number of partitions stand by.
    """

    async def run(
        self, fn: Callable[[int, AsyncHandle], Awaitable[object]], *, cancel: Cancel | None = None
    ) -> None:
        """Join the group, and run `fn(partition, handle)` as a task for each owned partition.

        The task is cancelled when the partition must be given up or its lock is lost. The lock is
        released only after `fn` has returned. If `fn` returns earlier, the member keeps the
        partition and does not call it again. Each call of `run` is a separate member.

        Cancellation does not stop a thread of `asyncio.to_thread`, which can then overlap with the
        next owner. Shield the future of `run_in_executor` instead, and wait for it in `finally`.

        The member stops all functions, waits for them and leaves if:

        - `cancel` is triggered. This call then returns.
        - `fn` raises an exception before it is cancelled. This call raises that exception.
        - this task is cancelled, or the client is closed (`CLOSED`).

        It outlasts outages, and joins again if its session is lost. It raises the errors that end
        `AsyncElection.lead`, and `PERMITS_MISMATCH` if the group has another number of partitions.
        """
        await self._run(AsyncWorker(fn), cancel)
