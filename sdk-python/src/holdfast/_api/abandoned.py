"""Releases the lock of a handle that was garbage collected while it was held (HF-11.37).

The code under the lock may still be running. The lock therefore stays for as long as it would if the
process had died at that moment: until the session's current deadline, plus the lock delay.
"""

import functools
import logging
import sys
import weakref
from collections.abc import Callable
from types import FrameType

from .._protoconv import duration_from_proto
from .._session.session import session_of
from .._session.state import HandleState
from .telemetry import Telemetry

WARNING_DELAY = 1.0  # seconds; a program that is ending drops its handles before it releases them
_INTERNAL = (f"{__name__.partition('.')[0]}.", "contextlib")

# Calls back when an object is collected, if the result is still referenced then. Tests replace it.
on_collect: Callable[[object, Callable[[object], None]], object] = weakref.ref


def call_site() -> str:
    """Return the application's line that called the SDK, or "" if an event loop did."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        module = frame.f_globals.get("__name__") or ""
        if not module.startswith(_INTERNAL):
            found = not module.startswith("asyncio.")
            return f"{frame.f_code.co_filename}:{frame.f_lineno}" if found else ""
        frame = frame.f_back
    return ""


def watch(
    handle: object, state: HandleState, site: str, log: logging.Logger, telemetry: Telemetry
) -> None:
    """Notice if `handle` is collected before it is released.

    The release drops the weak reference, so that no code runs when a released handle is collected.
    A finalizer would swallow a `KeyboardInterrupt` that arrives during it.
    """
    state.handle = on_collect(handle, functools.partial(_collected, state, site, log, telemetry))


def _collected(
    state: HandleState, site: str, log: logging.Logger, telemetry: Telemetry, _: object
) -> None:
    """Runs on any thread, between any two lines, and so takes no mutex."""
    if state.active:
        state.abandoned = True
        state.hold.session.engine.call_soon(_schedule_release, state, site, log, telemetry)


def _schedule_release(
    state: HandleState, site: str, log: logging.Logger, telemetry: Telemetry
) -> None:
    session = session_of(state.hold)
    delay = max(0.0, (session.renewed_at + session.ttl - session.clock()) / 1e9)
    if state.op is not None:
        delay += duration_from_proto(state.op.request.lock_delay)

    def warn() -> None:
        if state.active:
            log.warning(
                "the handle of %s, acquired at %s, was garbage collected without a release, so the "
                "lock is released after %.0f s; keep the handle, or use a with block",
                state.hold.name,
                site or "an unknown place",
                delay,
            )

    def release() -> None:
        if not state.active:
            return
        state.released = True
        state.dispose()
        if state.run is not None:
            state.run.forget(state)
        telemetry.released(state)

    session.engine.loop.call_later(min(WARNING_DELAY, delay / 2), warn)
    session.engine.loop.call_later(delay, release)
