"""The controls of the test server, and the pytest plugin."""

import asyncio
import subprocess
import sys
from datetime import timedelta
from pathlib import Path
from unittest import mock

import pytest

from conftest import TTL, connect, connect_async, fails_with, listening, run_python
from holdfast import LostReason, Reason
from holdfast.testing import Server
from simulation import Simulation

ROOT = Path(__file__).resolve().parents[2]


def test_hold(server: Server, name: str) -> None:
    name += "/a&b=é"
    with connect(server.url, namespace="held") as client:
        with server.hold(name, shared=True, namespace="held") as hold:
            assert client.lock(name).try_acquire() is None
            server.hold(name, shared=True, namespace="held").release()
            with pytest.raises(RuntimeError, match="not free"):
                server.hold(name, namespace="held")
        hold.release()
        client.lock(name).acquire(wait=0).release()


async def test_advance(server: Server, name: str) -> None:
    async with connect_async(server.url) as client:
        kept = await client.lock(name).acquire()
        leased = await client.lock(f"{name}-leased").acquire(lease=600)
        waiting = asyncio.ensure_future(client.lock(name).acquire(wait=900, background=True))
        while not (await client.get_lock(name)).waiters:
            assert not waiting.done()
        server.advance(timedelta(minutes=15))
        await leased.lost.wait()
        with fails_with(Reason.WAIT_LIMIT_REACHED):
            await waiting
        await kept.renew()
        await kept.release()
    for bad in (-1, float("nan"), float("inf")):
        with pytest.raises(RuntimeError, match="cannot advance time"):
            server.advance(bad)


def test_cut_and_restore(simulation: Simulation, server: Server, name: str) -> None:
    link = server.link()
    with connect(link.url, ttl=120) as client, client.lock(name) as handle:
        link.cut()
        with mock.patch.object(simulation, "server_is_busy", return_value=False):  # It cannot answer.
            simulation.advance(61)
        assert handle.at_risk
        link.restore()
        simulation.advance(20)
        assert not handle.at_risk


def test_advance_ends_a_session_that_is_cut_off(server: Server, name: str) -> None:
    link = server.link()
    with listening(connect(link.url)) as client:
        handle = client.lock(name).acquire()
        link.cut()
        server.advance(TTL)
        server.hold(name).release()
        assert handle.lost.wait()  # The client's own clock has not moved.
        assert handle.lost_reason is LostReason.EXPIRED
        link.restore()
        client.lock(name).acquire().release()


@pytest.mark.realtime
def test_controls_require_a_single_node(cluster: Server) -> None:
    with pytest.raises(RuntimeError, match="require a single node"):
        cluster.link()


@pytest.mark.realtime
def test_plugin_does_not_import_the_sdk() -> None:
    run_python("import sys, pytest_holdfast; assert 'holdfast' not in sys.modules")


@pytest.mark.realtime
def test_example_finds_the_fixtures() -> None:
    example = ROOT / "examples/testing/test_report.py"
    done = subprocess.run(
        [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", str(example)],
        cwd=example.parent,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert (done.returncode, "3 passed" in done.stdout) == (0, True), done.stdout + done.stderr
