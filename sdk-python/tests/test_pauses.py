"""A session that ends while the client holds nothing does not fail the next acquire (HF-11.40)."""

import asyncio
from collections.abc import Iterator

import pytest

from conftest import TTL, connect, eventually, fails_with, in_thread, local_waiters, waiters
from holdfast import Client, Reason
from holdfast._session.events import EventListener
from holdfast._session.session import Session
from simulation import Simulation


@pytest.fixture
def frozen(url: str, monkeypatch: pytest.MonkeyPatch) -> Iterator[Client]:
    """A client whose background tasks have not run since it was thawed."""
    monkeypatch.setattr(Session, "check_deadlines", lambda _: None)
    monkeypatch.setattr(EventListener, "run", lambda _: asyncio.sleep(3600))
    client = connect(url)
    yield client
    client.close(release=True)


@pytest.mark.parametrize("wait", [0, 120, None])
@pytest.mark.parametrize("noticed_by", ["clock", "response"])
def test_acquire_opens_a_new_session(
    frozen: Client, other: Client, simulation: Simulation, name: str, noticed_by: str, wait: float | None
) -> None:
    for _ in range(2):
        before = frozen.session_id()
        if noticed_by == "clock":
            simulation.suspend(TTL + 1)
        else:
            other.admin.revoke_session(before)
        with frozen.lock(name, wait=wait) as handle:
            assert handle.session_id != before


def test_acquire_under_a_lost_handle_fails(frozen: Client, simulation: Simulation, name: str) -> None:
    with fails_with(Reason.LOST), frozen.lock(name) as outer:
        simulation.suspend(TTL + 1)
        with fails_with(Reason.LOST):
            frozen.lock(f"{name}-inside").acquire()
        frozen.lock(f"{name}-background").acquire(background=True).release()
    frozen.lock(f"{name}-after").acquire(parent=outer).release()


def test_acquire_fails_if_its_session_held_locks(frozen: Client, other: Client, name: str) -> None:
    handle = frozen.lock(name).acquire()
    other.admin.revoke_session(handle.session_id)
    with fails_with(Reason.SESSION_EXPIRED):
        frozen.lock(f"{name}-next").acquire()


def test_local_waiters_follow_to_the_new_session(frozen: Client, other: Client, name: str) -> None:
    before, lock = frozen.session_id(), frozen.lock(name, cached=True)
    (session,) = frozen._core.sessions
    other.admin.revoke_session(before)
    submit, sent = session.batcher.submit, []

    def use() -> int:
        with lock as handle:
            return handle.session_id

    session.batcher.submit = lambda op, **_: sent.append(op)  # The others queue behind the first.
    results = [in_thread(use) for _ in range(3)]
    eventually(lambda: local_waiters(frozen) == 2 and len(sent) == 1)
    with session.lock:
        session.batcher.submit = submit
        submit(sent[0])
    assert before not in [result() for result in results]


def test_local_waiters_fail_with_a_queued_request(client: Client, other: Client, name: str) -> None:
    with other.lock(name):
        results = [in_thread(client.lock(name, cached=True).acquire) for _ in range(2)]
        eventually(lambda: (local_waiters(client), waiters(other, name)) == (1, 1))
        (session,) = client._core.sessions
        eventually(lambda: any(op.waiting for op in session.batcher.outstanding()))
        other.admin.revoke_session(session.id)
        for result in results:
            with fails_with(Reason.SESSION_EXPIRED):
                result()
