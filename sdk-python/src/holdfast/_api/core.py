"""The client lifecycle: starting the engine, opening sessions, forking and closing."""

import asyncio
import contextlib
import math
import os
import sys
import warnings
import weakref
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable
from typing import Any, NoReturn

from .._errors import InvalidArgumentError, Reason, closed_error, error
from .._runtime import clock
from .._runtime.engine import (
    Engine,
    Job,
    Latch,
    WaitStrategy,
    disable_inherited_engines,
    in_engine,
)
from .._runtime.threads import host_forks_unsafely, host_has_forked, native_rlock
from .._session.cache import GrantCache
from .._session.session import Session
from .._session.slow_waits import forget_sessions
from .._session.state import HandleState, Op, OwnerState
from .._transport.call import CallPolicy
from .._transport.cluster_check import ClusterCheck
from .._transport.command import Command
from .._transport.credentials import Credentials, load_tls, load_token, tls_option
from .._transport.endpoint import Stubs, parse_endpoint
from .._transport.router import Router
from .._transport.transport import Transport
from .._transport.trust import RedirectPolicy
from .options import Config, Seconds, to_seconds, validate_config
from .scope import Identity, Owner
from .sessions import SessionAttempt, Shutdown, open_session
from .telemetry import Telemetry

MIN_CLOSE_CALL_TIMEOUT = 5.0  # seconds
MASTER_CHECK_INTERVAL = 1.0  # seconds
REFUSAL_CHECK_INTERVAL = 0.05  # seconds between checks for a refusal, once a wait limit has expired

_UNTRACKED = contextlib.nullcontext()
_HandlesByRunner = weakref.WeakKeyDictionary[object, dict[HandleState, Owner]]


