"""Parsed client and acquire options, and the `Cancel` token."""

import logging
import ssl
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from numbers import Real
from typing import Any, Protocol

from .._errors import InvalidArgumentError
from .._runtime.engine import BlockingWait, Latch, run_blocking
from .._session.requests import RequestOptions
from .._session.state import HandleState
from .._transport.credentials import TLSFiles
from .._transport.token_sources import FilePath, TokenCallback
from .scope import Owner

DEFAULT_TTL = 30.0
MIN_RECOMMENDED_TTL = 5.0  # seconds; a session with a shorter TTL may expire during a failover
DEFAULT_CALL_TIMEOUT = 10.0
DEFAULT_CLOSE_TIMEOUT = 10.0

type Seconds = float | timedelta
_DURATIONS = {
    "wait",
    "lease",
    "max_hold",
    "min_hold",
    "lock_delay",
    "ttl",
    "call_timeout",
    "safety_margin",
}


def to_seconds(value: object, name: str) -> float:
    """Convert the duration argument `name` to seconds."""
    if isinstance(value, timedelta):
        return value.total_seconds()
    if isinstance(value, Real):
        return float(value)
    raise InvalidArgumentError(
        f"{name}: {value!r} is neither a number of seconds nor a timedelta", field=name
    )


def in_seconds(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return keyword options with every duration converted to seconds."""
    return {
        name: to_seconds(value, name) if name in _DURATIONS and value is not None else value
        for name, value in options.items()
    }


class Cancel:
    """A thread-safe cancellation token for acquires, conversions and watches.

    Pass it as `cancel`, and call its `cancel` method from another thread. `Election.lead` and
    `Group.run` pass one to their function, to tell it when to stop.
    """

    def __init__(self) -> None:
        self._latch = Latch()

    def cancel(self) -> None:
        """Cancel all current and future waits that use this token."""
        self._latch.set()

    @property
    def cancelled(self) -> bool:
        """Whether `cancel` was called."""
        return self._latch.is_set()

    def wait(self, timeout: Seconds | None = None) -> bool:
        """Block until `cancel` is called. Returns False after `timeout` seconds (default: no limit)."""
        seconds = None if timeout is None else to_seconds(timeout, "timeout")
        return run_blocking(BlockingWait().wait(self._latch, timeout=seconds))


@dataclass(frozen=True)
class Config:
    """The options of a client; see `ClientOptions`."""

    endpoints: tuple[str, ...]
    namespace: str = ""
    ttl: float = DEFAULT_TTL
    metadata: str | None = None
    call_timeout: float = DEFAULT_CALL_TIMEOUT
    safety_margin: float = 0.0
    follow_leader: bool = True
    tls: ssl.SSLContext | TLSFiles | None = None
    auth_token: str | TokenCallback | None = field(default=None, repr=False)
    auth_token_file: FilePath | None = None
    insecure_auth: bool = False
    trusted_hosts: Sequence[str] = ()
    logger: logging.Logger = field(default_factory=lambda: logging.getLogger("holdfast"))
    tracer_provider: Any = None
    meter_provider: Any = None
    trace_lock_names: bool = True


def validate_config(config: Config) -> None:
    """Raise `InvalidArgumentError` for invalid client options."""
    if not config.endpoints:
        raise InvalidArgumentError(
            "endpoints: at least one is required",
            field="endpoints",
            hint='Client("http://127.0.0.1:7480")',
        )
    if config.safety_margin < 0 or (
        config.safety_margin > 0 and config.safety_margin >= config.ttl / 2
    ):
        raise InvalidArgumentError(
            f"safety_margin: {config.safety_margin} s is out of range for a TTL of {config.ttl} s",
            field="safety_margin",
            limit="at least 0 and below half of the TTL",
        )
    if config.ttl < MIN_RECOMMENDED_TTL:
        config.logger.warning(
            "a session with a TTL of %s s may expire during a leader failover; use at least %s s",
            config.ttl,
            MIN_RECOMMENDED_TTL,
        )


class ParentHandle(Protocol):
    """The members of `HandleBase` that an acquire reads from its `parent`."""

    _state: HandleState

    @property
    def _core(self) -> object: ...
    @property
    def owner(self) -> Owner: ...


@dataclass(frozen=True)
class Options(RequestOptions):
    """The options of an acquire; see `AcquireOptions`."""

    reentrant: bool = False  # set by `rlock`, and not a keyword option
    cancel_on_loss: bool = False
    background: bool = False
    cached: bool = False
    cancel: Cancel | None = None
    owner: Owner | None = None
    parent: ParentHandle | None = None

    def updated(self, kwargs: Mapping[str, Any], allowed: Any) -> Options:
        """Return a copy with the keyword arguments of a method, whose `TypedDict` is `allowed`."""
        for name in kwargs:
            if name not in allowed.__optional_keys__:
                raise TypeError(f"unexpected keyword argument {name!r}")
        if not kwargs:
            return self
        updated = object.__new__(Options)  # `replace` takes as long as a cache hit.
        vars(updated).update(vars(self), **in_seconds(kwargs))
        return updated

    @property
    def latch(self) -> Latch | None:
        return self.cancel._latch if self.cancel else None


DEFAULTS = Options()
