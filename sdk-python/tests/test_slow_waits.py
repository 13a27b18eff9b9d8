"""The warning about an acquire that may wait forever (HF-11.5)."""

import asyncio
import contextlib
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import connect_async, eventually, fails_with, waiters
from holdfast import Cancel, Client, Reason
from holdfast._session.slow_waits import WARN_AFTER
from simulation import Simulation

SLOW = 2 * WARN_AFTER


@contextlib.contextmanager
def cancelled_when_slow(simulation: Simulation, client: Client, name: str) -> Iterator[Cancel]:
    """Expect the block to wait for a lock until the token is cancelled."""
    cancel = Cancel()

    def let_time_pass() -> None:
        eventually(lambda: waiters(client, name))
        simulation.advance(SLOW)
        cancel.cancel()

    threading.Thread(target=let_time_pass).start()
    with fails_with(Reason.CANCELLED):
        yield cancel


def test_pool_under_a_lock_gets_one_warning(
    simulation: Simulation, client: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    def ship(order: str, **options) -> None:
        with client.lock(order, **options):
            pass

    with ThreadPoolExecutor() as pool:
        with client.lock(f"{name}/quiet"), client.lock(f"{name}/a"), client.lock(f"{name}/b/1"):
            jobs = [pool.submit(ship, f"{name}/quiet", background=True)]
            jobs += [pool.submit(ship, f"{name}/{order}") for order in ("a/0", "a/1", "b")]
            simulation.advance(WARN_AFTER - 0.001)
            assert not caplog.records
            simulation.advance(SLOW)
        for job in jobs:
            job.result()
    assert len(caplog.records) == 2
    for text in (f"the acquire of {name}/b", f"for {name}/b/1", f"for {name}/a"):
        assert text in caplog.text


@pytest.mark.parametrize("kind", ["plain", "background", "another client"])
def test_thread_that_waits_for_itself_is_warned(
    simulation: Simulation,
    client: Client,
    other: Client,
    name: str,
    kind: str,
    caplog: pytest.LogCaptureFixture,
) -> None:
    handle, waiter = client.lock(name).acquire(), other if kind == "another client" else client
    with cancelled_when_slow(simulation, client, name) as cancel:
        waiter.lock(name).acquire(background=kind == "background", cancel=cancel)
    assert f"for {name}, which" in caplog.text
    assert handle.held


@pytest.mark.parametrize("same_task", [False, True])
async def test_background_wait_is_warned_only_in_the_holders_task(
    simulation: Simulation,
    url: str,
    other: Client,
    name: str,
    same_task: bool,
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with connect_async(url) as client, client.lock(name):
        with cancelled_when_slow(simulation, other, name) as cancel:
            acquire = client.lock(name, background=True).acquire(cancel=cancel)
            await (acquire if same_task else asyncio.create_task(acquire))
    assert ["the same thread or task" in text for text in caplog.messages] == [True] * same_task


@pytest.mark.parametrize("background", [False, True])
def test_wait_for_permits_is_not_told_to_reenter(
    simulation: Simulation,
    client: Client,
    name: str,
    background: bool,
    caplog: pytest.LogCaptureFixture,
) -> None:
    semaphore = client.semaphore(name, 1)
    handle = semaphore.acquire()
    with cancelled_when_slow(simulation, client, name) as cancel:
        semaphore.acquire(background=background, cancel=cancel)
    assert "permits are not reentrant" in caplog.text
    assert "rlock" not in caplog.text
    assert handle.held
