"""The error classes and their reasons (HF-11.10)."""

import copy
import enum

from ._types import Blocker, CycleStep


class Reason(enum.StrEnum):
    """The machine-readable cause of an error. Match on this or on the class, not on the message.

    docs/reference/errors.md describes each reason.
    """

    SESSION_EXPIRED = "SESSION_EXPIRED"
    NOT_HOLDER = "NOT_HOLDER"
    STALE_REQUEST = "STALE_REQUEST"
    REQUEST_ID_REUSED = "REQUEST_ID_REUSED"
    CONVERSION_WAITING = "CONVERSION_WAITING"
    PERMITS_MISMATCH = "PERMITS_MISMATCH"
    LOCK_ORDER_VIOLATED = "LOCK_ORDER_VIOLATED"
    DECLARATION_VIOLATED = "DECLARATION_VIOLATED"
    SELF_DEADLOCK = "SELF_DEADLOCK"
    PARENT_LOST = "PARENT_LOST"  # An acquire raises `LostError` instead.
    COMPACTED = "COMPACTED"
    SESSION_NOT_FOUND = "SESSION_NOT_FOUND"
    NOT_LEADER = "NOT_LEADER"
    NO_QUORUM = "NO_QUORUM"
    OUTCOME_UNKNOWN = "OUTCOME_UNKNOWN"
    SHUTTING_DOWN = "SHUTTING_DOWN"
    WRONG_CLUSTER = "WRONG_CLUSTER"
    NAMESPACE_UNAVAILABLE = "NAMESPACE_UNAVAILABLE"
    QUEUE_FULL = "QUEUE_FULL"
    QUOTA_EXCEEDED = "QUOTA_EXCEEDED"
    RATE_LIMITED = "RATE_LIMITED"
    INVALID_NAME = "INVALID_NAME"
    INVALID_MODE = "INVALID_MODE"
    INVALID_TTL = "INVALID_TTL"
    INVALID_ARGUMENT = "INVALID_ARGUMENT"
    PERMISSION_DENIED = "PERMISSION_DENIED"
    UNAUTHENTICATED = "UNAUTHENTICATED"
    INTERNAL = "INTERNAL"
    # Outcomes of an acquire or conversion that was not granted.
    HELD = "HELD"
    WAIT_LIMIT_REACHED = "WAIT_LIMIT_REACHED"
    SUSPENDED = "SUSPENDED"
    CANCELLED = "CANCELLED"
    DEADLOCK_VICTIM = "DEADLOCK_VICTIM"
    REVOKED = "REVOKED"
    # Errors detected by the client.
    UNAVAILABLE = "UNAVAILABLE"
    CIRCUIT_OPEN = "CIRCUIT_OPEN"
    FORKED = "FORKED"
    REDIRECT_REFUSED = "REDIRECT_REFUSED"
    LOST = "LOST"
    RELEASED = "RELEASED"
    CLOSED = "CLOSED"


class LostReason(enum.StrEnum):
    """Why a lock was lost."""

    EXPIRED = "expired"
    """The session, lease or `max_hold` expired, according to the server or the local clock."""
    REVOKED = "revoked"
    """An administrator revoked the grant or its session."""
    VICTIM = "victim"
    """The owner was a deadlock victim and had chosen `DeadlockAction.RELEASE_OWNER`."""
    CLOSED = "closed"
    """The client, or its session, was closed while the lock was held."""
    FORKED = "forked"
    """The cluster was replaced or restored, or this process is a forked child of the holder."""


class HoldfastError(Exception):
    """The base class of all client errors. Errors can be copied and pickled.

    Subclasses exist only for the failures that programs commonly handle. Use `reason` for the rest.
    """

    reason: Reason = Reason.INTERNAL
    """The machine-readable cause."""
    hint: str
    """A suggested fix, or empty."""
    field: str
    """For `InvalidArgumentError`: the name of the invalid argument."""
    limit: str
    """A description of the limit that was exceeded, or empty."""
    retry_after: float
    """The server's suggested retry delay in seconds, or 0."""
    ended: str
    """The API's `EndReason` name, such as `REVOKED`, if the session or grant has ended."""
    position: int
    """The last reported position in the wait queue, or 0 if the request was not queued."""
    blockers: tuple[Blocker, ...]
    """The first 16 blockers of the request, as last reported."""
    blockers_total: int
    """The total number of blockers."""
    cycle: tuple[CycleStep, ...]
    """For `DeadlockVictimError`: the waits that formed the deadlock."""

    def __init__(
        self,
        message: str = "",
        reason: Reason | None = None,
        *,
        hint: str = "",
        field: str = "",
        limit: str = "",
    ) -> None:
        self.reason = Reason(reason or self.reason)  # Celery restores `args` from JSON.
        super().__init__(message, self.reason)
        self.message, self.hint, self.field, self.limit = message, hint, field, limit
        self.retry_after = 0.0
        self.ended = ""
        self.position = 0
        self.blockers = ()
        self.blockers_total = 0
        self.cycle = ()
        self._leader = ""  # for NOT_LEADER: the leader's URL
        self._home = b""  # for WRONG_CLUSTER: the NamespaceHome, encoded so that it can be pickled
        self._permanent = False  # for INTERNAL: retrying cannot help
        self._unreachable = False  # the error comes from the network, not from the server
        self._timed_out = False  # the network failure was a timeout
        self._unsent = False  # the request never left this process

    @property
    def message(self) -> str:
        """A human-readable description."""
        return self._message

    @message.setter
    def message(self, text: str) -> None:
        self._message, self.args = text, (text, self.reason)  # Celery transmits only `args`.

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.message!r}, {self.reason.value})"

    def __str__(self) -> str:
        text = self.message or self.reason.value.lower()
        if isinstance(self.__cause__, Exception):
            text += f": {self.__cause__}"
        return f"{text} (hint: {self.hint})" if self.hint else text


