"""The part of a session that all of its components use.

`Session` imports its components, so they cannot import it. Each one extends `SessionControl` with
the other components that it calls.
"""

import asyncio
import weakref
from collections.abc import Coroutine
from typing import Any, Protocol

from .._errors import HoldfastError
from .._gen.holdfast.v1 import session_pb, types_pb
from .._transport.call import Timing
from .._transport.transport import Transport
from .state import Hold, Op, SessionContext


class SessionControl(SessionContext, Protocol):
    """The members are documented in `Session`."""

    transport: Transport
    namespace: str
    rtt: int
    early_events: dict[int, session_pb.EventsResponse]
    awaiting_loss_event: weakref.WeakValueDictionary[int, Hold]

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None]: ...
    def update_anchor(
        self, timing: Timing, stamp: types_pb.Stamp | None, deadlines: types_pb.Deadlines | None
    ) -> None: ...
    def check_epoch(self, ref: types_pb.ClusterRef | None) -> None: ...
    def handle_error(self, e: HoldfastError) -> None: ...
    def ended_by_server(self, ended: str, detail: str) -> None: ...


class Listener(Protocol):
    """The methods of `EventListener` that the batcher uses."""

    def on_response(self) -> None: ...
    def will_deliver_outcome(self, op: Op) -> bool: ...


class Outcomes(Protocol):
    """The method of `OutcomeHandler` that the batcher uses."""

    def on_result(self, op: Op, result: Any) -> None: ...


class Orphans(Protocol):
    """The method of `OrphanReaper` that the batcher uses."""

    def start(self) -> None: ...


class Direct(Protocol):
    """The members of `DirectSender` that the batcher uses."""

    @property
    def batch(self) -> object: ...
    def start(self, op: Op) -> bool: ...
    def watch(self) -> None: ...
