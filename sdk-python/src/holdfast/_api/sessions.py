"""Opening and closing the sessions of a client. This code runs on the engine."""

import asyncio
import secrets
import threading
import weakref
from collections.abc import Iterable
from typing import Any

from .._errors import HoldfastError, Reason, error
from .._gen.holdfast.v1 import session_pb
from .._protoconv import duration_to_proto
from .._runtime import clock
from .._runtime.engine import (
    Engine,
    Job,
    Latch,
    with_timeout,
)
from .._session.session import CLOSE_POLL_INTERVAL, Session
from .._session.state import HandleState
from .._transport.call import OPEN_SESSION
from .._transport.endpoint import Stubs
from .._transport.router import Router
from .exit import release_at_exit
from .metadata import client_metadata
from .options import Config
from .telemetry import Telemetry


class SessionAttempt:
    """An attempt to open a session. After it succeeds, the job's result is the session."""

    def __init__(self, job: Job[Session]) -> None:
        self.job = job
        self.waiters = 0

    def is_obsolete(self) -> bool:
        if not self.job.done.is_set():
            return False
        return self.job.error is not None or not self.job.outcome().is_live()


async def open_session(
    config: Config,
    engine: Engine,
    router: Router,
    sessions: weakref.WeakSet[Session],
    lock: threading.RLock,
    telemetry: Telemetry,
) -> Session:
    """Open a session. Retries reuse the nonce, so a lost response cannot leak a second session."""
    request = session_pb.OpenSessionRequest(
        namespace=config.namespace,
        ttl=duration_to_proto(config.ttl),
        metadata=client_metadata(config.metadata),
        nonce=secrets.token_hex(16),
    )
    home = router.current

    def rpc(stubs: Stubs) -> Any:
        nonlocal home
        home = router.transport_of(stubs)
        return stubs.session.open_session(request)

    await asyncio.sleep(home.throttle.remaining())  # An earlier attempt may have been refused.
    try:
        response, timing = await router.call_with_retry(OPEN_SESSION, rpc)
    except HoldfastError as e:
        if e.reason is not Reason.SESSION_EXPIRED:
            raise
        # A retry found that the session of a lost response has ended (HF-11.40).
        return await open_session(config, engine, router, sessions, lock, telemetry)
    session = Session(
        response,
        timing,
        engine=engine,
        transport=home,
        lock=lock,
        clock=clock.boottime_ns,
        log=config.logger,
        namespace=config.namespace,
        ttl=config.ttl,
        margin=config.safety_margin,
        on_loss=telemetry.lost,
    )
    session.cache.on_recall = telemetry.recalled
    sessions.add(session)
    home.on_epoch = session.check_epoch
    release_at_exit(session)
    session.start()
    return session


class Shutdown:
    """A close in progress. It waits for the handles, and then closes the sessions (HF-11.9)."""

    def __init__(
        self,
        closing: Latch,
        sessions: weakref.WeakSet[Session],
        release: bool,
        enclosing: Iterable[HandleState],
    ) -> None:
        self._closing, self._sessions = closing, sessions
        self.release = release
        self.enclosing = set(enclosing)  # handles that are not waited for
        self.awaits_abandoned = False  # whether handles that were garbage collected are waited for
        self.drained = False  # the wait has ended, and the client accepts no more calls

    async def run(
        self, router: Router, attempt: SessionAttempt | None, timeout: float, call_timeout: float
    ) -> None:
        self._closing.set()  # Before the waits are aborted, so that no new one can follow.
        await self._drain(timeout)
        self.drained = True
        for session in list(self._sessions):
            session.abort_waits(keep_nested=False)
        await asyncio.gather(*(s.settle() for s in list(self._sessions)))
        # Stop probing first, so that calls cancelled by the shutdown trigger no probes.
        router.stop()
        try:
            if attempt is not None and not attempt.job.done.is_set():
                attempt.job.cancel()
                await _wait_for_job(attempt.job)  # The session may have opened anyway.
            await with_timeout(self._close_sessions(), call_timeout)
            for session in list(self._sessions):
                if session.close_job is not None:
                    await _wait_for_job(session.close_job)
        except TimeoutError:
            raise error(
                Reason.UNAVAILABLE,
                "close: timed out; the locks will be released when the session expires",
                cause=router.last_error,
            ) from None
        finally:
            router.close()

    async def _drain(self, timeout: float) -> None:
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout
        for session in list(self._sessions):
            if not self.release:
                session.abort_waits(keep_nested=True)
        while not self.release and loop.time() < deadline and self.is_busy():
            await asyncio.sleep(CLOSE_POLL_INTERVAL)

    def is_busy(self) -> bool:
        for session in list(self._sessions):
            with session.lock:
                for state in session.handles():
                    if state not in self.enclosing and (
                        self.awaits_abandoned or not state.abandoned
                    ):
                        return True
        return False

    async def _close_sessions(self) -> None:
        """Close every session. An extra one exists if it opened just as its last waiter gave up."""
        await asyncio.gather(*(s.close(release=self.release) for s in list(self._sessions)))


async def _wait_for_job(job: Job[Any]) -> None:
    """Wait for another job from the engine thread."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[None] = loop.create_future()

    def wake() -> None:
        if not future.done():
            future.set_result(None)

    job.done.add(lambda: _ignore(loop.call_soon_threadsafe(wake)))
    await future


def _ignore(_: object) -> None:
    pass
