"""What the blocking and the asynchronous classes have in common: everything that does not wait."""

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
    """The options of an acquire. Durations are seconds or `timedelta`.

    wait: how long to wait in the queue, up to 24 h; 0 means: try once. Without it an acquire waits
        until it is cancelled.
    priority: -100 to 100; higher goes first.
    lease: the grant ends this long after it was given unless `renew` is called; 0.1 to 30 days.
    max_hold: the grant ends after this long, whatever is renewed.
    lock_delay: keep the names shut for this long if the grant ends uncleanly, up to 60.
    on_deadlock: what else ends if this request is the victim of a deadlock.
    reentrant: if False, wait like an unrelated caller, even for the caller's own locks and enclosing
        blocks. Overrides `owner` and `parent`. Default: True (HF-11.5).
    owner: share locks with every acquire that passes the same `Owner`. Default: the current thread,
        greenlet or task within the current `contextvars` context.
    parent: acquire in a new child scope of this handle, in place of the enclosing blocks. The acquire
        does not wait for the handle, but excludes its other children. Not allowed with `owner`.
    metadata: shown to those who look at the lock, at most 4 KiB.
    cancel: ends the wait from outside.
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
    """The options of a client. Durations are seconds or `timedelta`.

    namespace: names in different namespaces have nothing to do with each other; "default".
    ttl: how long the session outlives its last renewal, 1 to 86400; 30. Below 5 locks do not survive
        a fail-over of the server.
    metadata: shown to those who list sessions (program, host, version ...), at most 4 KiB.
    call_timeout: for calls that do not wait for a lock, and for opening the session; 10. Calls of
        operators have 30 at least.
    safety_margin: count locks as lost this much earlier; 0.
    follow_leader: go to the leader's own address; True. One that is not among the endpoints is
        followed once it has answered a check. Turn it off if all calls have to pass a proxy.
    tls: TLS settings (default: system roots). If set, every endpoint must start with `https://`.
    logger: where the client tells people what they may want to know; the logger "holdfast".
        Its handlers run in the thread that renews the session: give slow ones a `QueueHandler`.
    tracer_provider, meter_provider: of OpenTelemetry; the global ones unless given.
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
    """One or more names to acquire together, each in a mode. Making one asks nobody."""

    def __init__(self, core: Core, claims: tuple[Claim, ...], defaults: Options) -> None:
        self._core, self._claims, self._defaults = core, claims, defaults

    @property
    def claims(self) -> tuple[Claim, ...]:
        """The names and modes that an acquire asks for."""
        return self._claims

    def shared(self) -> Self:
        """The same lock for reading together with others."""
        return self.mode(Mode.SHARED)

    def exclusive(self) -> Self:
        """The same lock for oneself alone."""
        return self.mode(Mode.EXCLUSIVE)

    def mode(self, mode: Mode) -> Self:
        """The same lock in another mode."""
        mode_out(mode)  # refuses what is none
        claims = tuple(Claim(c.name, mode) for c in self._claims)
        return type(self)(self._core, claims, self._defaults)

    def __repr__(self) -> str:
        names = ", ".join(f"{c.name} {c.mode.value}" for c in self._claims)
        return f"<{type(self).__name__} {names}>"


def claims_of(locks: Iterable[LockBase | str]) -> tuple[Claim, ...]:
    """What an acquire of all locks asks for."""
    each = ((Claim(lock),) if isinstance(lock, str) else lock.claims for lock in locks)
    return tuple(claim for claims in each for claim in claims)


