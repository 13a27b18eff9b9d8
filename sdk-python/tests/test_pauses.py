"""A session that ends while the client holds nothing does not fail the next acquire (HF-11.40)."""

import asyncio
from collections.abc import Iterator

import pytest

from conftest import fails_with
from holdfast import Client, Reason
from holdfast._runtime.clock import system_clock
from holdfast._session.events import EventListener
from holdfast._session.session import Session


class Clock:
    skipped = 0

    def __call__(self) -> int:
        return system_clock() + self.skipped


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def frozen(url: str, clock: Clock, monkeypatch: pytest.MonkeyPatch) -> Iterator[Client]:
    """A client whose background tasks have not run since it was thawed."""
    monkeypatch.setattr(Session, "check_deadlines", lambda _: None)
    monkeypatch.setattr(EventListener, "run", lambda _: asyncio.sleep(3600))
    client = Client(url, ttl=600, clock=clock)
    yield client
    client.close(release=True)


@pytest.mark.parametrize("wait", [0, 20, None])
@pytest.mark.parametrize("noticed_by", ["clock", "response"])
def test_acquire_opens_a_new_session(
    frozen: Client, other: Client, clock: Clock, name: str, noticed_by: str, wait: float | None
) -> None:
    for _ in range(2):
        before = frozen.session_id()
        if noticed_by == "clock":
            clock.skipped += 601 * 10**9
        else:
            other.admin.revoke_session(before)
        with frozen.lock(name, wait=wait) as handle:
            assert handle.session_id != before


def test_acquire_under_a_lost_handle_fails(frozen: Client, clock: Clock, name: str) -> None:
    with fails_with(Reason.LOST), frozen.lock(name) as outer:
        clock.skipped += 601 * 10**9
        with fails_with(Reason.LOST):
            frozen.lock(f"{name}-inside").acquire()
        frozen.lock(f"{name}-background").acquire(background=True).release()
    frozen.lock(f"{name}-after").acquire(parent=outer).release()


def test_acquire_fails_if_its_session_held_locks(frozen: Client, other: Client, name: str) -> None:
    handle = frozen.lock(name).acquire()
    other.admin.revoke_session(handle.session_id)
    with fails_with(Reason.SESSION_EXPIRED):
        frozen.lock(f"{name}-next").acquire()
