"""Translates failures of the Connect client into SDK errors (HF-11.10)."""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Awaitable
from typing import TypeVar

from connectrpc.code import Code
from connectrpc.errors import ConnectError

from .._errors import HoldfastError, Reason, error
from .._gen.holdfast.v1.errors_pb import Error
from .._protoconv import error_from_proto

_BY_CODE = {
    Code.INVALID_ARGUMENT: Reason.INVALID_ARGUMENT,
    Code.OUT_OF_RANGE: Reason.INVALID_ARGUMENT,
    Code.PERMISSION_DENIED: Reason.PERMISSION_DENIED,
    Code.UNAUTHENTICATED: Reason.UNAUTHENTICATED,
    Code.RESOURCE_EXHAUSTED: Reason.RATE_LIMITED,
    Code.UNAVAILABLE: Reason.UNAVAILABLE,
    Code.DEADLINE_EXCEEDED: Reason.UNAVAILABLE,
    Code.CANCELED: Reason.UNAVAILABLE,
    Code.ABORTED: Reason.UNAVAILABLE,
}
_CONNECT_ERRORS = {
    errno.ECONNREFUSED,
    errno.ENETUNREACH,
    errno.EHOSTUNREACH,
    errno.EADDRNOTAVAIL,
    errno.EAFNOSUPPORT,
}


def translate_error(e: BaseException) -> HoldfastError:
    """Return the SDK error for a failed call.

    The server's error detail takes precedence, then the underlying exception. The Connect code
    comes last, because the library reports every unrecognized failure as UNAVAILABLE.
    """
    if isinstance(e, HoldfastError):
        return e
    if isinstance(e, asyncio.TimeoutError):
        timeout = _network_error("timed out waiting for a response", None)
        timeout._timed_out = True
        return timeout
    if not isinstance(e, ConnectError):
        if isinstance(e, OSError):
            return _network_error("the call failed", e)
        return error(Reason.INTERNAL, "the call failed", cause=e)
    for detail in e.details:
        if detail.type_name == "holdfast.v1.Error":
            message = Error.from_binary(detail.message_bytes)
            if int(message.reason) != 0:
                return error_from_proto(message)
    cause = e.__cause__
    if isinstance(cause, (OSError, asyncio.TimeoutError)):
        return _network_error("the call failed", cause)
    err = error(_BY_CODE.get(e.code, Reason.INTERNAL), "the call failed", cause=e)
    if err.reason is Reason.INTERNAL and e.code in (Code.UNIMPLEMENTED, Code.NOT_FOUND):
        err._permanent = True
        err.hint = "check that the endpoint is a compatible Holdfast server"
    err._unreachable = e.code in (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED)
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


V = TypeVar("V")


async def unwrap_cancellation(call: Awaitable[V]) -> V:
    """Await a call, restoring the `CancelledError` that Connect wraps in a `ConnectError`."""
    try:
        return await call
    except ConnectError as e:
        if isinstance(e.__cause__, asyncio.CancelledError):
            raise e.__cause__ from None
        raise


def _network_error(message: str, cause: BaseException | None) -> HoldfastError:
    err = error(Reason.UNAVAILABLE, message, cause=cause)
    err._unreachable = True
    err._timed_out = isinstance(cause, asyncio.TimeoutError)
    return err
