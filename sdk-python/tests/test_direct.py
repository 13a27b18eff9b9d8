"""A lone caller sends its own batches, and the engine adopts those that are not routine."""

import asyncio
import errno
import select
import socket
from collections.abc import Callable
from pathlib import Path

import pytest

from conftest import connect_async, eventually, fails_with, in_thread
from holdfast import Client, Reason
from holdfast._gen.holdfast.v1 import errors_pb
from holdfast._runtime.engine import BlockingWait, in_engine
from holdfast._session.session import Session
from holdfast._transport import token_sources
from holdfast._transport.call import CallPolicy
from holdfast._transport.connection import Connection
from holdfast._transport.credentials import Credentials, load_token
from holdfast._transport.direct import MAX_DIRECT_WAIT, ROUTE_LIFETIME
from nodes import TransportHarness, reject_with
from simulation import Simulation

BATCH = CallPolicy(batch=True)


@pytest.fixture
def senders(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Who has sent each batch."""
    found: list[str] = []
    send = Connection.send

    def record(connection: Connection, request: bytes) -> None:
        if b"/Execute " in request:
            found.append("engine" if in_engine() else "caller")
        send(connection, request)

    monkeypatch.setattr(Connection, "send", record)
    return found


@pytest.fixture
def session(client: Client, name: str) -> Session:
    """The session of `client`, whose next batch can be direct."""
    client.lock(name).acquire().release()
    (opened,) = client._core.sessions
    eventually(lambda: opened.listener.started)
    return opened


def while_waiting(monkeypatch: pytest.MonkeyPatch, f: Callable[[], object]) -> None:
    """Call `f` once, as a signal handler would be, while a caller waits for its response."""
    readable = BlockingWait.readable

    async def interrupted(*_: object) -> bool:
        monkeypatch.setattr(BlockingWait, "readable", readable)
        f()
        return True  # If the engine has read the response meanwhile, a poll would only time out.

    monkeypatch.setattr(BlockingWait, "readable", interrupted)


def test_lone_thread_does_not_wake_the_engine(
    client: Client, session: Session, senders: list[str], name: str
) -> None:
    woken: list[object] = []
    session.batcher.schedule_flush = session.direct._adopt = lambda *_: woken.append(1)
    with client.lock(name), client.rlock(name):
        assert client.lock(name).try_acquire(background=True) is None
    assert (senders, woken) == (["caller"] * 5, [])
    assert not client.get_lock(name).holders


async def test_lone_task_sends_its_own_batches(url: str, senders: list[str], name: str) -> None:
    async with connect_async(url) as client:
        for _ in range(2):
            await (await client.lock(name).acquire()).release()
    assert senders == ["engine", "caller", "caller", "caller"]


def test_queued_acquire_is_not_sent_again(
    client: Client, session: Session, other: Client, name: str, request: pytest.FixtureRequest
) -> None:
    held = other.lock(name).acquire()
    senders = request.getfixturevalue("senders")
    result = in_thread(client.lock(name).acquire)
    eventually(lambda: any(op.waiting for op in list(session.batcher.unfinished.values())))
    assert senders == ["caller"]
    held.release()
    result().check()


def test_adopted_batch_counts_from_its_send_time(
    simulation: Simulation,
    client: Client,
    session: Session,
    senders: list[str],
    name: str,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """HF-2.9. The engine completes the batch of a caller that is stuck, without being asked."""
    timings, waiting_since = [], []
    update = session.update_anchor
    session.update_anchor = lambda timing, *rest: (timings.append(timing), update(timing, *rest))

    def stall() -> None:
        waiting_since.append(session.clock())
        simulation.advance(1 + MAX_DIRECT_WAIT / 1e9)  # The engine checks once a second.
        assert session.holds

    while_waiting(monkeypatch, stall)
    client.lock(name).acquire().check()
    assert senders == ["caller"]
    assert timings[0].sent <= waiting_since[0]


def test_broken_connection_is_retried_under_the_same_id(
    client: Client, session: Session, senders: list[str], name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def lose_response() -> None:
        sock = session.direct.batch.call.socket
        select.select([sock], [], [], 120)
        sock.recv(1 << 16)
        sock.shutdown(socket.SHUT_RDWR)

    while_waiting(monkeypatch, lose_response)
    client.lock(name).acquire()
    assert senders == ["caller", "engine"]
    assert [holder.grant.depth for holder in client.get_lock(name).holders] == [1]


@pytest.mark.parametrize("arguments", [(), (errno.ETIMEDOUT, "timed out")])
def test_timeout_error_of_a_signal_handler_reaches_the_caller(
    client: Client,
    session: Session,
    name: str,
    monkeypatch: pytest.MonkeyPatch,
    arguments: tuple[object, ...],
) -> None:
    """It is an OSError, like a failure of the connection."""

    def alarm(_: bytes) -> None:
        raise TimeoutError(*arguments)

    while_waiting(
        monkeypatch, lambda: setattr(session.direct.batch.call._connection.response, "feed", alarm)
    )
    with pytest.raises(TimeoutError):
        client.lock(name).acquire()
    eventually(lambda: not session.batcher.unfinished and not client.get_lock(name).holders)


async def test_cancelled_task_leaves_no_grant(url: str, other: Client, name: str) -> None:
    async with connect_async(url) as client:
        await (await client.lock(name).acquire()).release()
        (session,) = client._core.sessions
        task = asyncio.create_task(client.lock(name).acquire())
        await asyncio.sleep(0)
        assert session.direct.batch is not None
        task.cancel()
        await asyncio.wait([task])
        eventually(lambda: not session.batcher.unfinished and not other.get_lock(name).holders)


async def test_route_is_offered_only_while_nothing_fails(env: TransportHarness) -> None:
    def offered() -> bool:
        call = env.transport.direct_call()
        if call is not None:
            call.intact = True
            call.close()
        return call is not None

    await env.get()
    assert not offered()
    await env.get(BATCH)
    assert offered()
    env.now += ROUTE_LIFETIME
    assert not offered()
    await env.get(BATCH)
    env.nodes[0].handler = reject_with(errors_pb.ErrorReason.NO_QUORUM)
    with fails_with(Reason.NO_QUORUM):
        await env.get()
    assert not offered()
    await env.get(BATCH)
    assert not offered(), "only the engine repays the retry budget"
    for _ in range(10):
        await env.get(BATCH)
    assert offered()


def test_token_file_that_is_due_is_left_to_the_engine(simulation: Simulation, tmp_path: Path) -> None:
    """HF-11.14."""
    (tmp_path / "token").write_text("secret")
    credentials = Credentials(load_token(None, tmp_path / "token"))
    simulation.advance(token_sources.FILE_CHECK_INTERVAL - 0.001)
    assert credentials.peek() == credentials.cached()
    simulation.advance(0.001)
    assert credentials.peek() is None
