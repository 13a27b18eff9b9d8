"""Listings, watches and wait explanations."""

import threading
from collections import deque
from typing import Any

import pytest

import holdfast
from conftest import connect, eventually, in_thread, waiters
from holdfast import Client, Reason
from holdfast._api.reads import EndOfStream, Watcher
from holdfast._errors import error
from holdfast._runtime.engine import BlockingWait, Latch, run_blocking


def test_cancel_ends_watch_and_observe(client: Client, other: Client, name: str) -> None:
    cancel = holdfast.Cancel()
    seen = [threading.Event(), threading.Event()]

    def events() -> None:
        for _ in client.watch(name, cancel=cancel):
            seen[0].set()

    def leaders() -> None:
        for _ in client.election(name).observe(cancel=cancel):
            seen[1].set()

    with other.election(name).campaign("me"):
        threads = [threading.Thread(target=f) for f in (events, leaders)]
        for t in threads:
            t.start()
        assert all(session.wait(120) for session in seen)
    cancel.cancel()
    for t in threads:
        t.join(120)
        assert not t.is_alive()


def test_list_explain_and_status(client: Client, other: Client, name: str) -> None:
    holds = [client.lock(f"{name}/{i}").acquire(metadata=f"m{i}") for i in range(5)]
    listed = list(other.list_locks(name, page_size=2))
    assert [x.name for x in listed] == [name, *(f"{name}/{i}" for i in range(5))]
    assert any(session.id == client.session_id() for session in other.list_sessions(page_size=1))
    waiting = in_thread(lambda: other.lock(f"{name}/0").acquire(wait=120))
    eventually(lambda: waiters(client, f"{name}/0") == 1)
    explanation = client.explain_lock(f"{name}/0")
    assert explanation.waiting
    assert explanation.steps[0].blocker.session_id == client.session_id()
    assert explanation.waiter is not None
    same = client.explain_request(
        explanation.waiter.session_id, explanation.waiter.request_id, stale=True
    )
    assert same.waiting
    for handle in holds:
        handle.release()
    waiting().release()
    status = client.admin.status()
    assert status.healthy
    assert status.leader_id == status.node_id


def test_watch_delivers_events_and_resumes_from_cursor(
    client: Client, other: Client, name: str
) -> None:
    events = other.watch(name)
    assert next(events).kind == "PROGRESS"
    with client.lock(name) as handle:
        granted = next(e for e in events if e.kind != "PROGRESS")
        assert (granted.kind, granted.token) == ("GRANTED", handle.token)
        assert granted.claims == (holdfast.Claim(name),)
    assert next(e for e in events if e.kind != "PROGRESS").kind == "RELEASED"
    events.close()
    resumed = other.watch(name, cursor=granted.cursor)
    assert next(e for e in resumed if e.kind != "PROGRESS").kind == "RELEASED"
    resumed.close()


def test_cancel_takes_precedence_over_buffered_events(url: str, name: str) -> None:
    with connect(url) as client:
        watcher, cancel = Watcher(client._core, name, ""), holdfast.Cancel()
        eventually(lambda: bool(watcher._queue))
        cancel.cancel()
        with pytest.raises(EndOfStream):
            run_blocking(watcher.next(BlockingWait(), cancel))
        watcher.close()


def test_watcher_does_not_miss_wakeup() -> None:
    """A reader that finds the buffer empty just before an append must be woken."""
    watcher = Watcher.__new__(Watcher)
    watcher._arrived = Latch()
    waited_for: list[Latch] = []

    class ObservedQueue(deque[Any]):
        def append(self, item: Any) -> None:
            waited_for.append(watcher._arrived)
            super().append(item)

    watcher._queue = ObservedQueue()
    watcher._put(error(Reason.COMPACTED))
    assert [latch.is_set() for latch in waited_for] == [True]
