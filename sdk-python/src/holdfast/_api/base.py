"""Option types, base classes and helpers that the blocking and asyncio APIs share."""

import logging
import ssl
from collections.abc import Callable, Iterable, Sequence
from dataclasses import fields, replace
from typing import Any, Self, TypedDict

from .._errors import HoldfastError, InvalidArgumentError, LostReason
from .._protoconv import enum_name, mode_to_proto
from .._runtime.engine import Latch, WaitStrategy
from .._runtime.threads import on_callers_hub
from .._session.state import HandleState
from .._transport.credentials import TLSFiles
from .._transport.token_sources import FilePath, TokenCallback
from .._types import Claim, DeadlockAction, Mode, ReleaseRequest, label, slots_of
from .abandoned import watch
from .cached import cache_key, take_idle
from .core import Core
from .handle import check, end_use, ensure_held, enter, leave
from .options import Cancel, Config, Options, Seconds, in_seconds
from .ownership import forget
from .scope import Owner, open_block, prune_blocks

MAX_SLOTS = 64  # that a claim can prefer


class ConvertOptions(TypedDict, total=False):
    """The keyword options of a conversion, as in `AcquireOptions`."""

    wait: Seconds | None
    priority: int
    on_deadlock: DeadlockAction
    cancel: Cancel | None


class _GrantOptions(ConvertOptions, total=False):
    lease: Seconds | None
    max_hold: Seconds | None
    min_hold: Seconds | None
    lock_delay: Seconds


class CampaignOptions(_GrantOptions, total=False):
    """The keyword options of a campaign, as in `AcquireOptions`."""

    notify_contention: bool


class DetachedOptions(_GrantOptions, total=False):
    """The keyword options of a detached acquire, as in `AcquireOptions`."""

    metadata: str


class AcquireOptions(TypedDict, total=False):
    """The keyword options of an acquire. Durations are seconds or `timedelta`.

    - `wait`: max time in the queue, up to 24 hours. 0 fails immediately if the lock is busy.
      Default: no limit.
    - `priority`: -100 to 100. Higher priorities are served first. Default: 0.
    - `lease`: the grant expires after this time unless `renew` is called; 0.1 seconds to 30 days.
      Default: it lasts as long as the session.
    - `max_hold`: the grant expires after this time regardless of renewals. Default: no limit.
    - `min_hold`: the lock stays taken until this long after it was granted, even if it is released
      or its holder dies sooner; up to 30 days. Default: 0 (HF-11.26).
    - `notify_contention`: set the handle's `release_requested` when another owner waits for the
      lock. Default: False (HF-11.27).
    - `lock_delay`: how long the names stay blocked if the grant ends uncleanly, for example by
      expiry; up to 60 seconds. Default: 0.
    - `on_deadlock`: the action if this request is a deadlock victim. Default: `ABORT_WAIT`.
    - `background`: ignore the enclosing blocks and the caller's other handles, and wait like an
      unrelated caller. Not allowed with `owner` or `parent`. Default: False (HF-11.5).
    - `parent`: enter this handle and its parents, from any thread or task. The acquire does not wait
      for them, but excludes their other children. It raises `LostError` if one is lost before the
      grant. Not allowed with `owner`.
    - `owner`: share locks with every acquire that passes the same `Owner`. Default: a new owner.
    - `cached`: keep the grant for up to a second after the release, and give it to this client's
      next caller without a request. The server recalls it when anyone else wants the lock. Reuse
      repeats the fencing token, and a crash blocks the name for the TTL even if the lock was
      released. Default: False.
    - `metadata`: text that appears in lock listings, up to 4 KiB.
    - `cancel`: a `Cancel` token that aborts the wait.
    """

    wait: Seconds | None
    priority: int
    lease: Seconds | None
    max_hold: Seconds | None
    min_hold: Seconds | None
    notify_contention: bool
    lock_delay: Seconds
    on_deadlock: DeadlockAction
    background: bool
    parent: HandleBase | None
    owner: Owner | None
    cached: bool
    metadata: str
    cancel: Cancel | None


