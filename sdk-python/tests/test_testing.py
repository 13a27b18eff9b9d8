"""The controls of the test server, and the pytest plugin."""

import asyncio
import subprocess
import sys
from datetime import timedelta
from pathlib import Path

import pytest

from conftest import eventually, fails_with, run_python
from holdfast import AsyncClient, Client, LostReason, Reason
from holdfast.testing import Server

ROOT = Path(__file__).resolve().parents[2]


def test_hold(server: Server, name: str) -> None:
    name += "/a&b=é"
    with Client(server.url, namespace="held") as client:
        with server.hold(name, shared=True, namespace="held") as hold:
            assert client.lock(name).try_acquire() is None
            server.hold(name, shared=True, namespace="held").release()
            with pytest.raises(RuntimeError, match="not free"):
                server.hold(name, namespace="held")
        hold.release()
        client.lock(name).acquire(wait=0).release()


async def test_advance() -> None:
    with Server() as server:
        async with AsyncClient(server.url) as client:
            kept = await client.lock("kept").acquire()
            leased = await client.lock("leased").acquire(lease=600)
            waiting = asyncio.ensure_future(client.lock("kept").acquire(wait=900, background=True))
            while not (await client.get_lock("kept")).waiters:
                await asyncio.sleep(0.005)
            server.advance(timedelta(minutes=15))
            await asyncio.wait_for(leased.lost.wait(), 10)
            with fails_with(Reason.WAIT_LIMIT_REACHED):
                await asyncio.wait_for(waiting, 10)
            await kept.renew()
            await kept.release()
        for bad in (-1, float("nan"), float("inf")):
            with pytest.raises(RuntimeError, match="cannot advance time"):
                server.advance(bad)


def test_cut_and_restore() -> None:
    with Server() as server:
        link = server.link()
        with Client(link.url, ttl=6) as client:
            handle = client.lock("a").acquire()
            link.cut()
            eventually(lambda: handle.at_risk)
            link.restore()
            eventually(lambda: not handle.at_risk)
            link.cut()
            server.advance(6)
            server.hold("a")
            assert handle.lost.wait(2)  # sooner than the client's own deadline
            assert handle.lost_reason is LostReason.EXPIRED
            link.restore()
            client.lock("b").acquire().release()


def test_controls_require_a_single_node(cluster: Server) -> None:
    with pytest.raises(RuntimeError, match="require a single node"):
        cluster.link()


def test_plugin_does_not_import_the_sdk() -> None:
    run_python("import sys, pytest_holdfast; assert 'holdfast' not in sys.modules")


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
