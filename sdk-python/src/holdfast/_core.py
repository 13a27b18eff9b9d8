"""The client lifecycle: starting the engine, opening sessions, forking and closing."""

from __future__ import annotations

import asyncio
import os
import secrets
import sys
import warnings
import weakref
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from ._batch import Op
from ._cluster_check import ClusterCheck
from ._convert import duration_out
from ._engine import Engine, Face, Job, Latch, in_engine, within
from ._errors import ClosedError, InvalidArgumentError, Reason, error
from ._exit import release_at_exit
from ._gen.holdfast.v1 import session_pb
from ._hold import Owner
from ._node import Clients
from ._options import Config
from ._scope import Identity
from ._session import Session
from ._telemetry import Telemetry
from ._threads import native_rlock
from ._transport import Kind, Transport, parse_endpoint

TTL_SURVIVES = 5.0  # seconds; a session with a shorter TTL may expire during a failover
CLOSE_GRACE = 5.0  # seconds

T = TypeVar("T")


class Core:
    """The shared implementation of `Client` and `AsyncClient`.

    The engine must not reference this object, so that it can be garbage collected once the
    application drops the client and all handles. Lock order: `Core.lock`, then `Session.lock`.
    """

    def __init__(self, config: Config) -> None:
        self._engine: Engine | None = None
        self._bases = list(dict.fromkeys(parse_endpoint(e) for e in config.endpoints))
        _examine(config)
        self.config = config
        self.telemetry = Telemetry(config.tracer_provider, config.meter_provider)
        self._pid = os.getpid()
        self._clean()
        _cores.add(self)

    def _clean(self) -> None:
        self.lock = native_rlock()  # Re-entrant, because signal handlers may call the client.
        self._closed = False
        self._engine = None
        self._transport: Transport | None = None
        self._opening: Opening | None = None
        self.sessions: weakref.WeakSet[Session] = weakref.WeakSet()
        self._owners: weakref.WeakKeyDictionary[Identity, Owner] = weakref.WeakKeyDictionary()
        self._cluster_check = ClusterCheck(self._bases, self.config.tls, self.config.logger)

    def here(self) -> None:
        """Detect a fork that bypassed Python's fork hooks. Every entry point calls this."""
        if self._pid != os.getpid():
            self.fork()

    def fork(self) -> None:
        """Mark the parent's locks as lost in a forked child, and reset the client."""
        closed, sessions = self._closed, list(self.sessions)
        self._pid = os.getpid()
        if self._engine is not None:
            self._engine.leave()
            _left_behind.append((self._engine, self._transport, self._opening, self._cluster_check))
        for session in sessions:
            _left_behind.append((session,))
            session.fork()
        self._clean()
        self._closed = closed

    def start(self) -> tuple[Engine, Transport]:
        """Return the engine and the transport, creating them on first use."""
        with self.lock:
            if self._closed:
                raise ClosedError("the client is closed")
            if self._engine is None or self._transport is None:
                c = self.config
                transport = Transport(
                    self._bases,
                    clock=c.clock,
                    log=c.logger,
                    follow=c.follow_leader,
                    tls=c.tls,
                    silence=c.stream_silence,
                )
                self._engine, self._transport = Engine("holdfast"), transport
            return self._engine, self._transport

    # Calls.

    async def ask(
        self,
        face: Face,
        what: str,
        coroutine: Callable[[Transport], Coroutine[Any, Any, T]],
        timeout: float | None = None,
        cancel: Latch | None = None,
    ) -> T:
        """Run a coroutine on the engine and wait for `timeout` seconds (default: `call_timeout`)."""
        self.here()
        engine, transport = self.start()
        job = engine.job(coroutine(transport))
        try:
            if timeout is None:
                timeout = self.config.call_timeout
            told = await face.wait(job.done, cancel, timeout=timeout)
            if job.done.is_set():
                return job.outcome()
        except BaseException:
            job.cancel()
            raise
        job.cancel()
        if told:
            raise error(Reason.CANCELLED, f"{what}: the wait was cancelled", cause=transport.last)
        raise error(Reason.UNAVAILABLE, f"{what}: no answer in time", cause=transport.last)

    async def call(
        self,
        face: Face,
        what: str,
        kind: Kind,
        ask: Callable[[Clients], Any],
        timeout: float | None = None,
        cancel: Latch | None = None,
    ) -> Any:
        """Make an RPC with retries and return its response."""

        async def asking(transport: Transport) -> Any:
            answer, _ = await transport.retrying(kind, ask)
            return answer

        return await self.ask(face, what, asking, timeout, cancel)

    async def check_cluster(self, face: Face, cancel: Latch | None) -> None:
        """Raise ForkedError if the endpoints belong to different clusters (HF-11.13)."""
        if not self._cluster_check.passed:
            await self.ask(
                face, "check endpoints", lambda _: self._cluster_check.verify(), cancel=cancel
            )

    # Session.

    async def session(self, face: Face, cancel: Latch | None = None) -> Session:
        """Return the live session, opening one if necessary.

        Concurrent callers share one attempt, which is cancelled when the last of them stops
        waiting.
        """
        self.here()
        await self.check_cluster(face, cancel)
        engine, transport = self.start()
        with self.lock:
            if self._closed:
                raise ClosedError("the client is closed")
            opening = self._opening
            if opening is None or opening.over():
                beginning = _open(self.config, engine, transport, self.sessions, self.telemetry)
                opening = self._opening = Opening(engine.job(beginning))
            opening.waiters += 1
        try:
            done = await face.wait(opening.job.done, cancel, timeout=self.config.call_timeout)
        finally:
            with self.lock:
                opening.waiters -= 1
                opened = opening.job.done.is_set()  # Read first: cancel() also sets `done`.
                if opening.waiters == 0 and not opened:
                    opening.job.cancel()
                    if self._opening is opening:
                        self._opening = None
        if opened:
            return opening.job.outcome()
        if done:
            raise error(Reason.CANCELLED, "open session", cause=transport.last)
        raise error(Reason.UNAVAILABLE, "no session could be opened", cause=transport.last)

    def owner(self, key: Identity, session: Session | None) -> Owner | None:
        """Return an owner's state in the live session. It is created only if a session is given."""
        with self.lock:
            own = self._owners.get(key)
            if own is not None and own.s.ended is None and not own.over():
                return own
            if session is None:
                return None
            own = self._owners[key] = session.new_owner()
            return own

    def would_block_holder(self, face: Face, op: Op) -> bool:
        """Report whether waiting for `op` would block the event loop of a task that blocks `op`."""
        assert op.owner is not None
        s = op.owner.s
        with s.lock:
            grants = [s.holds.get(b.grant_id) for b in op.blockers if b.session_id == s.id]
            return any(face.holds_up(use.thread_id) for h in grants if h for use in h.uses)

    # Shutdown.

    async def close(self, face: Face) -> None:
        """Release all locks and stop the engine, or wait for a close that is in progress."""
        self.here()
        with self.lock:
            again, self._closed = self._closed, True
            engine, transport = self._engine, self._transport
        if engine is None or transport is None:
            return
        job = None if again else self._end(engine, transport)
        if any(session.interrupted() for session in list(self.sessions)):
            return
        if job is not None:
            await face.wait(engine.over)
            engine.join()
            job.outcome()
        # The wait is bounded because this may be a signal handler inside the first close().
        elif not in_engine():
            await face.wait(engine.over, timeout=self._patience())

    def _patience(self) -> float:
        return max(CLOSE_GRACE, self.config.call_timeout)

    def _end(self, engine: Engine, transport: Transport) -> Job[None]:
        """Start the shutdown, which continues even if the caller is cancelled."""
        job = engine.job(_shut_down(transport, self._opening, self.sessions, self._patience()))
        job.done.add(engine.stop)
        return job

    def __del__(self) -> None:
        engine, transport = self._engine, getattr(self, "_transport", None)
        if engine is None or transport is None or sys.is_finalizing():
            return
        if self._closed or self._pid != os.getpid():
            return
        what = f"unclosed client of {self._bases[0]}"
        warnings.warn(what, ResourceWarning, source=self, stacklevel=2)
        # Garbage collection must never release a lock.
        if not any(session.holds for session in list(self.sessions)):
            self._end(engine, transport)


