"""Read-only calls: lock lookups, paginated listings, watches and wait explanations."""

import asyncio
import contextlib
import os
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from .._errors import HoldfastError, Reason, closed_error, error, retryable
from .._gen.holdfast.v1 import lock_pb, session_pb
from .._protoconv import (
    event_from_proto,
    explanation_from_proto,
    lock_from_proto,
    session_from_proto,
)
from .._runtime.engine import Engine, Latch, WaitStrategy
from .._transport.call import READ
from .._transport.endpoint import Stubs
from .._transport.retry import retry_delay
from .._transport.router import Router
from .._types import Explanation, LockEvent, LockInfo, SessionInfo
from .core import Core
from .options import Cancel

MAX_PAGE_SIZE = 1000  # also the default: each page costs a round trip to a majority of the nodes
MAX_BUFFERED_EVENTS = 1024  # unread events at which a watch applies backpressure


async def get_lock(
    core: Core,
    strategy: WaitStrategy,
    name: str,
    *,
    stale: bool = False,
    cancel: Latch | None = None,
) -> LockInfo:
    request = lock_pb.GetLockRequest(name=name, namespace=core.config.namespace, stale=stale)

    def rpc(stubs: Stubs) -> Any:
        return stubs.lock.get_lock(request)

    response = await core.call(strategy, f"get {name}", READ, rpc, cancel=cancel)
    return lock_from_proto(response.lock)


async def explain(
    core: Core, strategy: WaitStrategy, request: lock_pb.ExplainWaitRequest
) -> Explanation:
    def rpc(stubs: Stubs) -> Any:
        return stubs.lock.explain_wait(request)

    return explanation_from_proto(await core.call(strategy, "explain", READ, rpc))


class EndOfStream(Exception):
    """Ends an iteration. Coroutines cannot raise `StopIteration`."""


class Paginator[T]:
    """Iterates over a listing, fetching pages lazily."""

    def __init__(self, fetch: Callable[[str], Any]) -> None:
        self._fetch = fetch
        self._token = ""
        self._items: deque[T] = deque()
        self._has_more = True

    async def next(self, strategy: WaitStrategy) -> T:
        while not self._items:
            if not self._has_more:
                raise EndOfStream
            items, self._token = await self._fetch(self._token)
            self._has_more = bool(self._token)
            self._items.extend(items)
        return self._items.popleft()


def list_locks(
    core: Core,
    strategy: WaitStrategy,
    prefix: str,
    *,
    page_size: int,
    stale: bool,
    cancel: Latch | None = None,
) -> Paginator[LockInfo]:
    async def fetch(token: str) -> tuple[Sequence[LockInfo], str]:
        request = lock_pb.ListLocksRequest(
            prefix=prefix,
            namespace=core.config.namespace,
            page_size=page_size or MAX_PAGE_SIZE,
            page_token=token,
            stale=stale,
        )

        def rpc(stubs: Stubs) -> Any:
            return stubs.lock.list_locks(request)

        response = await core.call(strategy, f"list {prefix}", READ, rpc, cancel=cancel)
        return [lock_from_proto(lock) for lock in response.locks], response.next_page_token

    return Paginator(fetch)


def list_sessions(
    core: Core, strategy: WaitStrategy, *, page_size: int, stale: bool
) -> Paginator[SessionInfo]:
    async def fetch(token: str) -> tuple[Sequence[SessionInfo], str]:
        request = session_pb.ListSessionsRequest(
            namespace=core.config.namespace,
            page_size=page_size or MAX_PAGE_SIZE,
            page_token=token,
            stale=stale,
        )

        def rpc(stubs: Stubs) -> Any:
            return stubs.session.list_sessions(request)

        response = await core.call(strategy, "list sessions", READ, rpc)
        return [
            session_from_proto(session) for session in response.sessions
        ], response.next_page_token

    return Paginator(fetch)


class Watcher:
    """Streams lock events into a bounded buffer on the engine thread, reconnecting as needed."""

    def __init__(self, core: Core, prefix: str, cursor: str) -> None:
        core.check_fork()
        self._pid = os.getpid()
        self._closing = core.closing
        self._engine: Engine
        with core.lock:
            self._engine, router = core.start()
            self._users, self._user = core.users, object()
            self._users.add(self._user)
        self._request = lock_pb.WatchLocksRequest(
            prefix=prefix, namespace=core.config.namespace, cursor=cursor
        )
        self._queue: deque[LockEvent | HoldfastError] = deque()
        self._arrived = Latch()
        self._drained: asyncio.Event | None = None
        self._job = self._engine.job(self._read(router))

    async def next(self, strategy: WaitStrategy, cancel: Cancel | None = None) -> LockEvent:
        """Return the next event. After COMPACTED the watch can continue; other errors end it."""
        while cancel is None or not cancel.cancelled:
            wakeups = self.wakeups()
            if (event := self.poll()) is not None:
                return event
            await strategy.wait(*wakeups, cancel._latch if cancel else None)
        raise EndOfStream

    def wakeups(self) -> tuple[Latch, ...]:
        """Return the latches to wait for if the next call of `poll` returns None."""
        return self._arrived, self._job.done, self._closing

    def poll(self) -> LockEvent | None:
        """Like `next`, but return None instead of waiting."""
        if self._pid != os.getpid():
            raise error(Reason.CLOSED, "a watch cannot be used in a forked child")
        if self._closing.is_set():
            raise closed_error()
        if self._queue:
            item = self._queue.popleft()
            if len(self._queue) == MAX_BUFFERED_EVENTS // 2:
                self._engine.call_soon(self._resume_reading)
            if isinstance(item, HoldfastError):
                raise item
            return item
        if self._job.done.is_set():
            self._job.outcome()
            raise EndOfStream
        return None

    def close(self) -> None:
        self._users.discard(self._user)
        self._job.cancel_paced()

    def _put(self, item: LockEvent | HoldfastError) -> None:
        # Append before replacing the latch, or a reader could miss the wakeup for this item.
        self._queue.append(item)
        arrived, self._arrived = self._arrived, Latch()
        arrived.set()

    def _resume_reading(self) -> None:
        if self._drained is not None:
            self._drained.set()

    async def _read(self, router: Router) -> None:
        failures, moved = 0, False
        source = None  # the transport of the last event

        def rpc(stubs: Stubs) -> Any:
            return stubs.lock.watch_locks(self._request)

        while True:
            failure: HoldfastError | None = None
            transport = router.current
            try:
                async with contextlib.aclosing(transport.stream(rpc)) as stream:
                    async for e in stream:
                        failures = 0
                        if e.cursor:
                            self._request.cursor = e.cursor
                        event = event_from_proto(e)
                        self._put(replace(event, kind="MOVED") if moved else event)
                        source, moved = transport, False
                        while len(self._queue) >= MAX_BUFFERED_EVENTS:
                            self._drained = asyncio.Event()
                            await self._drained.wait()
            except HoldfastError as e:
                failure = e
                router.failed(transport, e)
                if e.reason is Reason.COMPACTED and self._request.cursor:
                    self._request.cursor = ""
                    moved = source not in (None, transport)
                    if not moved:
                        self._put(e)
                    continue
                if not retryable(e):
                    raise
            failures += 1
            await asyncio.sleep(retry_delay(failures, failure))