class Core:
    """The shared implementation of `Client` and `AsyncClient`.

    The engine must not reference this object, so that it can be garbage collected once the
    application drops the client and all handles. Lock order: `Core.lock`, then `Session.lock`.
    """

    def __init__(self, config: Config) -> None:
        self._engine: Engine | None = None
        self._bases = list(dict.fromkeys(parse_endpoint(e) for e in config.endpoints))
        validate_config(config)
        self.config = config
        tls = tls_option(config.tls, self._bases)
        self.credentials = Credentials(
            load_token(config.auth_token, config.auth_token_file),
            load_tls(tls),
            config.insecure_auth,
        )
        for base in self._bases:
            self.credentials.check_endpoint(base)
        self._redirect_policy = RedirectPolicy(
            self._bases, config.trusted_hosts, self.credentials, tls
        )
        self.asynchronous = False  # whether callers leave their event loop running while they wait
        self.telemetry = Telemetry(
            config.tracer_provider, config.meter_provider, lock_names=config.trace_lock_names
        )
        self.check_fork()
        self._reset()
        _cores.add(self)

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "a Holdfast client, lock or election cannot be pickled: it belongs to the process that "
            "created it; pass the endpoints and the lock name instead"
        )

    def _reset(self) -> None:
        self.pid = os.getpid()
        self.lock = native_rlock()  # Re-entrant, because signal handlers may call the client.
        self.session_lock = native_rlock()  # `Session.lock`
        self.closing = Latch()  # set when a close starts
        self._shutdown: Shutdown | None = None
        self._engine = None
        self._router: Router | None = None
        self._session_attempt: SessionAttempt | None = None
        self.sessions: weakref.WeakSet[Session] = weakref.WeakSet()
        self.cache: GrantCache | None = None  # the session's, while hits need no telemetry
        self._owners: weakref.WeakKeyDictionary[Identity, OwnerState] = weakref.WeakKeyDictionary()
        # Handles that are outside a block, by the thread or task that acquired them.
        self.plain_handles: _HandlesByRunner = weakref.WeakKeyDictionary()
        self.reentrant_handles: _HandlesByRunner = weakref.WeakKeyDictionary()
        self._cluster_check = ClusterCheck(self._bases, self.credentials, self.config.logger)
        self.users: set[object] = set()  # open watches and, in a uWSGI master, calls in progress

    def check_fork(self) -> None:
        """Detect a fork that bypassed Python's fork hooks. Every entry point calls this."""
        if _pid != os.getpid():
            _after_fork_in_child()

    def after_fork(self) -> None:
        """Mark the parent's locks as lost in a forked child, and reset the client."""
        closing, sessions = self.closing.is_set(), list(self.sessions)
        if self._engine is not None:
            _inherited.append(
                (self._engine, self._router, self._session_attempt, self._cluster_check)
            )
        for session in sessions:
            _inherited.append((session,))
            session.after_fork()
        if self.credentials.callback is not None:
            self.credentials.callback.after_fork()
        self._reset()
        if closing:
            self.closing.set()

    def start(self) -> tuple[Engine, Router]:
        """Return the engine and the router, creating them on first use."""
        if self.asynchronous and self.credentials.callback is not None and not in_engine():
            with contextlib.suppress(RuntimeError):  # no running loop
                self.credentials.callback.loop = asyncio.get_running_loop()
        with self.lock:
            if self.closing.is_set() and (self._shutdown is None or self._shutdown.drained):
                raise closed_error()
            if self._engine is None or self._router is None:
                config = self.config
                seed = Transport(
                    self._bases,
                    clock=clock.boottime_ns,
                    log=config.logger,
                    follow=config.follow_leader,
                    credentials=self.credentials,
                    lookup_interval=config.ttl / 4,  # HF-11.39 allows a third.
                )
                router = Router(seed, config.namespace, self._redirect_policy)
                self._engine, self._router = Engine("holdfast"), router
                if host_forks_unsafely():
                    self._engine.job(_supervise_master(weakref.ref(self)))
            return self._engine, self._router

    def in_use(self, strategy: WaitStrategy) -> contextlib.AbstractAsyncContextManager[None]:
        """Enclose a call, so that it leaves no idle engine running in a uWSGI master."""
        return self._track_call(strategy) if host_forks_unsafely() else _UNTRACKED

    @contextlib.asynccontextmanager
    async def _track_call(self, strategy: WaitStrategy) -> AsyncIterator[None]:
        call = object()
        try:
            with self.lock:
                self.users.add(call)
            yield
        finally:
            self.users.discard(call)
            engine = self.stop_if_idle()
            if engine is not None and not in_engine():
                await strategy.wait(engine.stopped)
                engine.join()

    def stop_if_idle(self) -> Engine | None:
        """If nothing is held or awaited, start to close the session and return the stopping engine.

        The next call starts a new one. If the session cannot be closed, it expires.
        """
        with self.lock:
            engine, router = self._engine, self._router
            if engine is None or router is None or self.users or self.closing.is_set():
                return None
            shutdown = Shutdown(Latch(), self.sessions, False, ())
            if shutdown.is_busy():
                return None
            attempt, self._session_attempt = self._session_attempt, None
            self._engine, self._router, self.sessions = None, None, weakref.WeakSet()
            if not self._cluster_check.passed:  # It belongs to the engine's event loop.
                self._cluster_check = ClusterCheck(
                    self._bases, self.credentials, self.config.logger
                )
            job = engine.job(shutdown.run(router, attempt, 0, MIN_CLOSE_CALL_TIMEOUT))
            job.done.add(engine.stop)
            return engine

    # Calls.

    async def run_job[T](
        self,
        strategy: WaitStrategy,
        description: str,
        coroutine: Callable[[Router], Coroutine[Any, Any, T]],
        timeout: float | None = None,
        cancel: Latch | None = None,
        *,
        command: Command | None = None,
        acquiring: bool = False,
    ) -> T:
        """Run a coroutine on the engine and wait for `timeout` seconds (default: `call_timeout`).

        `command` is its RPC, if that changes state. If it is `acquiring`, a close aborts it.
        """
        self.check_fork()
        if acquiring and self.closing.is_set():
            raise closed_error()
        async with self.in_use(strategy):
            engine, router = self.start()
            job = engine.job(coroutine(router))
            try:
                if timeout is None:
                    timeout = self.config.call_timeout
                closing = self.closing if acquiring else None
                woken = await strategy.wait(job.done, cancel, closing, timeout=timeout)
                if job.done.is_set():
                    return job.outcome()
            except BaseException:
                job.cancel()
                raise
            job.cancel()
        if closing is not None and closing.is_set():
            raise closed_error()
        if woken:
            raise error(
                Reason.CANCELLED,
                f"{description}: the wait was cancelled",
                cause=router.last_error,
            )
        raise error(
            Reason.UNAVAILABLE if command is None else command.give_up(),
            f"{description}: timed out waiting for a response",
            cause=router.last_error,
        )

    async def call(
        self,
        strategy: WaitStrategy,
        description: str,
        policy: CallPolicy,
        rpc: Callable[[Stubs], Any],
        timeout: float | None = None,
        cancel: Latch | None = None,
        *,
        acquiring: bool = False,
    ) -> Any:
        """Make an RPC with retries and return its response."""

        async def send(router: Router) -> Any:
            response, _ = await router.call_with_retry(policy, rpc)
            return response

        command = rpc if isinstance(rpc, Command) else None
        return await self.run_job(
            strategy, description, send, timeout, cancel, command=command, acquiring=acquiring
        )

    async def check_cluster(self, strategy: WaitStrategy, cancel: Latch | None) -> None:
        """Fail with FORKED if the endpoints belong to different clusters (HF-11.13)."""
        if not self._cluster_check.passed:
            await self.run_job(
                strategy,
                "check endpoints",
                lambda router: self._cluster_check.verify(router.seed),
                cancel=cancel,
            )

    # Session.

    async def session(
        self, strategy: WaitStrategy, cancel: Latch | None = None, deadline: float | None = None
    ) -> Session:
        """Return the live session, opening one if necessary.

        Concurrent callers share one attempt, which is cancelled when the last of them stops
        waiting. `deadline`, in `clock.monotonic`, bounds a pause (default: the call timeout).
        """
        self.check_fork()
        await self.check_cluster(strategy, cancel)
        engine, router = self.start()
        with self.lock:
            attempt = self._session_attempt
            if attempt is None or attempt.is_obsolete():
                if self.closing.is_set():
                    raise closed_error()
                coroutine = open_session(
                    self.config, engine, router, self.sessions, self.session_lock, self.telemetry
                )
                attempt = self._session_attempt = SessionAttempt(engine.job(coroutine))
            attempt.waiters += 1
        try:
            done = await self._await_session(strategy, router, attempt, cancel, deadline)
        finally:
            with self.lock:
                attempt.waiters -= 1
                opened = attempt.job.done.is_set()  # Read first: cancel() also sets `done`.
                if attempt.waiters == 0 and not opened:
                    attempt.job.cancel()
                    if self._session_attempt is attempt:
                        self._session_attempt = None
        if opened:
            return attempt.job.outcome()
        if done:
            raise error(
                Reason.CANCELLED, "cancelled while opening a session", cause=router.last_error
            )
        raise error(Reason.UNAVAILABLE, "timed out opening a session", cause=router.last_error)

    async def _await_session(
        self,
        strategy: WaitStrategy,
        router: Router,
        attempt: SessionAttempt,
        cancel: Latch | None,
        deadline: float | None,
    ) -> bool:
        """Wait for an attempt or a cancellation. Returns False after the call timeout.

        That timeout restarts after a pause. A pause fails with RATE_LIMITED at `deadline`.
        """
        started, call_timeout = clock.monotonic(), self.config.call_timeout
        if deadline is None:
            deadline = started + call_timeout
        while not attempt.job.done.is_set():
            now, throttle = clock.monotonic(), router.current.throttle
            if deadline <= now < throttle.until:
                raise throttle.error("open session")
            timeout = max(started, throttle.until) + call_timeout - now
            if timeout <= 0:
                return False
            timeout = min(timeout, max(deadline - now, REFUSAL_CHECK_INTERVAL))
            if await strategy.wait(attempt.job.done, cancel, timeout=timeout):
                break
        return True

    async def session_id(self, strategy: WaitStrategy) -> int:
        self.check_fork()
        async with self.in_use(strategy):
            return (await self.session(strategy)).id

    def owner(self, key: Identity, session: Session | None) -> OwnerState | None:
        """Return an owner's state in the live session. It is created only if a session is given."""
        with self.lock:
            owner_state = self._owners.get(key)
            if (
                owner_state is not None
                and owner_state.session.ended is None
                and not owner_state.is_obsolete()
            ):
                return owner_state
            if session is None:
                return None
            owner_state = self._owners[key] = session.new_owner()
            return owner_state

    def would_block_holder(self, strategy: WaitStrategy, op: Op) -> bool:
        """Report whether waiting for `op` would block the event loop of a task that blocks `op`."""
        assert op.owner is not None
        session = op.owner.session
        with session.lock:
            grants = [
                session.holds.get(b.grant_id) for b in op.blockers if b.session_id == session.id
            ]
            return any(
                strategy.blocks_loop_of(state.thread_id)
                for hold in grants
                if hold
                for state in hold.handles
            )

    # Shutdown.

    async def close(
        self,
        strategy: WaitStrategy,
        timeout: Seconds,
        release: bool,
        enclosing: Iterable[HandleState],
    ) -> None:
        """Close the client, or wait for a close that is in progress (HF-11.9).

        The handles in `enclosing` cannot be released before this returns, so it does not wait for them.
        """
        self.check_fork()
        seconds = to_seconds(timeout, "timeout")
        if not seconds >= 0:
            raise InvalidArgumentError(
                f"timeout: {seconds} s is out of range", field="timeout", limit="at least 0"
            )
        with self.lock:
            engine, router, job = self._engine, self._router, None
            if engine is not None and router is not None:
                job = self._start_shutdown(engine, router, seconds, release, enclosing)
            self.closing.set()
        # A signal handler may have interrupted the holder of a mutex that the close needs.
        interrupted = any(session.lock_held_by_caller() for session in list(self.sessions))
        if engine is None or interrupted or self.lock._is_owned():  # type: ignore[attr-defined]
            return
        if job is not None:
            await strategy.wait(engine.stopped)
            engine.join()
            job.outcome()
        elif not in_engine():
            await strategy.wait(engine.stopped)

    def _start_shutdown(
        self,
        engine: Engine,
        router: Router,
        timeout: float,
        release: bool,
        enclosing: Iterable[HandleState],
        *,
        collected: bool = False,
    ) -> Job[None] | None:
        """Start the shutdown, which continues even if the caller is cancelled, or join it."""
        if self._shutdown is not None:
            self._shutdown.release |= release
            self._shutdown.enclosing.update(enclosing)
            return None
        shutdown = Shutdown(self.closing, self.sessions, release, enclosing)
        shutdown.awaits_abandoned = collected
        call_timeout = max(MIN_CLOSE_CALL_TIMEOUT, self.config.call_timeout)
        job = engine.job(shutdown.run(router, self._session_attempt, timeout, call_timeout))
        job.done.add(engine.stop)
        self._shutdown = shutdown  # Set last, so that it is never waited for without a job.
        return job

    def __del__(self) -> None:
        engine, router = self._engine, getattr(self, "_router", None)
        if engine is None or router is None or sys.is_finalizing():
            return
        if self.closing.is_set() or _pid != os.getpid():
            return
        description = f"unclosed client of {self._bases[0]}"
        warnings.warn(description, ResourceWarning, source=self, stacklevel=2)
        # Its handles are abandoned. The session stays until their locks are released (HF-11.37).
        self._start_shutdown(engine, router, math.inf, False, (), collected=True)


