"""The client beneath `Client` and `AsyncClient`: its engine, its transport and its session.

What may wait is written once, as coroutines that wait with `Face.wait` and with nothing else.
"""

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

TTL_SURVIVES = 5.0  # below it a fail-over may end the session
CLOSE_GRACE = 5.0  # how long a close is tried at least

T = TypeVar("T")


class Core:
    """The client beneath `Client` and `AsyncClient`.

    Nothing in the engine refers to it, so that it goes when its user has dropped it and every handle.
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
        self.lock = native_rlock()  # a signal handler may interrupt whoever has it
        self._closed = False
        self._engine = None
        self._transport: Transport | None = None
        self._opening: Opening | None = None
        self.sessions: weakref.WeakSet[Session] = weakref.WeakSet()
        self._owners: weakref.WeakKeyDictionary[Identity, Owner] = weakref.WeakKeyDictionary()
        self._cluster_check = ClusterCheck(self._bases, self.config.tls, self.config.logger)

    def here(self) -> None:
        """Notice a fork that Python was not told of. Called at every use."""
        if self._pid != os.getpid():
            self.fork()

    def fork(self) -> None:
        """This is the child of a fork: it holds nothing, and may begin anew."""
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
        """The engine and the transport, begun with the first use."""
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
        """Run a call in the engine and wait for it: for the call timeout unless told otherwise."""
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
        """Make a call, repeated until it is answered, and wait for it."""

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

    # The session.

    async def session(self, face: Face, cancel: Latch | None = None) -> Session:
        """The live session. It is opened if there is none; callers that come while one is being
        opened wait for that one, and when the last of them has gone the attempt ends."""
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
                opened = opening.job.done.is_set()  # before it is cancelled, which sets it too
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

    def holds_up(self, face: Face, op: Op) -> bool:
        """Whether a request waits for what cannot be released while its caller waits."""
        assert op.owner is not None
        s = op.owner.s
        with s.lock:
            grants = [s.holds.get(b.grant_id) for b in op.blockers if b.session_id == s.id]
            return any(face.holds_up(use.thread_id) for h in grants if h for use in h.uses)

    # The end.

    async def close(self, face: Face) -> None:
        """Release everything, and end the engine; or wait for whoever has begun that."""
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
        elif not in_engine():  # not for ever: this may be a signal handler within the first call
            await face.wait(engine.over, timeout=self._patience())

    def _patience(self) -> float:
        return max(CLOSE_GRACE, self.config.call_timeout)

    def _end(self, engine: Engine, transport: Transport) -> Job[None]:
        """Begin to end everything, whatever becomes of the caller."""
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
        # A lock is never given up because an object was collected.
        if not any(session.holds for session in list(self.sessions)):
            self._end(engine, transport)


class Opening:
    """A session that is being opened, or is open."""

    def __init__(self, job: Job[Session]) -> None:
        self.job = job
        self.waiters = 0

    def over(self) -> bool:
        if not self.job.done.is_set():
            return False
        return self.job.error is not None or self.job.outcome().ended is not None


def _examine(c: Config) -> None:
    """Refuse options that cannot be right."""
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
    """Open a session. It is retried with one nonce, so that a lost answer leaves no second session
    behind."""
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
    transport.checks.close()  # first: the attempts that end from here on say nothing about their nodes
    try:
        if opening is not None and not opening.job.done.is_set():
            opening.job.cancel()
            await _settled(opening.job)  # it may have been faster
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
    """More than one lives if one was opened just as the last who waited for it went."""
    await asyncio.gather(*(session.close() for session in sessions))


async def _settled(job: Job[Any]) -> None:
    """Wait for another job, within the engine."""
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
_left_behind: list[tuple[object, ...]] = []


def _after_fork_in_child() -> None:
    for core in list(_cores):
        core.fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
