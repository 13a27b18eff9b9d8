"""Tracks whether a call that changes state may have taken effect (HF-11.7)."""

import asyncio
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Any

from .._errors import HoldfastError, Reason
from .errors import translate_error

_current: ContextVar[Command | None] = ContextVar("holdfast.command", default=None)


class Command:
    """An RPC that changes state. Its attempts must not overlap."""

    def __init__(self, rpc: Callable[[Any], Awaitable[Any]]) -> None:
        self._rpc = rpc
        self._stopped = False
        self.uncertain = False  # an attempt was sent, and has not been rejected

    async def __call__(self, stubs: Any) -> Any:
        _current.set(self)  # Each attempt has its own task.
        before = self.uncertain
        try:
            return await self._rpc(stubs)
        except Exception as e:
            if translate_error(e).reason not in (Reason.UNAVAILABLE, Reason.OUTCOME_UNKNOWN):
                self.uncertain = before
            raise

    def give_up(self) -> Reason:
        """Prevent further attempts, and return the reason to report. Any thread may call this."""
        self._stopped = True
        return Reason.OUTCOME_UNKNOWN if self.uncertain else Reason.UNAVAILABLE

    def may_have_removed_target(self, e: HoldfastError) -> bool:
        """Report whether an earlier attempt may be why the grant or session is gone."""
        return self.uncertain and e.reason in (Reason.NOT_HOLDER, Reason.SESSION_EXPIRED)


def before_send() -> None:
    """Record that the current task is about to write its request to a connection."""
    command = _current.get()
    if command is not None:
        command.uncertain = True  # Set first, because give_up reads it last.
        if command._stopped:
            raise asyncio.CancelledError
