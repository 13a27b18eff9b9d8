"""What the failures of the RPC library mean."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import TypeVar

from connectrpc.code import Code
from connectrpc.errors import ConnectError

from ._convert import error_in
from ._errors import HoldfastError, InternalError, Reason, error
from ._gen.holdfast.v1.errors_pb import Error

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


def call_error(e: BaseException) -> HoldfastError:
    """Turn the failure of a call into an error of ours.

    By the detail that the server sends; else by what lies beneath, since the client calls whatever
    it does not know unavailable; else by the code.
    """
    if isinstance(e, HoldfastError):
        return e
    if isinstance(e, asyncio.TimeoutError):
        late = _on_the_way("no answer in time", None)
        late._timed_out = True
        return late
    if not isinstance(e, ConnectError):
        if isinstance(e, OSError):
            return _on_the_way("the call failed", e)
        return error(Reason.INTERNAL, "the call failed", cause=e)
    for detail in e.details:
        if detail.type_name == "holdfast.v1.Error":
            message = Error.from_binary(detail.message_bytes)
            if int(message.reason) != 0:
                return error_in(message)
    cause = e.__cause__
    if isinstance(cause, (OSError, asyncio.TimeoutError)):
        return _on_the_way("the call failed", cause)
    made = error(_BY_CODE.get(e.code, Reason.INTERNAL), "the call failed", cause=e)
    if isinstance(made, InternalError) and e.code in (Code.UNIMPLEMENTED, Code.NOT_FOUND):
        made._final = True
        made.hint = "does the endpoint serve Holdfast, of this version?"
    made._unreached = e.code in (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED)
    return made


def turned_away(e: HoldfastError) -> bool:
    """Whether a final error may be the word of whoever stands before one node: the next call goes to
    another."""
    return e.reason in (Reason.INTERNAL, Reason.PERMISSION_DENIED, Reason.UNAUTHENTICATED)


V = TypeVar("V")


async def unmasked(asked: Awaitable[V]) -> V:
    """The client disguises a cancelled task as a failed call, which would break time-outs."""
    try:
        return await asked
    except ConnectError as e:
        if isinstance(e.__cause__, asyncio.CancelledError):
            raise e.__cause__ from None
        raise


def _on_the_way(message: str, cause: BaseException | None) -> HoldfastError:
    made = error(Reason.UNAVAILABLE, message, cause=cause)
    made._unreached = True
    made._timed_out = isinstance(cause, asyncio.TimeoutError)
    return made