class ClientOptions(TypedDict, total=False):
    """The keyword options of a client. Durations are seconds or `timedelta`.

    - `namespace`: isolates lock names from those of other namespaces. Default: `default`.
    - `ttl`: how long the session survives without a renewal, 1 to 86,400 seconds. Below 5 seconds,
      locks may be lost during a failover. Default: 30.
    - `metadata`: text that identifies the client in listings and the console, up to 4 KiB. The
      default has the form `billing.py, app-1, pid 42`; an empty string sends none (HF-11.19).
    - `call_timeout`: the timeout for opening the session and for calls that do not wait for a lock.
      Admin calls get at least 30 seconds. Default: 10.
    - `safety_margin`: consider locks lost this much earlier. Must be below half of `ttl`. Default:
      0.
    - `follow_leader`: connect directly to the leader. An address that is not a configured endpoint
      is probed first. Disable this if all traffic must go through a proxy. Default: True.
    - `tls`: an `SSLContext` or `TLSFiles`. If set, every endpoint must start with `https://`.
      Default: `HOLDFAST_CACERT`, `HOLDFAST_CERT` and `HOLDFAST_KEY`, or else system roots.
    - `auth_token`: an API token or JWT, or a function that returns one or `(token, expiry)`, where
      `expiry` is a `datetime` or Unix time. The result is cached and refreshed in the background
      (HF-11.14). The function runs on its own thread, or on the event loop of an `AsyncClient` if
      it is async. "" sends no token. Default: `HOLDFAST_AUTH_TOKEN`.
    - `auth_token_file`: a file that contains the token and may be replaced at any time. Default:
      `HOLDFAST_AUTH_TOKEN_FILE`. Either token option overrides both variables.
    - `trusted_hosts`: limits where the client follows its namespace to another cluster (HF-11.32).
      An entry is a host or `*.domain`, with an optional port. Default: `HOLDFAST_TRUSTED_HOSTS`.
      Without entries, a client with a token, a certificate or an `SSLContext` trusts the hosts of
      its endpoints and those that `TLSFiles.ca` verifies. Other clients trust any host.
    - `insecure_auth`: allow sending the token to `http://` endpoints on other machines, for
      example through a service mesh. Default: False.
    - `logger`: receives the client's diagnostics. Its handlers run on the thread that renews the
      session, so put slow ones behind a `QueueHandler`. Default: the `holdfast` logger.
    - `tracer_provider`, `meter_provider`: OpenTelemetry providers. Default: the global ones.
    - `trace_lock_names`: whether spans contain lock names (HF-22.5). Default: True.
    """

    namespace: str
    ttl: Seconds
    metadata: str
    call_timeout: Seconds
    safety_margin: Seconds
    follow_leader: bool
    tls: ssl.SSLContext | TLSFiles | None
    auth_token: str | TokenCallback | None
    auth_token_file: FilePath | None
    insecure_auth: bool
    trusted_hosts: Sequence[str]
    logger: logging.Logger
    tracer_provider: Any
    meter_provider: Any
    trace_lock_names: bool


def create_core(endpoints: tuple[str | Iterable[str], ...], options: ClientOptions) -> Core:
    urls: list[str] = []
    for e in endpoints:
        urls += e if isinstance(e, Iterable) and not isinstance(e, (str, bytes)) else [e]
    return Core(Config(endpoints=tuple(urls), **in_seconds(options)))


class LockBase:
    """The non-waiting methods of locks and semaphores."""

    def __init__(self, core: Core, claims: tuple[Claim, ...], defaults: Options) -> None:
        self._core, self._claims, self._defaults = core, claims, defaults
        self._cache_key = cache_key(claims, defaults)

    def _hit(self, opts: Options, state: HandleState) -> bool:
        """Try to reuse an idle grant, without the cost of a coroutine."""
        key = self._cache_key if opts is self._defaults else cache_key(self._claims, opts)
        return key is not None and take_idle(self._core, key, opts, state)

    @property
    def claims(self) -> tuple[Claim, ...]:
        """The names and modes that an acquire requests."""
        return self._claims

    def __repr__(self) -> str:
        names = ", ".join(f"{claim.name} {claim.mode.value}" for claim in self._claims)
        return f"<{type(self).__name__} {names}>"


class Modes(LockBase):
    """The methods that locks have and semaphores do not."""

    def shared(self) -> Self:
        """Return a copy of this lock in shared (read) mode."""
        return self.mode(Mode.SHARED)

    def exclusive(self) -> Self:
        """Return a copy of this lock in exclusive (write) mode."""
        return self.mode(Mode.EXCLUSIVE)

    def mode(self, mode: Mode) -> Self:
        """Return a copy with every name in `mode`. Raises `InvalidArgumentError` if unknown."""
        mode_to_proto(mode)  # validates the mode
        claims = tuple(replace(claim, mode=mode) for claim in self._claims)
        return type(self)(self._core, claims, self._defaults)


