"""Shared fixtures. Servers run $HOLDFAST_BIN, or else the repository's bin/holdfast."""

import asyncio
import contextlib
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path

import pytest

from holdfast import AsyncClient, Client, HoldfastError, Reason
from holdfast._transport.adaptive_timeout import AdaptiveTimeout
from holdfast.testing import Server
from nodes import FakeNode, TransportHarness

os.environ.setdefault("HOLDFAST_BIN", str(Path(__file__).resolve().parents[2] / "bin" / "holdfast"))


@pytest.fixture(scope="session")
def server() -> Iterator[Server]:
    with Server() as running:
        yield running


@pytest.fixture
def cluster() -> Iterator[Server]:
    with Server(3) as running:
        yield running


@pytest.fixture
def always_direct(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a lone caller send its own batches, however slow this machine is."""
    monkeypatch.setattr("holdfast._session.direct.MAX_DIRECT_WAIT", 600 * 10**9)
    monkeypatch.setattr("holdfast._transport.transport.ROUTE_LIFETIME", 600 * 10**9)
    monkeypatch.setattr(AdaptiveTimeout, "record_response", lambda *_: None)


@pytest.fixture
def unhurried_cache(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the time limits of cached locks from ending a test, however slow this machine is."""
    monkeypatch.setattr("holdfast._session.cache.REUSE_PERIOD", 600 * 10**9)
    monkeypatch.setattr("holdfast._session.cache.MAX_BARGING", 0)
    monkeypatch.setattr("holdfast._api.cached.MAX_LOCAL_WAIT", 600)
    monkeypatch.setattr("holdfast._api.recall.RECALL_TIMEOUT", 600)


@pytest.fixture
def caching(url: str, unhurried_cache: None) -> Iterator[Client]:
    """A client whose cached grants last until something retires them."""
    c = listening(Client(url, ttl=1200))
    yield c
    c.close(release=True)


@pytest.fixture
def url(server: Server) -> str:
    return server.url


@pytest.fixture
def client(url: str) -> Iterator[Client]:
    c = Client(url)
    yield c
    c.close(release=True)


_count = 0


@pytest.fixture
def name() -> str:
    """A lock name that no other test uses."""
    global _count
    _count += 1
    return f"test/{_count}"


def eventually(condition: Callable[[], object], timeout: float = 20.0) -> None:
    """Poll until a condition is true, and fail after `timeout` seconds."""
    deadline = time.monotonic() + timeout
    while not condition():
        assert time.monotonic() < deadline, "timed out waiting for the condition"
        time.sleep(0.005)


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
        signal.alarm(30)  # Kill the child if it hangs.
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
    c = Client(url)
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
        thread.join(30)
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
async def env() -> AsyncIterator[TransportHarness]:
    """A transport whose endpoints are two fake nodes."""
    nodes = [FakeNode(), FakeNode()]
    harness = TransportHarness(nodes, [await node.start() for node in nodes])
    yield harness
    harness.transport.close()
    for node in nodes:
        await node.stop()
    await asyncio.sleep(0)


@pytest.fixture
async def node() -> AsyncIterator[tuple[FakeNode, str]]:
    result = FakeNode()
    yield result, await result.start()
    await result.stop()
