"""The asyncio client."""

import functools
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from contextlib import AbstractAsyncContextManager
from types import TracebackType
from typing import Any, Literal, Self, Unpack, overload

from .._errors import BusyError
from .._gen.holdfast.v1.lock_pb import ExplainWaitRequest
from .._runtime.engine import AsyncWait
from .._session.state import HandleState
from .._types import Claim, Explanation, LockEvent, LockInfo, SessionInfo
from . import detached, reads
from .admin import AsyncAdmin
from .async_lock import AsyncLock, AsyncSemaphore
from .base import (
    AcquireOptions,
    CampaignOptions,
    ClientOptions,
    DetachedOptions,
    create_core,
    merge_claims,
    merge_options,
    semaphore_claim,
)
from .declaration import Declaration
from .decorators import format_lock_name, reject_lazy_function, reject_lazy_result
from .detached import Detached
from .election import AsyncElection
from .group import AsyncGroup
from .options import DEFAULT_CLOSE_TIMEOUT, DEFAULTS, Cancel, Options, Seconds
from .ownership import outlasting_handles
from .pool import AsyncPool
from .run import run
from .under import AsyncBorrowedGrant, AsyncUnder

_strategy = AsyncWait()


class AsyncClient:
    """An asyncio client for one cluster and namespace. Tasks and event loops can share one
    instance.

    The client connects on first use and opens a session on the first acquire. A background thread
    renews the session until `close` is called, even while the caller's event loop is blocked
    (HF-11.1). A forked child can keep using the client, but does not inherit its locks.
    """

    def __init__(self, *endpoints: str | Iterable[str], **options: Unpack[ClientOptions]) -> None:
        """Create a client without connecting. See `ClientOptions` for the options.

        `endpoints` are the base URLs of the nodes, such as `http://127.0.0.1:7480`, as separate
        arguments or a list. Each address of a host name is an endpoint (HF-11.39). Raises
        `InvalidArgumentError` if there are no endpoints or one is malformed.
        """
        self._core = create_core(endpoints, options)
        self._core.asynchronous = True

    def lock(
        self, name: str, *, cancel_on_loss: bool = False, **defaults: Unpack[AcquireOptions]
    ) -> AsyncLock:
        """Return an exclusive lock on `name`, without acquiring it.

        `defaults` apply to every acquire. Call `shared` or `mode` on the result for another mode.
        With `cancel_on_loss`, losing the lock in its `async with` block cancels the task, and the
        block raises `LostError`.
        """
        opts = Options(cancel_on_loss=True) if cancel_on_loss else DEFAULTS
        return AsyncLock(self._core, (Claim(name),), opts.updated(defaults, AcquireOptions))

    def rlock(
        self, name: str, *, cancel_on_loss: bool = False, **defaults: Unpack[AcquireOptions]
    ) -> AsyncLock:
        """Return a reentrant lock on `name`, without acquiring it. The options are those of `lock`.

        It enters the enclosing blocks, even from a task that was started inside one, and the handles
        that the caller has acquired from reentrant locks. Tasks that enter the same block still
        exclude each other (HF-11.5).
        """
        opts = Options(reentrant=True, cancel_on_loss=cancel_on_loss).updated(
            defaults, AcquireOptions
        )
        return AsyncLock(self._core, (Claim(name),), opts)

    def semaphore(
        self,
        name: str,
        permits: int | None = None,
        *,
        take: int = 1,
        numbered: bool = False,
        prefer_slots: Iterable[int] = (),
        cancel_on_loss: bool = False,
        **defaults: Unpack[AcquireOptions],
    ) -> AsyncSemaphore:
        """Return a semaphore that takes `take` of the permits of `name`, without acquiring it.

        `permits` is their total number, up to 1,000,000 (default: the number in the lock policy).
        An acquire fails with `PERMITS_MISMATCH` if the name's current users or the policy specify
        another. Permits are not reentrant: every acquire takes more, and has its own fencing token
        (HF-11.25).

        With `numbered`, the handle's `slots` say which permits it holds, at most 64. It gets those
        of `prefer_slots` that are free, and then the lowest free ones (HF-27.10).
        """
        claim = semaphore_claim(name, permits, take, numbered, prefer_slots)
        return AsyncSemaphore(
            self._core,
            (claim,),
            Options(cancel_on_loss=cancel_on_loss).updated(defaults, AcquireOptions),
        )

    def pool[T](
        self,
        name: str,
        items: Iterable[T],
        *,
        cancel_on_loss: bool = False,
        **defaults: Unpack[AcquireOptions],
    ) -> AsyncPool[T]:
        """Return a pool that hands out each of `items` to one holder at a time, without acquiring.

        It is a numbered semaphore with one permit for each item. The server knows only their
        positions, so all users of `name` must list the same items in the same order. Raises
        `InvalidArgumentError` if `items` is empty, a string or a set.
        """
        opts = Options(cancel_on_loss=cancel_on_loss).updated(defaults, AcquireOptions)
        return AsyncPool(self._core, name, items, opts)

    def group(self, name: str, partitions: int, *, member: str | None = None) -> AsyncGroup:
        """Return the group that divides 1 to 4,096 `partitions` among its members, without joining.

        It uses the locks `NAME/members` and `NAME/parts/I`. `member` is the text that shows this
        process as an owner (default: its program, host and process ID).
        """
        return AsyncGroup(self._core, name, partitions, member)

    def declare(self, *locks: AsyncLock | AsyncSemaphore | AsyncPool[Any] | str) -> Declaration:
        """Return a context manager for one run of a job that holds at most `locks` (HF-11.28).

        The job can acquire them one at a time, in any order. The server defers a request while
        granting it could lead to a deadlock with other declared jobs. List each name once, in the
        strongest mode or with the most permits that the job may need. An acquire of anything else
        fails with `DECLARATION_VIOLATED`.
        """
        return Declaration(self._core, merge_claims(locks))

    def lock_all(
        self,
        *locks: AsyncLock | AsyncSemaphore | AsyncPool[Any] | str,
        **defaults: Unpack[AcquireOptions],
    ) -> AsyncLock:
        """Combine several locks into one that is granted atomically, so their order is irrelevant.

        The default options of `locks` are merged from left to right, and `defaults` override them.
        The result is reentrant if all of `locks` are.
        """
        return AsyncLock(
            self._core, merge_claims(locks), merge_options(locks).updated(defaults, AcquireOptions)
        )

    @overload
    def locked[**P, R](
        self,
        name: str | Callable[..., str],
        *,
        on_busy: Literal["raise"] = "raise",
        reentrant: bool = False,
        **options: Unpack[AcquireOptions],
    ) -> Callable[[Callable[P, Awaitable[R]]], Callable[P, Coroutine[Any, Any, R]]]: ...
    @overload
    def locked[**P, R](
        self,
        name: str | Callable[..., str],
        *,
        on_busy: Literal["skip"],
        reentrant: bool = False,
        **options: Unpack[AcquireOptions],
    ) -> Callable[[Callable[P, Awaitable[R]]], Callable[P, Coroutine[Any, Any, R | None]]]: ...
    def locked[**P, R](
        self,
        name: str | Callable[..., str],
        *,
        on_busy: Literal["raise", "skip"] = "raise",
        reentrant: bool = False,
        **options: Unpack[AcquireOptions],
    ) -> Callable[[Callable[P, Awaitable[R]]], Callable[P, Coroutine[Any, Any, R | None]]]:
        """Return a decorator that holds a lock during each call of a function.

        `name` is a format string over the function's arguments, such as `"orders/{order_id}"`, or a
        callable that receives them. With `on_busy="skip"`, a call returns None if the lock is busy,
        and `wait` defaults to 0. With `reentrant=True`, a call enters the locks around it as `rlock`
        does, so that decorated functions can call each other.

        Raises `TypeError` for work that would run after the release: a generator function, or a
        result that is a lazy iterator, a coroutine or an unfinished future (HF-11.36).
        """
        if on_busy not in ("raise", "skip"):
            raise ValueError(f"on_busy: must be 'raise' or 'skip', got {on_busy!r}")
        if on_busy == "skip":
            options.setdefault("wait", 0.0)
        opts = Options(reentrant=reentrant).updated(options, AcquireOptions)

        def decorate(fn: Callable[P, Awaitable[R]]) -> Callable[P, Coroutine[Any, Any, R | None]]:
            reject_lazy_function(fn, is_async=True)

            @functools.wraps(fn)
            async def call(*args: P.args, **kwargs: P.kwargs) -> R | None:
                lock = self.lock(format_lock_name(name, fn, args, kwargs))
                try:
                    handle = await lock._acquire(opts, HandleState(in_block=True))
                except BusyError:
                    if on_busy == "skip":
                        return None
                    raise
                async with handle:
                    result = await fn(*args, **kwargs)
                    reject_lazy_result(fn, result)
                    return result

            return call

        return decorate

    async def acquire_detached(
        self,
        lock: AsyncLock | AsyncSemaphore | AsyncPool[Any] | str,
        *,
        ttl: Seconds | None = None,
        nonce: str = "",
        **options: Unpack[DetachedOptions],
    ) -> Detached:
        """Acquire a grant that outlives this process and is not renewed automatically.

        The grant expires `ttl` seconds (default: 30) after it was granted or last renewed. If the
        caller stops waiting just as the grant is made, the lock stays held until that expiry.

        `nonce` is an idempotency key: calls with the same nonce are one request, even across
        processes.
        """
        opts = merge_options([lock]).updated(options, DetachedOptions)
        return await detached.acquire(self._core, _strategy, merge_claims([lock]), opts, ttl, nonce)

    async def renew_detached(self, ref: str) -> Detached:
        """Restart the TTL of a detached grant. `ref` is its `Detached.ref`.

        Fails with `SESSION_EXPIRED` if the grant has ended, and with `SESSION_NOT_FOUND` or
        `NOT_HOLDER` if `ref` is wrong, the grant ended long ago, or it is outside the client's
        configured namespace (HF-5.3).
        """
        return await detached.renew(self._core, _strategy, ref)

    async def release_detached(self, ref: str) -> int:
        """Release a detached grant and return the remaining depth. Raises as `renew_detached`."""
        return await detached.release(self._core, _strategy, ref)

    def under(
        self, ref: str, *, cancel_on_loss: bool = False
    ) -> AbstractAsyncContextManager[AsyncBorrowedGrant]:
        """Return a context manager that runs its block under a grant of another process.

        `ref` is the grant's reference, as in `Detached.ref` or from `holdfast acquire`. The grant is
        renewed at the start of the block, while it runs and at its end, and is never released. The
        block raises `LostError` at its start if the grant has ended, and at its end if the grant was
        lost meanwhile. A revocation is noticed at the next renewal, within 10 seconds.

        Inside the block, `rlock` enters the grant, and a plain lock that would wait for it fails with
        `SELF_DEADLOCK`. `cancel_on_loss` is as in `lock`.
        """
        return AsyncUnder(self._core, ref, cancel_on_loss)

    async def run[T](self, fn: Callable[[], Awaitable[T]]) -> T:
        """Call a function, and again after a backoff if it or a task inside it is a deadlock victim.

        The function must release its own locks, preferably with `with` blocks, because another task may
        be using a handle (HF-11.7). The error is raised instead if a lock would stay held during the
        retry: the function left a handle unreleased, the caller holds a lock or is inside another
        `run`, or the cycle includes a name that overlaps an enclosing block's lock.
        """
        return await run(self._core, _strategy, fn)

    def election(self, name: str, **options: Unpack[CampaignOptions]) -> AsyncElection:
        """Return the leader election on the lock `name`. `options` apply to every campaign."""
        return AsyncElection(self._core, name, Options().updated(options, CampaignOptions))

    @property
    def admin(self) -> AsyncAdmin:
        """The administrative API: revocation, freezes and cluster status."""
        return AsyncAdmin(self._core)

    async def session_id(self) -> int:
        """Return the ID of the client's session, opening one if necessary."""
        return await self._core.session_id(_strategy)

    async def get_lock(self, name: str, *, stale: bool = False) -> LockInfo:
        """Return the holders, waiters and lock-delay tombstones of a lock.

        Reads are linearizable by default. With `stale=True` the node responds from its local state,
        which may lag but is available without a quorum.
        """
        return await reads.get_lock(self._core, _strategy, name, stale=stale)

    def list_locks(
        self, prefix: str = "", *, page_size: int = 0, stale: bool = False
    ) -> AsyncIterator[LockInfo]:
        """Iterate over the locks at and below `prefix` in name order, fetching pages lazily.

        A `page_size` of 0 selects the largest, 1,000. See `get_lock` for `stale`.
        """
        pages = reads.list_locks(self._core, _strategy, prefix, page_size=page_size, stale=stale)
        return _iterate(pages)

    def list_sessions(
        self, *, page_size: int = 0, stale: bool = False
    ) -> AsyncIterator[SessionInfo]:
        """Iterate over the namespace's sessions in ID order. The options are as in `list_locks`."""
        return _iterate(
            reads.list_sessions(self._core, _strategy, page_size=page_size, stale=stale)
        )

    async def watch(
        self, prefix: str = "", *, cursor: str = "", cancel: Cancel | None = None
    ) -> AsyncGenerator[LockEvent]:
        """Yield events for the locks at and below `prefix` until closed or cancelled.

        The first event is `PROGRESS`, and every later change is delivered. Pass a
        `LockEvent.cursor` to resume after that event. The watch reconnects automatically. It fails
        with `COMPACTED` if the server has discarded undelivered events; start a new watch in that
        case.
        """
        watcher = reads.Watcher(self._core, prefix, cursor)
        try:
            while True:
                yield await watcher.next(_strategy, cancel)
        except reads.EndOfStream:
            return
        finally:
            watcher.close()

    async def explain_lock(self, name: str, *, stale: bool = False) -> Explanation:
        """Return the chain of blockers of the last waiter in a lock's queue."""
        request = ExplainWaitRequest(name=name, namespace=self._core.config.namespace, stale=stale)
        return await reads.explain(self._core, _strategy, request)

    async def explain_request(
        self, session_id: int, request_id: int, *, stale: bool = False
    ) -> Explanation:
        """Return the chain of blockers of a waiting request."""
        request = ExplainWaitRequest(
            session_id=session_id,
            request_id=request_id,
            namespace=self._core.config.namespace,
            stale=stale,
        )
        return await reads.explain(self._core, _strategy, request)

    async def close(
        self, timeout: Seconds = DEFAULT_CLOSE_TIMEOUT, *, release: bool = False
    ) -> None:
        """Wait for the work that holds locks, and then close the client (HF-11.9).

        Watches end, and new and waiting acquires fail with `CLOSED`, unless they have a held block,
        parent or owner. The client keeps renewing for up to `timeout` seconds, until every handle is
        released or lost. It does not wait for the `with` blocks around this call. Handles that remain
        are lost, and their locks expire with the session.

        With `release=True`, all handles are lost and their locks are released at once, even if code
        is still running under them.

        Repeated calls wait for the first one. Raises `UnavailableError` if the session cannot be
        closed; it then expires.
        """
        await self._core.close(_strategy, timeout, release, outlasting_handles(self._core))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            await self.close()
        except Exception:
            if exc is None:
                raise
            self._core.config.logger.warning("failed to close the client", exc_info=True)


async def _iterate[T](pages: reads.Paginator[T]) -> AsyncIterator[T]:
    while True:
        try:
            yield await pages.next(_strategy)
        except reads.EndOfStream:
            return