def semaphore_claim(
    name: str,
    permits: int | None,
    take: int,
    numbered: bool = False,
    prefer_slots: Iterable[int] = (),
) -> Claim:
    """Return a claim for permits. The server checks the upper limits."""
    for field, count in (("permits", 1 if permits is None else permits), ("take", take)):
        if not isinstance(count, int) or not 0 < count < 2**31:
            limit = "an integer from 1 to 1000000"
            raise InvalidArgumentError(
                f"{field}: {count!r} is not {limit}", field=field, limit=limit
            )
    slots = tuple(prefer_slots) if isinstance(prefer_slots, Iterable) else None
    if slots is None or not all(isinstance(slot, int) and 0 <= slot < 2**31 for slot in slots):
        limit = "a list of integers from 0 to 999999"
        raise InvalidArgumentError(
            f"prefer_slots: {prefer_slots!r} is not {limit}", field="prefer_slots", limit=limit
        )
    if slots and not numbered:
        raise InvalidArgumentError("prefer_slots: requires numbered=True", field="prefer_slots")
    return Claim(name, Mode.INTENTION_EXCLUSIVE, permits or 0, take, bool(numbered), slots)


def merge_claims(locks: Iterable[LockBase | str]) -> tuple[Claim, ...]:
    """Concatenate the claims of several locks. A string is an exclusive claim."""
    groups = ((Claim(lock),) if isinstance(lock, str) else lock.claims for lock in locks)
    return tuple(claim for claims in groups for claim in claims)


def merge_options(locks: Sequence[LockBase | str]) -> Options:
    """Merge the non-default options of `locks` from left to right."""
    merged: dict[str, Any] = {}
    for lock in locks:
        if not isinstance(lock, str):
            merged |= {
                f.name: getattr(lock._defaults, f.name)
                for f in fields(Options)
                if getattr(lock._defaults, f.name) != f.default
            }
    merged["reentrant"] = all(not isinstance(x, str) and x._defaults.reentrant for x in locks)
    return Options(**merged)


