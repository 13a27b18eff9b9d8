"""Option types, base classes and helpers that the blocking and asyncio APIs share."""

from __future__ import annotations

import inspect
import logging
import ssl
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from dataclasses import fields
from typing import Any

from typing_extensions import Self, TypedDict

from ._convert import mode_out
from ._core import Core
from ._engine import Latch
from ._errors import HoldfastError, LostReason
from ._handle import check, demand, enter
from ._hold import Use
from ._options import Cancel, Config, Options, Seconds, in_seconds
from ._scope import Owner, open_block
from ._threads import on_callers_hub
from ._types import Claim, DeadlockAction, Mode, label


class AcquireOptions(TypedDict, total=False):
    """The keyword options of an acquire. Durations are seconds or `timedelta`.

    - `wait`: max time in the queue, up to 24 hours. 0 fails immediately if the lock is busy.
      Default: no limit.
    - `priority`: -100 to 100. Higher priorities are served first. Default: 0.
    - `lease`: the grant expires after this time unless `renew` is called; 0.1 seconds to 30 days.
      Default: it lasts as long as the session.
    - `max_hold`: the grant expires after this time regardless of renewals. Default: no limit.
    - `lock_delay`: how long the names stay blocked if the grant ends uncleanly, for example by
      expiry; up to 60 seconds. Default: 0.
    - `on_deadlock`: the action if this request is a deadlock victim. Default: `ABORT_WAIT`.
    - `reentrant`: if False, wait like an unrelated caller, even for the caller's own locks and
      enclosing blocks. Overrides `owner` and `parent`. Default: True (HF-11.5).
    - `owner`: share locks with every acquire that passes the same `Owner`. Default: the current
      thread, greenlet or task within the current `contextvars` context.
    - `parent`: acquire in a new child scope of this handle, in place of the enclosing blocks. The
      acquire does not wait for the handle, but excludes its other children. Not allowed with
      `owner`.
    - `metadata`: text that appears in lock listings, up to 4 KiB.
    - `cancel`: a `Cancel` token that aborts the wait.
    """

    wait: Seconds | None
    priority: int
    lease: Seconds | None
    max_hold: Seconds | None
    lock_delay: Seconds
    on_deadlock: DeadlockAction
    reentrant: bool
    owner: Owner | None
    parent: HandleBase | None
    metadata: str
    cancel: Cancel | None


class ConvertOptions(TypedDict, total=False):
    """The options of a conversion, as in `AcquireOptions`."""

    wait: Seconds | None
    priority: int
    on_deadlock: DeadlockAction
    cancel: Cancel | None


class ClientOptions(TypedDict, total=False):
    """The keyword options of a client. Durations are seconds or `timedelta`.

    - `namespace`: isolates lock names from those of other namespaces. Default: `default`.
    - `ttl`: how long the session survives without a renewal, 1 to 86,400 seconds. Below 5 seconds,
      locks may be lost during a failover. Default: 30.
    - `metadata`: text that appears in session listings, such as a host name, up to 4 KiB.
    - `call_timeout`: the timeout for opening the session and for calls that do not wait for a lock.
      Admin calls get at least 30 seconds. Default: 10.
    - `safety_margin`: consider locks lost this much earlier. Must be below half of `ttl`. Default:
      0.
    - `follow_leader`: connect directly to the leader. An address that is not a configured endpoint
      is probed first. Disable this if all traffic must go through a proxy. Default: True.
    - `tls`: TLS settings. If set, every endpoint must start with `https://`. Default: system roots.
    - `logger`: receives the client's diagnostics. Its handlers run on the thread that renews the
      session, so put slow ones behind a `QueueHandler`. Default: the `holdfast` logger.
    - `tracer_provider`, `meter_provider`: OpenTelemetry providers. Default: the global ones.
    """

    namespace: str
    ttl: Seconds
    metadata: str
    call_timeout: Seconds
    safety_margin: Seconds
    follow_leader: bool
    tls: ssl.SSLContext | None
    logger: logging.Logger
    tracer_provider: Any
    meter_provider: Any


def core_of(endpoints: tuple[str | Iterable[str], ...], options: ClientOptions) -> Core:
    urls: list[str] = []
    for e in endpoints:
        urls += e if isinstance(e, Iterable) and not isinstance(e, (str, bytes)) else [e]
    return Core(Config(endpoints=tuple(urls), **in_seconds(options)))


