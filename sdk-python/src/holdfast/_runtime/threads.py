"""Threading primitives that work with and without gevent.

The engine always runs on an operating system thread. As a greenlet it would survive a fork, stop
renewing while another greenlet computes, and make its event loop the running loop of every greenlet.
gevent may patch the standard library before or after this module is imported (`gunicorn --preload`),
so every function looks for it when it is called.

A thread waits for time only in `ThreadWaiter` and `wait_readable`, which tests replace.
"""

import _thread
import contextlib
import contextvars
import importlib
import os
import select
import selectors
import sys
import threading
import weakref
from collections.abc import Callable
from typing import Any

_sdk_threads: set[int] = set()
_SDK_MARK = "_holdfast"  # an attribute that identifies a thread before it runs and while it ends


def _gevent_patched() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_anything_patched())


def unpatched(module: str, name: str) -> Any:
    """Return an attribute of a standard module as it was before gevent replaced it."""
    if _gevent_patched():
        return sys.modules["gevent.monkey"].get_original(module, name)
    return getattr(importlib.import_module(module), name)


native_lock: Callable[[], _thread.LockType] = unpatched("_thread", "allocate_lock")
native_rlock: Callable[[], _thread.RLock] = unpatched("_thread", "RLock")
native_local: Callable[[], threading.local] = unpatched("_thread", "_local")
native_ident: Callable[[], int] = unpatched("_thread", "get_ident")
_local = native_local()


class _ThreadIdentity:
    """Identifies a thread. Unlike a thread ID, it is never reused."""

    def __init__(self) -> None:
        self.ident = native_ident()
        _identities.add(weakref.ref(self, _identities.discard))


_identities: set[weakref.ref[_ThreadIdentity]] = set()  # of the live threads that used the SDK


def _current_greenlet() -> Any:
    """Return the current greenlet, or None if it is the main greenlet of its thread."""
    getcurrent = getattr(sys.modules.get("greenlet"), "getcurrent", None)
    current = getcurrent() if getcurrent else None
    return current if current is not None and current.parent is not None else None


def current_thread() -> object:
    """Return a weakly referenceable identity of the current greenlet or thread."""
    greenlet = _current_greenlet()
    if greenlet is not None:
        return greenlet
    if not hasattr(_local, "identity"):
        _local.identity = _ThreadIdentity()
    return _local.identity


def others_may_run(ended: threading.Thread | None = None) -> bool:
    """Report whether the application may have a thread or greenlet besides this one and `ended`.

    `threading` does not know the threads of a host such as uWSGI, so those that have used the SDK are
    added. `sys._current_frames` knows all threads, but crashes after a fork without Python's hooks.
    """
    threads: list[Any] = [*threading.enumerate(), *(ref() for ref in _identities.copy())]
    others = {t.ident for t in threads if t is not None and not hasattr(t, _SDK_MARK)}
    others -= {*_sdk_threads, native_ident()}
    if ended is not None:
        others.discard(ended.ident)
    return bool(others) or "gevent" in sys.modules


def start_thread(name: str, target: Callable[[], None]) -> threading.Thread | None:
    """Start a native daemon thread in an empty context. Under gevent it has no Thread object."""

    def run() -> None:
        _sdk_threads.add(native_ident())
        try:
            contextvars.Context().run(target)
        finally:
            if _gevent_patched():  # patched sockets create a hub, which has file descriptors
                sys.modules["gevent"].get_hub().destroy(destroy_loop=True)
            _sdk_threads.discard(native_ident())

    if _gevent_patched():
        unpatched("_thread", "start_new_thread")(run, ())
        return None
    thread = threading.Thread(target=run, name=name, daemon=True)
    setattr(thread, _SDK_MARK, True)
    thread.start()
    return thread


