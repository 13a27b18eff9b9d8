"""The client for threads: the core, waited for with the thread."""

from __future__ import annotations

import functools
from collections.abc import Callable, Generator, Iterable, Iterator
from types import TracebackType
from typing import Literal, TypeVar, overload

from typing_extensions import ParamSpec, Self, Unpack

from . import _detached, _reads
from ._admin import Admin
from ._detached import Detached
from ._election import Election
from ._engine import Blocking, drive
from ._errors import HeldError, WaitLimitError
from ._gen.holdfast.v1.lock_pb import ExplainWaitRequest
from ._hold import Use
from ._lock import Lock
from ._options import Cancel, Options, Seconds
from ._public import (
    AcquireOptions,
    ClientOptions,
    claims_of,
    core_of,
    demand_done,
    demand_function,
    name_for,
    options_of,
)
from ._run import run
from ._types import Claim, Explanation, LockEvent, LockInfo, SessionInfo

P = ParamSpec("P")
R = TypeVar("R")
T = TypeVar("T")
_face = Blocking()


class Client:
    """Talks to one cluster in one namespace. A program needs one; any thread may use it.

    It connects with its first use, opens its session with the first acquire, and renews it from a
    thread of its own until `close`. After a fork the child has a client that holds nothing.
    """

    def __init__(self, *endpoints: str | Iterable[str], **options: Unpack[ClientOptions]) -> None:
        """The endpoints are base URLs of the nodes, such as `http://127.0.0.1:7480`, as separate
        arguments or a list. Names are resolved again after failures. Options: see `ClientOptions`."""
        self._core = core_of(endpoints, options)

    def lock(self, name: str, **defaults: Unpack[AcquireOptions]) -> Lock:
        """Name a lock, exclusive unless `shared` or `mode` say otherwise."""
        return Lock(self._core, (Claim(name),), Options.of(defaults))

    def lock_all(self, *locks: Lock | str, **defaults: Unpack[AcquireOptions]) -> Lock:
        """Several locks, granted all at once or not at all, so that no order can deadlock."""
        return Lock(self._core, claims_of(locks), options_of(locks, defaults))

    @overload
    def locked(
        self,
        name: str | Callable[..., str],
        *,
        on_busy: Literal["raise"] = "raise",
        **options: Unpack[AcquireOptions],
    ) -> Callable[[Callable[P, R]], Callable[P, R]]: ...
    @overload
    def locked(
        self,
        name: str | Callable[..., str],
        *,
        on_busy: Literal["skip"],
        **options: Unpack[AcquireOptions],
    ) -> Callable[[Callable[P, R]], Callable[P, R | None]]: ...
    def locked(
        self,
        name: str | Callable[..., str],
        *,
        on_busy: Literal["raise", "skip"] = "raise",
        **options: Unpack[AcquireOptions],
    ) -> Callable[[Callable[P, R]], Callable[P, R | None]]:
        """Decorate a function that runs while the lock is held.

        The name may be a template of the arguments, such as `"orders/{order_id}"`, or a function of
        them. With `on_busy="skip"` a call that cannot have the lock returns None instead of raising;
        then it does not wait unless a `wait` is given.
        """
        if on_busy not in ("raise", "skip"):
            raise ValueError(f"on_busy: {on_busy!r} is neither 'raise' nor 'skip'")
        if on_busy == "skip":
            options.setdefault("wait", 0.0)

        def decorate(fn: Callable[P, R]) -> Callable[P, R | None]:
            demand_function(fn, waits=False)

            @functools.wraps(fn)
            def call(*args: P.args, **kwargs: P.kwargs) -> R | None:
                lock = self.lock(name_for(name, fn, args, kwargs))
                use = Use()
                try:
                    try:
                        handle = lock._acquire(Options.of(options), use)
                    except (HeldError, WaitLimitError):
                        if on_busy == "skip":
                            return None
                        raise
                    with handle:
                        result = fn(*args, **kwargs)
                        demand_done(fn, result)
                        return result
                finally:
                    use.give_back()  # an interrupt may come before the first line of `__exit__`

            return call

        return decorate

    def acquire_detached(
        self,
        lock: Lock | str,
        *,
        ttl: Seconds | None = None,
        nonce: str = "",
        **options: Unpack[AcquireOptions],
    ) -> Detached:
        """Acquire for nobody that keeps it alive: the grant ends `ttl` seconds (30) after it was given
        or last renewed, and it outlives this process.

        With a nonce a retry is the same request, even from another process. A grant that comes at the
        moment when the caller gives up waiting ends with its ttl.
        """
        o = options_of([lock], options)
        return drive(_detached.acquire(self._core, _face, claims_of([lock]), o, ttl, nonce))

    def renew_detached(self, ref: str) -> Detached:
        """Let a detached grant live for its ttl from now on. `ref` is its `Detached.ref`.

        Raises `SessionExpiredError` if the grant has ended, and `SessionNotFoundError` or
        `NotHolderError` if `ref` is wrong, has long ended, or is outside the namespace that the
        client was given (HF-5.3).
        """
        return drive(_detached.renew(self._core, _face, ref))

    def release_detached(self, ref: str) -> int:
        """Release a detached grant and return the remaining depth. Raises as `renew_detached`."""
        return drive(_detached.release(self._core, _face, ref))

    def run(self, fn: Callable[[], T]) -> T:
        """Call a function, and then release the locks that it and its finished tasks still hold.

        If it fails because it, or a scope inside it, is a deadlock victim, it is called again after a
        backoff (HF-11.7). The error is raised instead if a retry cannot release everything involved:
        the caller holds a lock or is inside another `run`, or the cycle includes a name that overlaps
        an enclosing block's lock.
        """

        async def call() -> T:
            return fn()

        return drive(run(self._core, _face, call))

    def election(self, name: str, **options: Unpack[AcquireOptions]) -> Election:
        """Name an election."""
        return Election(self._core, name, Options.of(options))

    @property
    def admin(self) -> Admin:
        """The calls of operators."""
        return Admin(self._core)

    def session_id(self) -> int:
        """The id of the client's session, which is opened if there is none."""
        return drive(self._core.session(_face)).id

    def get_lock(self, name: str, *, stale: bool = False) -> LockInfo:
        """One lock: who holds it, who waits, what unclean ends left behind.

        With `stale` the node that is asked answers from its own state, which may lag; also without a
        quorum.
        """
        return drive(_reads.get_lock(self._core, _face, name, stale=stale))

    def list_locks(
        self, prefix: str = "", *, page_size: int = 0, stale: bool = False
    ) -> Iterator[LockInfo]:
        """The locks at and below a prefix by name; pages are fetched as they are read."""
        pages = _reads.list_locks(self._core, _face, prefix, page_size=page_size, stale=stale)
        return _each(pages)

    def list_sessions(self, *, page_size: int = 0, stale: bool = False) -> Iterator[SessionInfo]:
        """The sessions of the namespace by id."""
        return _each(_reads.list_sessions(self._core, _face, page_size=page_size, stale=stale))

    def watch(
        self, prefix: str = "", *, cursor: str = "", cancel: Cancel | None = None
    ) -> Generator[LockEvent, None, None]:
        """What happens to the locks at and below a prefix, until the iterator is closed or cancelled.

        It reconnects and resumes by itself. The first event is `PROGRESS`, after which nothing is
        missed. If events were missed after all, `CompactedError` ends it; watch anew then.
        """
        watcher = _reads.Watcher(self._core, prefix, cursor)
        try:
            while True:
                yield drive(watcher.next(_face, cancel))
        except _reads.End:
            return
        finally:
            watcher.close()

    def explain_lock(self, name: str, *, stale: bool = False) -> Explanation:
        """What the last waiter in the lock's queue waits for."""
        request = ExplainWaitRequest(name=name, namespace=self._core.config.namespace, stale=stale)
        return drive(_reads.explain(self._core, _face, request))

    def explain_request(
        self, session_id: int, request_id: int, *, stale: bool = False
    ) -> Explanation:
        """What one waiting request waits for."""
        request = ExplainWaitRequest(session_id=session_id, request_id=request_id, stale=stale)
        return drive(_reads.explain(self._core, _face, request))

    def close(self) -> None:
        """Release everything, and end the client's thread and connections. May be called again, and
        then waits for the first call.

        Handles that were still held are lost. In a signal handler that has interrupted the client itself
        it only begins that, since the client cannot go on before the handler returns.
        """
        drive(self._core.close(_face))

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        e: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            self.close()
        except Exception:
            if e is None:
                raise
            self._core.config.logger.warning("close", exc_info=True)


def _each(pages: _reads.Pages[T]) -> Iterator[T]:
    while True:
        try:
            yield drive(pages.next(_face))
        except _reads.End:
            return
