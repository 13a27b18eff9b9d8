"""Read-only calls: lock lookups, paginated listings, watches and wait explanations."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any, Generic, TypeVar

from ._convert import (
    event_in,
    explanation_in,
    lock_in,
    session_in,
)
from ._core import Core
from ._engine import Engine, Face, Latch
from ._errors import ClosedError, CompactedError, HoldfastError, retryable
from ._gen.holdfast.v1 import lock_pb, session_pb
from ._node import Clients
from ._options import Cancel
from ._retry import pause
from ._transport import READ, Transport
from ._types import (
    Explanation,
    LockEvent,
    LockInfo,
    SessionInfo,
)

T = TypeVar("T")
BUFFER = 1024  # unread events at which a watch applies backpressure


async def get_lock(core: Core, face: Face, name: str, *, stale: bool = False) -> LockInfo:
    request = lock_pb.GetLockRequest(name=name, namespace=core.config.namespace, stale=stale)

    def ask(n: Clients) -> Any:
        return n.lock.get_lock(request)

    answer = await core.call(face, f"get {name}", READ, ask)
    return lock_in(answer.lock)


async def explain(core: Core, face: Face, request: lock_pb.ExplainWaitRequest) -> Explanation:
    def ask(n: Clients) -> Any:
        return n.lock.explain_wait(request)

    return explanation_in(await core.call(face, "explain", READ, ask))


class End(Exception):
    """Ends an iteration. Coroutines cannot raise `StopIteration`."""


class Pages(Generic[T]):
    """Iterates over a listing, fetching pages lazily."""

    def __init__(self, fetch: Callable[[str], Any]) -> None:
        self._fetch = fetch
        self._token = ""
        self._items: deque[T] = deque()
        self._more = True

    async def next(self, face: Face) -> T:
        while not self._items:
            if not self._more:
                raise End
            items, self._token = await self._fetch(self._token)
            self._more = bool(self._token)
            self._items.extend(items)
        return self._items.popleft()


def list_locks(
    core: Core, face: Face, prefix: str, *, page_size: int, stale: bool
) -> Pages[LockInfo]:
    async def fetch(token: str) -> tuple[Sequence[LockInfo], str]:
        request = lock_pb.ListLocksRequest(
            prefix=prefix,
            namespace=core.config.namespace,
            page_size=page_size,
            page_token=token,
            stale=stale,
        )

        def ask(n: Clients) -> Any:
            return n.lock.list_locks(request)

        answer = await core.call(face, f"list {prefix}", READ, ask)
        return [lock_in(lock) for lock in answer.locks], answer.next_page_token

    return Pages(fetch)


def list_sessions(core: Core, face: Face, *, page_size: int, stale: bool) -> Pages[SessionInfo]:
    async def fetch(token: str) -> tuple[Sequence[SessionInfo], str]:
        request = session_pb.ListSessionsRequest(
            namespace=core.config.namespace, page_size=page_size, page_token=token, stale=stale
        )

        def ask(n: Clients) -> Any:
            return n.session.list_sessions(request)

        answer = await core.call(face, "list sessions", READ, ask)
        return [session_in(s) for s in answer.sessions], answer.next_page_token

    return Pages(fetch)


class Watcher:
    """Streams lock events into a bounded buffer on the engine thread, reconnecting as needed."""

    def __init__(self, core: Core, prefix: str, cursor: str) -> None:
        core.here()
        self._pid = os.getpid()
        self._engine: Engine
        self._engine, transport = core.start()
        self._request = lock_pb.WatchLocksRequest(
            prefix=prefix, namespace=core.config.namespace, cursor=cursor
        )
        self._queue: deque[LockEvent | HoldfastError] = deque()
        self._arrived = Latch()
        self._room: asyncio.Event | None = None
        self._job = self._engine.job(self._read(transport))

    async def next(self, face: Face, cancel: Cancel | None = None) -> LockEvent:
        """Return the next event. After `CompactedError` the watch can continue; other errors end
        it.
        """
        while True:
            if self._pid != os.getpid():
                raise ClosedError("the watch is that of the process which forked this one")
            if cancel is not None and cancel.cancelled:
                raise End
            arrived = self._arrived
            if self._queue:
                item = self._queue.popleft()
                if len(self._queue) == BUFFER // 2:
                    self._engine.soon(self._make_room)
                if isinstance(item, HoldfastError):
                    raise item
                return item
            if self._job.done.is_set():
                self._job.outcome()
                raise End
            await face.wait(arrived, self._job.done, cancel._latch if cancel else None)

    def close(self) -> None:
        self._job.cancel_in_turn()

    def _put(self, item: LockEvent | HoldfastError) -> None:
        # Append before replacing the latch, or a reader could miss the wakeup for this item.
        self._queue.append(item)
        arrived, self._arrived = self._arrived, Latch()
        arrived.set()

    def _make_room(self) -> None:
        if self._room is not None:
            self._room.set()

    async def _read(self, transport: Transport) -> None:
        failures = 0

        def begin(n: Clients) -> Any:
            return n.lock.watch_locks(self._request)

        while True:
            failure: HoldfastError | None = None
            try:
                async with contextlib.aclosing(transport.stream(begin)) as stream:
                    async for e in stream:
                        failures = 0
                        if e.cursor:
                            self._request.cursor = e.cursor
                        self._put(event_in(e))
                        while len(self._queue) >= BUFFER:
                            self._room = asyncio.Event()
                            await self._room.wait()
            except HoldfastError as e:
                failure = e
                if isinstance(e, CompactedError) and self._request.cursor:
                    self._request.cursor = ""
                    self._put(e)
                    continue
                if not retryable(e):
                    raise
            failures += 1
            await asyncio.sleep(pause(failures, failure))
