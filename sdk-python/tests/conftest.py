"""Shared fixtures. Servers run $HOLDFAST_BIN, or else the repository's bin/holdfast.

Every test runs in a `Simulation`, unless it has the mark `realtime`, which also moves it to `make e2e`.
"""

import asyncio
import contextlib
import inspect
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from holdfast import AsyncClient, Client, HoldfastError, Reason
from holdfast.testing import Server
from network import Network
from nodes import FakeNode, TransportHarness
from simulation import HANG_LIMIT, Simulation

os.environ.setdefault("HOLDFAST_BIN", str(Path(__file__).resolve().parents[2] / "bin" / "holdfast"))

TTL = 600.0  # seconds; a server counts them in real time, so a stalled machine must not outlast them

_simulation: Simulation | None = None  # of the current test


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if item.get_closest_marker("realtime"):
            item.add_marker("e2e")


@pytest.fixture(autouse=True)
def _simulate(request: pytest.FixtureRequest) -> None:
    if not request.node.get_closest_marker("realtime"):
        request.getfixturevalue("simulation")


@pytest.fixture
def network(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Network:
    has_server = "server" in request.fixturenames
    return Network(monkeypatch, request.getfixturevalue("server").url if has_server else "")


@pytest.fixture
def simulation(request: pytest.FixtureRequest, network: Network) -> Iterator[Simulation]:
    global _simulation
    with Simulation() as _simulation:
        if "server" in request.fixturenames:
            _simulation.server_is_busy = network.awaits_response
        yield _simulation
    _simulation = None


@pytest.fixture(scope="session")
def server() -> Iterator[Server]:
    with Server() as running:
        yield running


@pytest.fixture
def cluster() -> Iterator[Server]:
    with Server(3) as running:
        yield running


def connect(*endpoints: Any, **options: Any) -> Client:
    return Client(*endpoints, **_patient() | options)


def connect_async(*endpoints: Any, **options: Any) -> AsyncClient:
    return AsyncClient(*endpoints, **_patient() | options)


def _patient() -> dict[str, float]:
    """Return the client options with which real time only detects a hang."""
    return {"ttl": TTL} if _simulation else {"ttl": TTL, "call_timeout": HANG_LIMIT}


@pytest.fixture
def caching(client: Client) -> Client:
    """A client that is ready for recalls."""
    return listening(client)


@pytest.fixture
def url(server: Server) -> str:
    return server.url


@pytest.fixture
def client(url: str) -> Iterator[Client]:
    c = connect(url)
    yield c
    c.close(release=True)


_count = 0


@pytest.fixture
def name() -> str:
    """A lock name that no other test uses."""
    global _count
    _count += 1
    return f"test/{_count}"


def eventually(condition: Callable[[], object]) -> None:
    """Poll until a condition is true."""
    for _ in _attempts():
        if condition():
            return


async def until(condition: Callable[[], object]) -> None:
    """Like `eventually`, but the event loop keeps running, and the condition may be awaitable."""
    for _ in _attempts():
        if await value if inspect.isawaitable(value := condition()) else value:
            return
        await asyncio.sleep(0)


def _attempts() -> Iterator[None]:
    deadline = time.perf_counter() + HANG_LIMIT
    while time.perf_counter() < deadline:
        yield
        _simulation.pause() if _simulation else time.sleep(0.005)
    raise AssertionError("timed out waiting for the condition")


@contextlib.contextmanager
def fails_with(reason: Reason, match: str | None = None) -> Iterator[pytest.ExceptionInfo]:
    with pytest.raises(HoldfastError, match=match) as raised:
        yield raised
    assert raised.value.reason is reason, raised.value


def run_python(program: str, *arguments: str) -> None:
    """Run a program, which must succeed without writing to stderr."""
    done = subprocess.run(
        [sys.executable, "-c", program, *arguments],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, ""), done.stdout + done.stderr


def in_child(f: Callable[[], object]) -> str:
    """Run a function in a forked child. Returns "ok" or a description of the failure."""
    read, write = os.pipe()
    pid = os.fork()
    if pid == 0:
        signal.alarm(int(HANG_LIMIT))  # Kill the child if it hangs.
        try:
            f()
            output = "ok"
        except BaseException as e:
            output = f"{type(e).__name__}: {e}"
        os.write(write, output.encode())
        os._exit(0)
    os.close(write)
    with os.fdopen(read) as pipe:
        output = pipe.read()
    os.waitpid(pid, 0)
    return output or "the child exited without a result"


def open_sockets() -> int:
    """Count this process's open sockets."""
    count = 0
    for fd in os.listdir("/proc/self/fd"):
        with contextlib.suppress(OSError):
            count += os.readlink(f"/proc/self/fd/{fd}").startswith("socket:")
    return count


@pytest.fixture
def other(url: str) -> Iterator[Client]:
    c = connect(url)
    yield c
    c.close(release=True)


def in_thread(f):
    results = []

    def run():
        try:
            results.append(f())
        except BaseException as e:
            results.append(e)

    thread = threading.Thread(target=run)
    thread.start()

    def result():
        thread.join(HANG_LIMIT)
        assert not thread.is_alive()
        if isinstance(results[0], BaseException):
            raise results[0]
        return results[0]

    return result


def listening(client: Client) -> Client:
    """Wait for the client's event stream. It would miss an earlier recall until the reuse deadline."""
    client.session_id()
    eventually(lambda: all(session.listener.started for session in client._core.sessions))
    return client


def local_waiters(client: Client | AsyncClient) -> int:
    """Count the acquires that wait in the client's cache."""
    with client._core.session_lock:
        return sum(len(q.waiters) for s in client._core.sessions for q in s.cache._keys.values())


def waiters(client: Client, name: str) -> int:
    return client.get_lock(name).waiters_total


@pytest.fixture
async def env(network: Network) -> AsyncIterator[TransportHarness]:
    """A transport whose endpoints are two fake nodes."""
    harness = TransportHarness([FakeNode(network), FakeNode(network)])
    yield harness
    harness.transport.close()


@pytest.fixture
async def node(network: Network) -> FakeNode:
    return FakeNode(network)
