"""Releases locks at normal interpreter exit.

`atexit` handlers run after non-daemon threads have finished, but daemon threads and greenlets can still
be inside a critical section. Any handle may have been passed to one, so while they may exist, held
locks are left to expire with the session.
"""

from __future__ import annotations

import asyncio
import atexit
import os
import sys
import threading
import time

from .._errors import LostReason, Reason, error
from .._runtime.engine import Latch
from .._runtime.threads import ThreadWaiter, current_thread, others_may_run
from .._session.session import Session
from .._session.state import OpKind

EXIT_TIMEOUT = 2.0  # seconds, for all clients together

_sessions: dict[Session, int] = {}  # with the ID of the process that opened each
_exiting_thread: object | None = None


def release_at_exit(session: Session) -> None:
    """Register a session. This also covers clients that were garbage collected with locks held."""

    def forget() -> None:
        _sessions.pop(session, None)

    _sessions[session] = os.getpid()
    session.finished.add(forget)


def stop_if_exiting() -> None:
    """End a daemon thread silently instead of granting it a lock that would never be released."""
    if _exiting_thread is None or _exiting_thread is current_thread():
        return
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        raise SystemExit from None
    raise asyncio.CancelledError


def _work_remains() -> bool:
    """Report whether non-daemon threads or processes are still running.

    Ctrl-C interrupts the wait for threads, and multiprocessing joins its children in an `atexit`
    handler that may run after this one.
    """
    threads = [t for t in threading.enumerate() if t is not threading.main_thread()]
    multiprocessing = sys.modules.get("multiprocessing")
    children = multiprocessing.active_children() if multiprocessing else []
    return any(not w.daemon and w.is_alive() for w in [*threads, *children])


def _settle(session: Session) -> Latch:
    """Start to cancel the acquires, so that an unused grant leaves no minimum hold (HF-11.26)."""
    with session.lock:
        for op in session.batcher.outstanding():
            if op.kind is OpKind.ACQUIRE:
                session.batcher.abandon(op)
    return session.engine.job(session.settle()).done


def _close(session: Session, *, alone: bool) -> Latch | None:
    """Start to close the session, if that is safe. Return a latch that signals completion."""
    with session.lock:
        handles = list(session.handles())
        if session.ended is not None or (handles and not alone):
            return None
        for state in handles:
            state.released = True
            state.hold.handles.discard(state)  # this is a release: on_lost must not fire
        detail = "the interpreter is exiting"
        session.end(error(Reason.CLOSED, detail), LostReason.CLOSED, detail)
        return session.engine.job(session.close_at_server(abandon=False)).done


def _wait(latches: list[Latch | None], deadline: float) -> None:
    for latch in latches:
        if latch is not None:
            waiter = ThreadWaiter()  # does not yield to greenlets
            latch.add(waiter.wake)
            waiter.wait(deadline - time.monotonic())


@atexit.register
def _release_all() -> None:
    global _exiting_thread
    sessions = [s for s, pid in _sessions.copy().items() if pid == os.getpid()]
    if not sessions or _work_remains():
        return
    _exiting_thread = current_thread()
    alone = not others_may_run()
    deadline = time.monotonic() + EXIT_TIMEOUT
    _wait([_settle(session) for session in sessions], deadline)
    _wait([_close(session, alone=alone) for session in sessions], deadline)