class Opening:
    """An attempt to open a session. After it succeeds, the job's result is the session."""

    def __init__(self, job: Job[Session]) -> None:
        self.job = job
        self.waiters = 0

    def over(self) -> bool:
        if not self.job.done.is_set():
            return False
        return self.job.error is not None or self.job.outcome().ended is not None


def _examine(c: Config) -> None:
    """Raise `InvalidArgumentError` for invalid client options."""
    if not c.endpoints:
        raise InvalidArgumentError(
            "endpoints: none given", field="endpoints", hint='Client("http://127.0.0.1:7480")'
        )
    for endpoint in c.endpoints:
        if c.tls is not None and not parse_endpoint(endpoint).startswith("https://"):
            raise InvalidArgumentError(
                f"endpoints: {endpoint!r} would connect in plaintext although tls is set",
                field="endpoints",
                hint="start every endpoint with https://",
            )
    if c.safety_margin < 0 or (c.safety_margin > 0 and c.safety_margin >= c.ttl / 2):
        raise InvalidArgumentError(
            f"safety_margin: {c.safety_margin} with a ttl of {c.ttl}",
            field="safety_margin",
            limit="at least 0 and below half of the ttl",
        )
    if c.ttl < TTL_SURVIVES:
        c.logger.warning(
            "a session with a ttl of %s s does not survive a fail-over of the server; "
            "at least %s s are advised",
            c.ttl,
            TTL_SURVIVES,
        )