class LockBase:
    """The non-waiting methods of `Lock` and `AsyncLock`."""

    def __init__(self, core: Core, claims: tuple[Claim, ...], defaults: Options) -> None:
        self._core, self._claims, self._defaults = core, claims, defaults

    @property
    def claims(self) -> tuple[Claim, ...]:
        """The names and modes that an acquire requests."""
        return self._claims

    def shared(self) -> Self:
        """Return a copy of this lock in shared (read) mode."""
        return self.mode(Mode.SHARED)

    def exclusive(self) -> Self:
        """Return a copy of this lock in exclusive (write) mode."""
        return self.mode(Mode.EXCLUSIVE)

    def mode(self, mode: Mode) -> Self:
        """Return a copy with every name in `mode`. Raises `InvalidModeError` for an unknown mode."""
        mode_out(mode)  # validates the mode
        claims = tuple(Claim(c.name, mode) for c in self._claims)
        return type(self)(self._core, claims, self._defaults)

    def __repr__(self) -> str:
        names = ", ".join(f"{c.name} {c.mode.value}" for c in self._claims)
        return f"<{type(self).__name__} {names}>"


def claims_of(locks: Iterable[LockBase | str]) -> tuple[Claim, ...]:
    """Concatenate the claims of several locks. A string is an exclusive claim."""
    each = ((Claim(lock),) if isinstance(lock, str) else lock.claims for lock in locks)
    return tuple(claim for claims in each for claim in claims)


def options_of(locks: Iterable[LockBase | str], more: AcquireOptions) -> Options:
    """Merge the non-default options of `locks` from left to right, then apply `overrides`."""
    given: dict[str, Any] = {}
    for lock in locks:
        if not isinstance(lock, str):
            given |= {
                f.name: getattr(lock._defaults, f.name)
                for f in fields(Options)
                if getattr(lock._defaults, f.name) != f.default
            }
    return Options.of({**given, **more})


