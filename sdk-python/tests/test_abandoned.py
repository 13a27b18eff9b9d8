"""Handles that are garbage collected while they are held (HF-11.37)."""

import asyncio
import gc

import pytest

from conftest import connect, connect_async, eventually, in_thread
from holdfast import Client
from simulation import Simulation

TTL = 120.0


def test_lock_stays_for_the_ttl_and_the_lock_delay(
    simulation: Simulation, url: str, other: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    with connect(url, ttl=TTL) as client:
        simulation.collect(client.lock(name).acquire(lock_delay=0.5))
        simulation.advance(TTL + 0.499)
        assert other.get_lock(name).holders
        simulation.advance(0.001)
        other.lock(name).acquire(wait=120).release()
    (warning,) = [r.getMessage() for r in caplog.records if "garbage collected" in r.getMessage()]
    assert f"{name}, acquired at {__file__}:" in warning


async def test_warning_names_the_line_that_created_the_task(
    simulation: Simulation, url: str, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    async with connect_async(url) as client:
        simulation.collect(await asyncio.create_task(client.lock(name).acquire()))
        simulation.advance(1)
    assert f"{name}, acquired at {__file__}:" in caplog.text


def test_close_neither_awaits_nor_releases_it(
    simulation: Simulation, client: Client, other: Client, name: str
) -> None:
    simulation.collect(client.lock(name).acquire())
    client.close(float("inf"))
    assert other.get_lock(name).holders


@pytest.mark.realtime
def test_only_unreachable_handles_are_collected(client: Client, url: str, name: str) -> None:
    signal = client.lock(f"{name}/signal").acquire().lost
    client.lock(f"{name}/callback").acquire().on_lost(lambda _: None)
    rlock, election = client.rlock(f"{name}/rlock"), client.election(f"{name}/election")
    rlock.acquire()
    election.campaign()
    client.lock(f"{name}/dropped").acquire()
    of_ended_thread = client.rlock(f"{name}/thread")
    assert in_thread(lambda: of_ended_thread.acquire().held)()
    async_client = connect_async(url)

    async def forget_a_task() -> None:
        await asyncio.wait([asyncio.create_task(async_client.lock(f"{name}/task").acquire())])

    def kept() -> set[str]:
        gc.collect()
        sessions = *client._core.sessions, *async_client._core.sessions
        states = [state for session in sessions for state in session.handles()]
        return {state.hold.name.rpartition("/")[2] for state in states if not state.abandoned}

    asyncio.run(forget_a_task())
    eventually(lambda: kept().isdisjoint({"dropped", "thread", "task"}))
    assert kept() == {"signal", "callback", "rlock", "election"}
    assert not signal
    asyncio.run(async_client.close(release=True))


@pytest.mark.e2e
def test_collected_client_keeps_its_locks_for_one_ttl(
    simulation: Simulation, url: str, other: Client, name: str
) -> None:
    client = connect(url, ttl=TTL)
    handle = client.lock(name).acquire()
    session_id = handle.session_id
    simulation.collect(handle)
    with pytest.warns(ResourceWarning, match="unclosed client"):
        del client, handle
        gc.collect()
    simulation.advance(TTL - 0.1)
    assert other.get_lock(name).holders
    simulation.advance(0.1)
    other.lock(name).acquire(wait=120).release()
    eventually(lambda: session_id not in {session.id for session in other.list_sessions()})