async def _open(
    c: Config,
    engine: Engine,
    transport: Transport,
    sessions: weakref.WeakSet[Session],
    telemetry: Telemetry,
) -> Session:
    """Open a session. Retries reuse the nonce, so a lost response cannot leak a second session."""
    request = session_pb.OpenSessionRequest(
        namespace=c.namespace,
        ttl=duration_out(c.ttl),
        metadata=c.metadata,
        nonce=secrets.token_hex(16),
    )

    def begin(n: Clients) -> Any:
        return n.session.open_session(request)

    answer, at = await transport.retrying(Kind(control=True), begin)
    session = Session(
        answer,
        at,
        engine=engine,
        transport=transport,
        clock=c.clock,
        log=c.logger,
        namespace=c.namespace,
        ttl=c.ttl,
        margin=c.safety_margin,
        on_loss=telemetry.lost,
    )
    sessions.add(session)
    release_at_exit(session)
    session.begin()
    return session


async def _shut_down(
    transport: Transport,
    opening: Opening | None,
    sessions: weakref.WeakSet[Session],
    patience: float,
) -> None:
    # Stop probing first, so that calls cancelled by the shutdown trigger no probes.
    transport.checks.close()
    try:
        if opening is not None and not opening.job.done.is_set():
            opening.job.cancel()
            await _settled(opening.job)  # The session may have opened anyway.
        await within(_close_all(list(sessions)), patience)
        for session in list(sessions):
            if session.telling is not None:
                await _settled(session.telling)
    except asyncio.TimeoutError:
        raise error(
            Reason.UNAVAILABLE,
            "close: no answer in time; what is held is released when the session expires",
            cause=transport.last,
        ) from None
    finally:
        transport.close()


async def _close_all(sessions: list[Session]) -> None:
    """Close every session. An extra one exists if it opened just as its last waiter gave up."""
    await asyncio.gather(*(session.close() for session in sessions))


async def _settled(job: Job[Any]) -> None:
    """Wait for another job from the engine thread."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[None] = loop.create_future()

    def settle() -> None:
        if not future.done():
            future.set_result(None)

    job.done.add(lambda: _ignore(loop.call_soon_threadsafe(settle)))
    await future


def _ignore(_: object) -> None:
    pass


_cores: weakref.WeakSet[Core] = weakref.WeakSet()
# The parent's objects stay referenced in a forked child, so that their destructors never run.
_left_behind: list[tuple[object, ...]] = []


def _after_fork_in_child() -> None:
    for core in list(_cores):
        core.fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