class HandleBase:
    """The non-waiting methods of `Handle` and `AsyncHandle`."""

    def __init__(self, core: Core, state: HandleState, owner: Owner, site: str = "") -> None:
        self._core, self._state, self._owner = core, state, owner
        state.unused = False
        watch(self, state, site, core.config.logger, core.telemetry)

    @property
    def owner(self) -> Owner:
        """The handle's owner. Acquires that pass it as `owner` share all its locks (HF-11.5).

        For a cached lock it is a new owner that enters the handle as a parent (HF-32.11).
        """
        if not self._state.is_use:
            return self._owner
        stand_in = Owner()
        stand_in._parents = (*self._owner._parents, self._state)
        shared: Owner = vars(self).setdefault("_stand_in", stand_in)  # This is atomic.
        return shared

    @property
    def name(self) -> str:
        """The first name that is held."""
        return self._state.hold.claims[0].name

    @property
    def claims(self) -> tuple[Claim, ...]:
        """The names and modes that are held."""
        return self._state.hold.claims

    @property
    def slots(self) -> tuple[int, ...]:
        """The slots of the first numbered claim in ascending order, from 0; empty if there is none."""
        return slots_of(self._state.hold.claims)

    @property
    def token(self) -> int:
        """The fencing token. Pass it to the protected resource on every access (`holdfast.fence`).

        It is greater than the token of every earlier grant, and an upgrade issues a new one
        (HF-6.1). An acquire that enters the same lock has the parent's token (HF-5.4).
        """
        return self._state.hold.token

    @property
    def grant_id(self) -> int:
        """The ID of the grant. Unlike the token, it never changes."""
        return self._state.hold.id

    @property
    def session_id(self) -> int:
        """The ID of the session that holds the lock."""
        return self._state.hold.session.id

    @property
    def ref(self) -> str:
        """The grant reference, `GRANT-SESSION`, that `admin.revoke_grant` takes (HF-5.3)."""
        return f"{self.grant_id}-{self.session_id}"

    @property
    def lost_reason(self) -> LostReason | None:
        """The reason why the lock was lost, or None if it was not lost."""
        lost = self._state.hold.lost
        return lost.lost_reason if lost is not None else None

    @property
    def released(self) -> bool:
        """Whether the handle was released."""
        return self._state.released

    @property
    def held(self) -> bool:
        """Whether the lock is still valid. Use `check` to get an error with the cause."""
        return check(self._core, self._state) is None

    def check(self) -> None:
        """Raise `LostError`, or an error with the reason `RELEASED`, unless held (HF-11.2).

        This reads the local clock and makes no network call. Call it before each write, so that a
        process that was paused notices the loss.
        """
        ensure_held(self._core, self._state)

    @property
    def remaining(self) -> float:
        """Seconds for which the lock stays valid without a renewal; 0 if it is lost or released."""
        hold = self._state.hold
        if check(self._core, self._state) is not None:
            return 0.0
        with hold.session.lock:
            deadline = min(h.valid_until() for h in (hold, *hold.token_parents))
            return max(0.0, (deadline - hold.session.clock()) / 1e9)

    def on_lost(self, callback: Callable[[LostReason], object]) -> None:
        """Register a callback for the loss of the lock. It also runs if the lock is already lost.

        The callback runs on the thread that renews the session, so it must return quickly. Blocking
        client calls inside it raise `RuntimeError`. Its exceptions are logged and ignored,
        including `SystemExit`, so `sys.exit` does not end the program.

        Under gevent the callback runs in a new greenlet of the main thread instead.
        """
        hold = self._state.hold

        logger = self._core.config.logger

        @on_callers_hub
        def invoke() -> None:
            # The reference to the handle keeps it from being abandoned (HF-11.37).
            if (reason := self.lost_reason) is None:
                return
            try:
                callback(reason)
            except BaseException:
                logger.exception("on_lost callback for %s failed", hold.name)

        def schedule() -> None:
            if not hold.session.engine.call_soon(invoke):
                invoke()  # The engine has stopped, or belongs to the parent process.

        self._state.loss.add(schedule)

    def on_at_risk(self, callback: Callable[[], object]) -> None:
        """Register a callback for each time the lock becomes at risk, including now (HF-11.3).

        The restrictions of `on_lost` apply.
        """
        logger, hold = self._core.config.logger, self._state.hold

        @on_callers_hub
        def invoke() -> None:
            try:
                callback()
            except BaseException:
                logger.exception("on_at_risk callback for %s failed", self.name)

        with hold.session.lock:
            self._state.at_risk_callbacks.append(invoke)
            if (
                hold.session.at_risk.is_set()
                and self._state in hold.handles
                and hold.check() is None
            ):
                hold.session.engine.call_soon(invoke)

    @property
    def release_request(self) -> ReleaseRequest | None:
        """The most urgent request to release the lock so far, or None (HF-11.27)."""
        session, notice = self._state.hold.session, self._state.hold.notice
        if notice is None:
            return None
        left = max(0.0, (session.valid_until(notice.deadline_ms) - session.clock()) / 1e9)
        cause = enum_name(notice.cause).lower()
        return ReleaseRequest(cause, notice.reason, left if notice.deadline_ms else None)

    def on_release_requested(self, callback: Callable[[ReleaseRequest], object]) -> None:
        """Register a callback for the first release request, even if that has already arrived.

        It does not run once the handle is released or lost. The restrictions of `on_lost` apply.
        """
        logger, hold = self._core.config.logger, self._state.hold

        @on_callers_hub
        def invoke() -> None:
            try:
                if self._state.active and (request := self.release_request) is not None:
                    callback(request)
            except BaseException:
                logger.exception("on_release_requested callback for %s failed", hold.name)

        def schedule() -> None:
            hold.session.engine.call_soon(invoke)

        self._state.release_requested.add(schedule)

    def _enter(self) -> None:
        enter(self._core, self._state)
        try:
            open_block(self._state, self._owner)
            forget(self._core, self._state)
            if self._state.span is not None:
                self._state.span.enter()
        except BaseException:  # `__exit__` will not be called.
            self._state.dispose()
            raise

    def _exit_to_cache(self) -> bool:
        """End the block of a use without the cost of a coroutine, if that needs no request."""
        if not end_use(self._core, self._state):
            return False
        prune_blocks()
        return True

    async def _exit(self, strategy: WaitStrategy, *, failed: bool) -> None:
        try:
            if self._state.span is not None:
                self._state.span.leave()
            await leave(self._core, strategy, self._state, failed)
        finally:
            self._state.dispose()  # Completes a release that was interrupted.
            prune_blocks()

    def __repr__(self) -> str:
        e: HoldfastError | None = self._state.hold.lost
        status = "lost" if e else "released" if self._state.released else "held"
        return f"<{type(self).__name__} {label(self.claims)} #{self.token} {status}>"

    def __reduce__(self) -> str | tuple[Any, ...]:
        raise TypeError("a handle cannot be pickled: a lock belongs to the process that holds it")


class SignalBase:
    """The non-waiting methods of `Signal` and `AsyncSignal`."""

    def __init__(self, latch: Latch, handle: HandleBase) -> None:
        self._latch = latch
        self._handle = handle  # A handle whose signal is in use is not abandoned (HF-11.37).

    def is_set(self) -> bool:
        return self._latch.is_set()

    def __bool__(self) -> bool:
        return self._latch.is_set()
