"""Writes results and events to the runner."""

import asyncio
import os
import threading
from collections.abc import Callable
from typing import Any

from gen.holdfast.conformance.v1 import driver_pb as pb
from protobuf import Oneof
from rows import row

import holdfast
from holdfast import fence

UNSUPPORTED = "UNSUPPORTED"
stdout_lock = threading.Lock()


class Unsupported(Exception):
    """The command is not supported, or refers to an unknown handle."""


class Failed(Exception):
    """The failure that a `Proceed` asks for."""


def write_frame(message: Any) -> None:
    data = message.to_binary()
    with stdout_lock:
        os.write(1, len(data).to_bytes(4, "big") + data)


deliver: Callable[[pb.Report], None] = write_frame  # Scripted mode collects the reports instead.


def send_report(**report: Any) -> None:
    ((kind, value),) = report.items()
    deliver(pb.Report(report=Oneof(kind, value)))


def send_event(kind: str, **fields: Any) -> None:
    send_report(event=pb.Event(kind=pb.EventKind[kind], **fields))


def set_error(e: BaseException, result: pb.Result) -> None:
    result.message = str(e)
    result.reason = type(e).__name__
    if isinstance(e, holdfast.HoldfastError):
        result.reason = e.reason.value
        result.failure = pb.Failure(
            field=e.field,
            limit=e.limit,
            retry_after_ms=round(e.retry_after * 1000),
            position=e.position,
            lost=e.lost_reason.value if isinstance(e, holdfast.LostError) else "",
            blockers=[
                row(
                    kind=b.kind,
                    name=b.name,
                    mode=b.mode.value,
                    session=b.session_id,
                    grant=b.grant_id,
                )
                for b in e.blockers
            ],
            cycle=[
                row(session=s.session_id, name=s.claim.name, mode=s.claim.mode.value)
                for s in e.cycle
            ],
            unavailable=isinstance(e, holdfast.UnavailableError),
        )
    elif isinstance(e, (asyncio.CancelledError, TimeoutError)):
        result.reason = "CANCELLED"
    elif isinstance(e, fence.StaleError):
        result.reason = "STALE"
    elif isinstance(e, Failed):
        result.reason = "FAILED"
    elif isinstance(e, Unsupported):
        result.reason = UNSUPPORTED
