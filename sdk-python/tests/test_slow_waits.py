"""The warning about an acquire that may wait forever (HF-11.5)."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import eventually, fails_with, waiters
from holdfast import AsyncClient, BusyError, Cancel, Client, Reason
from holdfast._session import slow_waits


@pytest.fixture(autouse=True)
def short_period(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(slow_waits, "WARN_AFTER", 0.03)


def test_pool_under_a_lock_gets_one_warning(
    client: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    def ship(order: str, **options) -> None:
        with client.lock(order, **options):
            pass

    with ThreadPoolExecutor() as pool:
        with client.lock(f"{name}/quiet"), client.lock(f"{name}/a"), client.lock(f"{name}/b/1"):
            jobs = [pool.submit(ship, f"{name}/quiet", background=True)]
            eventually(lambda: waiters(client, f"{name}/quiet"))
            jobs += [pool.submit(ship, f"{name}/a/{n}") for n in range(2)]
            eventually(lambda: waiters(client, f"{name}/a/0") and waiters(client, f"{name}/a/1"))
            jobs += [pool.submit(ship, f"{name}/b")]
            eventually(lambda: f"for {name}/b/1" in caplog.text and f"for {name}/a" in caplog.text)
        for job in jobs:
            job.result()
    assert len(caplog.records) == 2
    assert f"the acquire of {name}/b" in caplog.text


@pytest.mark.parametrize("kind", ["plain", "background", "another client"])
def test_thread_that_waits_for_itself_is_warned(
    client: Client, other: Client, name: str, kind: str, caplog: pytest.LogCaptureFixture
) -> None:
    cancel, handle = Cancel(), client.lock(name).acquire()
    waiter = other if kind == "another client" else client
    with ThreadPoolExecutor() as pool:
        warned = pool.submit(eventually, lambda: f"for {name}, which" in caplog.text)
        warned.add_done_callback(lambda _: cancel.cancel())
        with fails_with(Reason.CANCELLED):
            waiter.lock(name).acquire(background=kind == "background", cancel=cancel)
        warned.result()
    assert handle.held


async def test_background_wait_is_warned_only_in_the_holders_task(
    url: str, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    async with AsyncClient(url) as client, client.lock(name):
        lock = client.lock(name, background=True, wait=0.3)
        with pytest.raises(BusyError):
            await asyncio.create_task(lock.acquire())
        assert not caplog.records
        for _ in range(20):
            if not caplog.records:
                with pytest.raises(BusyError):
                    await lock.acquire()
    assert "the same thread or task" in caplog.text


@pytest.mark.parametrize("background", [False, True])
def test_wait_for_permits_is_not_told_to_reenter(
    client: Client, name: str, background: bool, caplog: pytest.LogCaptureFixture
) -> None:
    cancel, semaphore = Cancel(), client.semaphore(name, 1)
    handle = semaphore.acquire()
    with ThreadPoolExecutor() as pool:
        warned = pool.submit(eventually, lambda: "has waited" in caplog.text)
        warned.add_done_callback(lambda _: cancel.cancel())
        with fails_with(Reason.CANCELLED):
            semaphore.acquire(background=background, cancel=cancel)
        warned.result()
    assert "permits are not reentrant" in caplog.text
    assert "rlock" not in caplog.text
    assert handle.held
