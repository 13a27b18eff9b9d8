"""Translates the failures of calls into SDK errors (HF-11.10)."""

import errno
from collections.abc import Mapping

from .._errors import HoldfastError, Reason, error
from .._gen.holdfast.v1.errors_pb import Error
from .._protoconv import error_from_proto

# Any other code, including one that a proxy has made up, is UNAVAILABLE.
_BY_CODE = {
    **dict.fromkeys(("invalid_argument", "out_of_range"), Reason.INVALID_ARGUMENT),
    "permission_denied": Reason.PERMISSION_DENIED,
    "unauthenticated": Reason.UNAUTHENTICATED,
    "resource_exhausted": Reason.RATE_LIMITED,
    **dict.fromkeys(("unknown", "internal", "data_loss", "unimplemented"), Reason.INTERNAL),
    **dict.fromkeys(("not_found", "already_exists", "failed_precondition"), Reason.INTERNAL),
}
_CONNECT_ERRORS = {
    errno.ECONNREFUSED,
    errno.ENETUNREACH,
    errno.EHOSTUNREACH,
    errno.EADDRNOTAVAIL,
    errno.EAFNOSUPPORT,
}


class ConnectError(Exception):
    """An error of the Connect protocol. `details` has the encoded messages by their type name."""

    def __init__(self, code: str, message: str, details: Mapping[str, bytes] | None = None) -> None:
        super().__init__(message)
        self.code, self.details = code, details or {}


def translate_error(e: BaseException) -> HoldfastError:
    """Return the SDK error for a failed call. The server's error detail overrides the code."""
    if isinstance(e, HoldfastError):
        return e
    if isinstance(e, TimeoutError):
        timeout = _network_error("timed out waiting for a response", None)
        timeout._timed_out = True
        return timeout
    if not isinstance(e, ConnectError):
        if isinstance(e, OSError):
            return _network_error("the call failed", e)
        return error(Reason.INTERNAL, "the call failed", cause=e)
    message = Error.from_binary(e.details.get("holdfast.v1.Error", b""))
    if int(message.reason) != 0:
        return error_from_proto(message)
    err = error(_BY_CODE.get(e.code, Reason.UNAVAILABLE), "the call failed", cause=e)
    if e.code in ("unimplemented", "not_found"):
        err._permanent = True
        err.hint = "check that the endpoint is a compatible Holdfast server"
    err._unreachable = err.reason is Reason.UNAVAILABLE and e.code not in ("canceled", "aborted")
    return err


def could_not_connect(e: HoldfastError) -> bool:
    """Report whether an attempt failed at once, before it had a connection."""
    return isinstance(e.__cause__, OSError) and e.__cause__.errno in _CONNECT_ERRORS


def may_be_proxy_error(e: HoldfastError) -> bool:
    """Report whether a non-retryable error may come from a proxy in front of a single node.

    If so, the next call should use another endpoint.
    """
    if e.reason is Reason.PERMISSION_DENIED:
        return e.__cause__ is not None  # Holdfast's own policy is the same on every node.
    return e.reason in (Reason.INTERNAL, Reason.UNAUTHENTICATED)


def _network_error(message: str, cause: BaseException | None) -> HoldfastError:
    err = error(Reason.UNAVAILABLE, message, cause=cause)
    err._unreachable = True
    err._timed_out = isinstance(cause, TimeoutError)
    return err