async def _supervise_master(ref: weakref.ref[Core]) -> None:
    """Stop an engine that became idle outside a call, and warn once if it runs while uWSGI forks."""
    warned = False
    while host_forks_unsafely():
        await asyncio.sleep(MASTER_CHECK_INTERVAL)
        core = ref()
        if core is None or core.closing.is_set() or core.stop_if_idle() is not None:
            return
        if not warned and host_has_forked():
            warned = True
            core.config.logger.warning(
                "the uWSGI master holds or awaits a lock, so a new worker may hang; "
                "set py-call-uwsgi-fork-hooks or lazy-apps"
            )
        del core


_cores: weakref.WeakSet[Core] = weakref.WeakSet()
# The parent's objects stay referenced in a forked child, so that their destructors never run.
_inherited: list[tuple[object, ...]] = []
_pid = os.getpid()  # the process to which the clients belong
_fork_locks: dict[int, Any] = {}  # by process, because an inherited mutex may be locked


def _after_fork_in_child() -> None:
    """Reset every client once.

    uWSGI forks without Python's hooks, so all threads of a worker can arrive here together.
    """
    global _pid
    with _fork_locks.setdefault(os.getpid(), native_rlock()):
        if _pid == os.getpid():
            return
        disable_inherited_engines()
        forget_sessions()
        for core in list(_cores):
            core.after_fork()
        _pid = os.getpid()  # Set last, so that no thread uses a client that is being reset.


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