def options_of(locks: Iterable[LockBase | str], more: AcquireOptions) -> Options:
    """What the locks were given, joined in their order, and more."""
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
    """A lock that is held. It says when the lock is at risk and when it is lost. May be used from
    any thread or task."""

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
        """The fencing token: hand it to the resource with every access (`holdfast.fence`).

        It is greater than that of every earlier grant. A raised conversion brings a new one. A child
        scope that takes its parent's own lock has the parent's token (HF-5.4).
        """
        self._use.note_thread()
        return self._use.hold.token

    @property
    def grant_id(self) -> int:
        """The id of the grant, which never changes."""
        return self._use.hold.id

    @property
    def session_id(self) -> int:
        """The id of the session that holds the lock."""
        return self._use.hold.s.id

    @property
    def ref(self) -> str:
        """The grant reference, `GRANT-SESSION`, that `admin.revoke_grant` takes (HF-5.3)."""
        return f"{self.grant_id}-{self.session_id}"

    @property
    def lost_reason(self) -> LostReason | None:
        """Why the lock was lost; None if it was not."""
        lost = self._use.hold.lost
        return lost.lost_reason if lost is not None else None

    @property
    def released(self) -> bool:
        """Whether the handle was released."""
        return self._use.released

    @property
    def held(self) -> bool:
        """Whether the lock may be relied on now; `check` tells why if not."""
        return check(self._core, self._use) is None

    def check(self) -> None:
        """Return while the lock may be relied on; raise `LostError` or `ReleasedError` if not.

        It looks at the clock at the time of the call, so that a program that was stopped for a while
        finds out before its next write.
        """
        demand(self._core, self._use)

    @property
    def remaining(self) -> float:
        """Seconds for which the lock may be relied on without another renewal; 0 if it is lost."""
        hold = self._use.hold
        if check(self._core, self._use) is not None:
            return 0.0
        with hold.s.lock:
            usable = min(h.usable() for h in (hold, *hold.token_parents))
            return max(0.0, (usable - hold.s.clock()) / 1e9)

    def on_lost(self, callback: Callable[[LostReason], object]) -> None:
        """Call back, from the client's own thread, when the lock is lost; soon if it is. The callback
        must be short, and may not wait for anything of the client: that raises `RuntimeError`. What it
        raises is logged, `SystemExit` too: `sys.exit` ends a program only from its main thread.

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
                tell()  # the client is closed, or its parent's

        self._use.loss.add(soon)

    def on_at_risk(self, callback: Callable[[], object]) -> None:
        """Call back, as `on_lost` does, each time a renewal becomes overdue; soon if one is."""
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
    """Whether something has happened."""

    def __init__(self, latch: Latch) -> None:
        self._latch = latch

    def is_set(self) -> bool:
        return self._latch.is_set()

    def __bool__(self) -> bool:
        return self._latch.is_set()


def demand_function(fn: Callable[..., Any], *, waits: bool) -> None:
    """Refuse to decorate a function that would only begin while the lock is held."""
    lazy = inspect.isgeneratorfunction(fn) or inspect.isasyncgenfunction(fn)
    if lazy or (inspect.iscoroutinefunction(fn) and not waits):
        hint = "a generator" if lazy else "a coroutine function; AsyncClient.locked is for those"
        raise TypeError(f"locked: {fn.__qualname__} is {hint}, and runs when the lock is released")


def demand_done(fn: Callable[..., Any], result: object) -> None:
    """Refuse the result of a decorated function that only wraps one whose work is yet to begin."""
    inner = inspect.unwrap(fn)
    lazy = inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner)
    waiting = (Iterator, AsyncIterator, AbstractContextManager, AbstractAsyncContextManager)
    if inspect.iscoroutine(result):
        result.close()
    elif not (lazy and isinstance(result, waiting)):
        return  # a wrapper may well run a generator to its end
    raise TypeError(f"locked: what {fn.__qualname__} returns runs when the lock is released")


def name_for(name: str | Callable[..., str], fn: Callable[..., Any], args: Any, kwargs: Any) -> str:
    """The name that a decorated call locks: a template of its arguments, or a function of them."""
    if callable(name):
        return name(*args, **kwargs)
    if "{" not in name:
        return name
    bound = inspect.signature(fn).bind(*args, **kwargs)
    bound.apply_defaults()
    return name.format(**bound.arguments)