def host_forks_unsafely() -> bool:
    """Report whether uWSGI will fork this process. A worker hangs if a thread has the GIL then."""
    uwsgi = sys.modules.get("uwsgi")
    if uwsgi is None or not hasattr(uwsgi, "worker_id") or uwsgi.worker_id() != 0:
        return False
    # Without a master, the process that loads the application forks the other workers.
    forks = uwsgi.masterpid() == os.getpid() or (uwsgi.masterpid() == 0 and uwsgi.numproc > 1)
    return forks and not uwsgi.opt.get("py-call-uwsgi-fork-hooks")


def host_has_forked() -> bool:
    """Report whether uWSGI has started a worker. Requires that it is the host."""
    return any(worker["pid"] for worker in sys.modules["uwsgi"].workers())


def forget_threads() -> None:
    """Forget the SDK's threads in a forked child, where new threads reuse their IDs."""
    _sdk_threads.clear()


def new_selector() -> selectors.BaseSelector:
    """Return a selector that blocks the native thread."""
    if not _gevent_patched() or not hasattr(selectors, "PollSelector"):
        return selectors.DefaultSelector()

    class NativePollSelector(selectors.PollSelector):  # gevent removes epoll and kqueue
        _selector_cls = unpatched("select", "poll")

    return NativePollSelector()


def _gevent_hub() -> Any:
    """Return the gevent hub to which the caller must yield while it waits, if any."""
    gevent, current = sys.modules.get("gevent"), _current_greenlet()
    if gevent is None or not (_gevent_patched() or isinstance(current, gevent.Greenlet)):
        return None
    hub = gevent.get_hub()
    return None if hub is current else hub  # a signal handler may run in the hub itself


def may_poll() -> bool:
    """Report whether the caller may wait for a socket itself: it has `poll`, and stalls no greenlet."""
    under_gevent = "gevent" in sys.modules and (_gevent_patched() or _gevent_hub() is not None)
    return hasattr(select, "poll") and not under_gevent


def wait_readable(fd: int, timeout: float) -> bool:
    """Block the native thread for up to `timeout` seconds, until a descriptor has data."""
    poll = select.poll()
    poll.register(fd, select.POLLIN)
    return bool(poll.poll(timeout * 1000))


def on_callers_hub(callback: Callable[[], None]) -> Callable[[], None]:
    """Under gevent, wrap a callback so that it runs in a new greenlet of the main thread."""
    hub = _gevent_hub()
    if hub is None or not hub.main_hub:
        return callback
    return lambda: hub.loop.run_callback_threadsafe(sys.modules["gevent"].spawn, callback)


class ThreadWaiter:
    """Blocks one native thread until any thread calls `wake`."""

    def __init__(self) -> None:
        self._lock = native_lock()
        self._lock.acquire()

    def wake(self) -> None:
        with contextlib.suppress(RuntimeError):  # already woken
            self._lock.release()

    def wait(self, timeout: float | None) -> bool:
        return self._lock.acquire(timeout=-1 if timeout is None else max(0.0, timeout))

    def close(self) -> None:
        pass


class GreenletWaiter:
    """Blocks one greenlet until any thread calls `wake`."""

    def __init__(self, hub: Any) -> None:
        self._event = importlib.import_module("gevent.event").Event()
        self._lock = native_rlock()  # a closed watcher must not be signalled
        self._watcher = hub.loop.async_()  # thread-safe, and keeps the hub from raising LoopExit
        self._watcher.start(self._event.set)

    def wake(self) -> None:
        with self._lock:
            if self._watcher is not None:
                self._watcher.send()

    def wait(self, timeout: float | None) -> bool:
        return bool(self._event.wait(None if timeout is None else max(0.0, timeout)))

    def close(self) -> None:
        with self._lock:
            watcher, self._watcher = self._watcher, None
        watcher.stop()
        watcher.close()


def new_waiter() -> ThreadWaiter | GreenletWaiter:
    """Return a single-use waiter for the caller, who must close it."""
    hub = _gevent_hub()
    return ThreadWaiter() if hub is None else GreenletWaiter(hub)