class HandleBase:
    """The non-waiting methods of `Handle` and `AsyncHandle`."""

    def __init__(self, core: Core, use: Use, owner: Owner) -> None:
        self._core, self._use, self._owner = core, use, owner

    @property
    def owner(self) -> Owner:
        """The handle's owner. Acquires that pass it as `owner` share all its locks (HF-11.5)."""
        return self._owner

    @property
    def name(self) -> str:
        """The first name that is held."""
        return self._use.hold.claims[0].name

    @property
    def claims(self) -> tuple[Claim, ...]:
        """The names and modes that are held."""
        return self._use.hold.claims

    @property
    def token(self) -> int:
        """The fencing token. Pass it to the protected resource on every access (`holdfast.fence`).

        It is greater than the token of every earlier grant, and an upgrade issues a new one
        (HF-6.1). A child scope that takes its parent's own lock has the parent's token (HF-5.4).
        """
        self._use.note_thread()
        return self._use.hold.token

    @property
    def grant_id(self) -> int:
        """The ID of the grant. Unlike the token, it never changes."""
        return self._use.hold.id

    @property
    def session_id(self) -> int:
        """The ID of the session that holds the lock."""
        return self._use.hold.s.id

    @property
    def ref(self) -> str:
        """The grant reference, `GRANT-SESSION`, that `admin.revoke_grant` takes (HF-5.3)."""
        return f"{self.grant_id}-{self.session_id}"

    @property
    def lost_reason(self) -> LostReason | None:
        """The reason why the lock was lost, or None if it was not lost."""
        lost = self._use.hold.lost
        return lost.lost_reason if lost is not None else None

    @property
    def released(self) -> bool:
        """Whether the handle was released."""
        return self._use.released

    @property
    def held(self) -> bool:
        """Whether the lock is still valid. Use `check` to get an error with the cause."""
        return check(self._core, self._use) is None

    def check(self) -> None:
        """Raise `LostError` or `ReleasedError` unless the lock is still held (HF-11.2).

        This reads the local clock and makes no network call. Call it before each write, so that a
        process that was paused notices the loss.
        """
        demand(self._core, self._use)

    @property
    def remaining(self) -> float:
        """Seconds for which the lock stays valid without a renewal; 0 if it is lost or released."""
        hold = self._use.hold
        if check(self._core, self._use) is not None:
            return 0.0
        with hold.s.lock:
            usable = min(h.usable() for h in (hold, *hold.token_parents))
            return max(0.0, (usable - hold.s.clock()) / 1e9)

    def on_lost(self, callback: Callable[[LostReason], object]) -> None:
        """Register a callback for the loss of the lock. It also runs if the lock is already lost.

        The callback runs on the thread that renews the session, so it must return quickly. Blocking
        client calls inside it raise `RuntimeError`. Its exceptions are logged and ignored,
        including `SystemExit`, so `sys.exit` does not end the program.

        Under gevent the callback runs in a new greenlet of the main thread instead.
        """
        hold = self._use.hold

        logger = self._core.config.logger

        @on_callers_hub
        def tell() -> None:
            if hold.lost is None:
                return
            try:
                callback(hold.lost.lost_reason)
            except BaseException:
                logger.exception("on_lost of %s", hold.name)

        def soon() -> None:
            if not hold.s.engine.soon(tell):
                tell()  # The engine has stopped, or belongs to the parent process.

        self._use.loss.add(soon)

    def on_at_risk(self, callback: Callable[[], object]) -> None:
        """Register a callback for each time the lock becomes at risk, including now (HF-11.3).

        The restrictions of `on_lost` apply.
        """
        logger, hold = self._core.config.logger, self._use.hold

        @on_callers_hub
        def tell() -> None:
            try:
                callback()
            except BaseException:
                logger.exception("on_at_risk of %s", hold.name)

        with hold.s.lock:
            self._use.when_at_risk.append(tell)
            if hold.s.at_risk.is_set() and self._use in hold.uses and hold.check() is None:
                hold.s.engine.soon(tell)

    def _enter(self) -> None:
        enter(self._core, self._use)
        open_block(self._use, self._owner)
        if self._use.told is not None:
            self._use.told.enter()

    def _leave(self) -> None:
        if self._use.told is not None:
            self._use.told.leave()

    def __repr__(self) -> str:
        e: HoldfastError | None = self._use.hold.lost
        state = "lost" if e else "released" if self._use.released else "held"
        return f"<{type(self).__name__} {label(self.claims)} #{self.token} {state}>"

    def __reduce__(self) -> str | tuple[Any, ...]:
        raise TypeError("a handle cannot be pickled: a lock belongs to the process that holds it")


class Sign:
    """The non-waiting methods of `Signal` and `AsyncSignal`."""

    def __init__(self, latch: Latch) -> None:
        self._latch = latch

    def is_set(self) -> bool:
        return self._latch.is_set()

    def __bool__(self) -> bool:
        return self._latch.is_set()


def demand_function(fn: Callable[..., Any], *, waits: bool) -> None:
    """Raise `TypeError` if the body of `fn` would not run while `locked` holds the lock."""
    lazy = inspect.isgeneratorfunction(fn) or inspect.isasyncgenfunction(fn)
    if lazy or (inspect.iscoroutinefunction(fn) and not waits):
        kind = "a generator" if lazy else "a coroutine function (use AsyncClient.locked)"
        raise TypeError(f"locked: {fn.__qualname__} is {kind} and runs when the lock is released")


def demand_done(fn: Callable[..., Any], result: object) -> None:
    """Raise `TypeError` if `fn` wraps a coroutine or generator and returned it without running it."""
    inner = inspect.unwrap(fn)
    lazy = inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner)
    waiting = (Iterator, AsyncIterator, AbstractContextManager, AbstractAsyncContextManager)
    if inspect.iscoroutine(result):
        result.close()
    elif not (lazy and isinstance(result, waiting)):
        return  # A wrapper that consumes the generator is fine.
    raise TypeError(f"locked: what {fn.__qualname__} returns runs when the lock is released")


def name_for(name: str | Callable[..., str], fn: Callable[..., Any], args: Any, kwargs: Any) -> str:
    """Return the lock name for one call of a function decorated with `locked`."""
    if callable(name):
        return name(*args, **kwargs)
    if "{" not in name:
        return name
    bound = inspect.signature(fn).bind(*args, **kwargs)
    bound.apply_defaults()
    return name.format(**bound.arguments)