def error(
    reason: Reason,
    message: str = "",
    *,
    cause: BaseException | None = None,
    hint: str = "",
    field: str = "",
    limit: str = "",
) -> HoldfastError:
    """Create an error of the class that corresponds to `reason`."""
    err = _CLASSES.get(reason, HoldfastError)(message, reason, hint=hint, field=field, limit=limit)
    err.__cause__ = cause
    return err


def copy_error[E: HoldfastError](e: E) -> E:
    """Copy a stored error before raising it. A shared instance would accumulate tracebacks."""
    err = copy.copy(e)
    err.__cause__, err.__traceback__ = e.__cause__, None
    return err


class InvalidArgumentError(HoldfastError, ValueError):
    """An argument is missing, malformed or out of range; `field` names it.

    The reason is `INVALID_ARGUMENT`, `INVALID_NAME`, `INVALID_MODE` or `INVALID_TTL`.
    """

    reason = Reason.INVALID_ARGUMENT


class UnavailableError(HoldfastError):
    """No endpoint could serve the request. A later retry may succeed.

    If the reason is `OUTCOME_UNKNOWN`, the request may have taken effect (HF-11.7). If it is
    `SUSPENDED`, a freeze, a move or a recovery kept the lock from being granted within `wait`
    (HF-4.14).
    """

    reason = Reason.UNAVAILABLE


class BusyError(HoldfastError):
    """Another owner kept the lock from being granted within `wait`; see `blockers`.

    The reason is `HELD` if `wait` is 0, and `WAIT_LIMIT_REACHED` otherwise.
    """

    reason = Reason.HELD


class DeadlockVictimError(HoldfastError):
    """The wait was aborted to break a deadlock, which `cycle` describes (HF-8.4)."""

    reason = Reason.DEADLOCK_VICTIM


class LostError(HoldfastError):
    """A held lock was lost. The SDK never reacquires it automatically (HF-11.3)."""

    reason = Reason.LOST
    name: str
    """The lock's names, formatted for display."""
    token: int
    """The fencing token of the lost grant, or 0 if it had ended before `under` could read it."""
    lost_reason: LostReason
    """The cause of the loss."""
    detail: str
    """The administrator's reason for a revocation, or the client's diagnosis."""

    def __init__(
        self,
        name: str = "",
        token: int = 0,
        lost_reason: LostReason = LostReason.EXPIRED,
        detail: str = "",
    ) -> None:
        lost_reason = LostReason(lost_reason)  # Celery restores `args` from JSON.
        subject = f"{name} (token {token})" if token else name
        text = f"{subject} was lost: {lost_reason.value}"
        super().__init__(f"{text}: {detail}" if detail else text)
        self.args = (name, token, lost_reason, detail)  # pickle passes these to __init__
        self.name, self.token, self.lost_reason, self.detail = name, token, lost_reason, detail


_CLASSES: dict[Reason, type[HoldfastError]] = {
    Reason.INVALID_ARGUMENT: InvalidArgumentError,
    Reason.INVALID_NAME: InvalidArgumentError,
    Reason.INVALID_MODE: InvalidArgumentError,
    Reason.INVALID_TTL: InvalidArgumentError,
    Reason.UNAVAILABLE: UnavailableError,
    Reason.NOT_LEADER: UnavailableError,
    Reason.NO_QUORUM: UnavailableError,
    Reason.OUTCOME_UNKNOWN: UnavailableError,
    Reason.SHUTTING_DOWN: UnavailableError,
    Reason.WRONG_CLUSTER: UnavailableError,
    Reason.NAMESPACE_UNAVAILABLE: UnavailableError,
    Reason.CIRCUIT_OPEN: UnavailableError,
    Reason.SUSPENDED: UnavailableError,
    Reason.HELD: BusyError,
    Reason.WAIT_LIMIT_REACHED: BusyError,
    Reason.DEADLOCK_VICTIM: DeadlockVictimError,
}


def has_reason(e: BaseException | None, *reasons: Reason) -> bool:
    return isinstance(e, HoldfastError) and e.reason in reasons


def reached_wait_limit(e: BaseException | None) -> bool:
    """Report whether `e` is an outcome that a request gets when its wait limit expires."""
    return has_reason(e, Reason.WAIT_LIMIT_REACHED, Reason.SUSPENDED)


def closed_error() -> HoldfastError:
    return error(Reason.CLOSED, "the client is closed")


def unsupported_error(message: str) -> HoldfastError:
    """Return the error for a request field that an older server has ignored."""
    e = error(Reason.INTERNAL, message, hint="upgrade every node of the cluster")
    e._permanent = True
    return e


def ended_by_move(e: HoldfastError) -> bool:
    """Report whether a request failed because its namespace is leaving the cluster (HF-11.31)."""
    return e.reason is Reason.SESSION_EXPIRED and e.ended == "MOVED"


def retryable(e: BaseException | None) -> bool:
    """Report whether the same call may succeed later or on another endpoint (HF-11.7)."""
    if not isinstance(e, HoldfastError):
        return False
    if e.reason is Reason.INTERNAL:
        return not e._permanent
    return isinstance(e, UnavailableError) or e.reason in (Reason.RATE_LIMITED, Reason.FORKED)
