"""Releases locks at normal interpreter exit.

`atexit` handlers run after non-daemon threads have finished, but daemon threads and greenlets can still
be inside a critical section. Any handle may have been passed to one, so while they may exist, held
locks are left to expire with the session.

A process that `multiprocessing` has forked ends with `os._exit`, which skips these handlers. It runs
the finalizers of `multiprocessing.util` instead, which can be before it waits for its threads.
"""

import asyncio
import atexit
import os
import sys
import threading
from typing import Any

from .._errors import LostReason, Reason, error
from .._runtime import clock, threads
from .._runtime.engine import Latch
from .._runtime.threads import current_thread, others_may_run
from .._session.session import Session
from .._session.state import OpKind

EXIT_TIMEOUT = 2.0  # seconds, for all clients together

_sessions: dict[Session, int] = {}  # with the ID of the process that opened each
_exiting_thread: object | None = None
_finalizer: Any = None  # of `multiprocessing`
_deferred = False  # whether the `atexit` handler has left the locks to that finalizer


def release_at_exit(session: Session) -> None:
    """Register a session. This also covers clients that were garbage collected with locks held."""

    def forget() -> None:
        _sessions.pop(session, None)

    _sessions[session] = os.getpid()
    session.finished.add(forget)
    _add_finalizer(session)


def _add_finalizer(session: Session) -> None:
    """Replace the finalizer, which is bound to the process that registers it."""
    util: Any = sys.modules.get("multiprocessing.util")
    if not hasattr(util, "Finalize"):  # not imported
        return

    def register(_: object = None) -> None:
        global _finalizer
        if _finalizer is not None:
            _finalizer.cancel()
        _finalizer = util.Finalize(None, _finalize, exitpriority=-sys.maxsize)  # It runs last.

    register()
    # The child of a fork server drops the finalizers that it registered while importing `__main__`.
    util.register_after_fork(session, register)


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
    multiprocessing = sys.modules.get("multiprocessing")
    children = multiprocessing.active_children() if multiprocessing else []
    return bool(_working_threads()) or any(not c.daemon and c.is_alive() for c in children)


def _multiprocessing_exits_later() -> bool:
    """Report whether `multiprocessing` has yet to stop the daemon threads of its queues and pools."""
    util: Any = sys.modules.get("multiprocessing.util")
    return hasattr(util, "is_exiting") and not util.is_exiting()


def _working_threads() -> list[threading.Thread]:
    ending = (threading.main_thread(), threading.current_thread())
    return [t for t in threading.enumerate() if t not in ending and not t.daemon and t.is_alive()]


def _settle(session: Session) -> Latch:
    """Start to cancel the acquires, so that an unused grant leaves no minimum hold (HF-11.26)."""
    with session.lock:
        session.cache.close()  # Idle grants are released even if the session must stay.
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
        session.close_job = session.engine.job(session.close_at_server(abandon=False))
        return session.close_job.done


def _wait(latches: list[Latch | None], deadline: float) -> None:
    for latch in latches:
        if latch is not None:
            waiter = threads.ThreadWaiter()  # does not yield to greenlets
            latch.add(waiter.wake)
            waiter.wait(deadline - clock.monotonic())


def _finalize() -> None:
    """Release the locks once `multiprocessing` has waited for the children of this process."""
    multiprocessing = sys.modules["multiprocessing"]
    is_child = multiprocessing.parent_process() is not None
    if _deferred:
        _release_all()
    elif not is_child or multiprocessing.get_start_method(allow_none=True) == "spawn":
        return  # The `atexit` handler is still to come.
    elif _working_threads():
        # Only the main thread's return ends the idle threads of an executor, so it must not wait.
        threading.Thread(target=_release_after_threads, name="holdfast exit", daemon=False).start()
    else:
        _release_all()


def _release_after_threads() -> None:
    while working := _working_threads():
        working[0].join()
    _release_all(ended=threading.main_thread())


@atexit.register
def _release_all(ended: threading.Thread | None = None) -> None:
    """`ended` is another thread that runs no more code of the application."""
    global _deferred, _exiting_thread
    sessions = [s for s, pid in _sessions.copy().items() if pid == os.getpid()]
    if not sessions:
        return
    alone = not others_may_run(ended)
    if _work_remains() or (not alone and _multiprocessing_exits_later()):
        _deferred = True
        _add_finalizer(sessions[0])
        return
    _exiting_thread = current_thread()
    deadline = clock.monotonic() + EXIT_TIMEOUT
    _wait([_settle(session) for session in sessions], deadline)
    _wait([_close(session, alone=alone) for session in sessions], deadline)
