"""Endpoint selection, redirects, streams and error handling, against fake nodes."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import socket
from collections.abc import AsyncIterator

import pytest

import holdfast
from holdfast import _checks, _http, _node, _transport
from holdfast._engine import within
from holdfast._gen.holdfast.v1 import errors_pb, lock_pb, types_pb
from holdfast._options import CALL_TIMEOUT
from holdfast._transport import ATTEMPT_TIMEOUT, Kind, Transport
from nodes import Node, drop, hang, ok, refused

READ = Kind()


class World:
    def __init__(self, nodes: list[Node], urls: list[str]) -> None:
        self.nodes, self.urls = nodes, urls
        self.now = 10**12
        self.t = self.transport(urls)

    def transport(self, urls: list[str]) -> Transport:
        return Transport(urls, clock=lambda: self.now, log=logging.getLogger("test"), follow=True,
                         tls=None)

    async def get(self, kind: Kind = READ) -> None:
        request = lock_pb.GetLockRequest(name="a")
        await self.t.once(kind, lambda n: n.lock.get_lock(request))


@pytest.fixture
async def world() -> AsyncIterator[World]:
    nodes = [Node(), Node()]
    made = World(nodes, [await n.begin() for n in nodes])
    yield made
    made.t.close()
    for n in nodes:
        await n.end()
    await asyncio.sleep(0)


async def test_connection_is_used_again(world: World) -> None:
    for _ in range(5):
        await world.get()
    assert (world.nodes[0].calls, world.nodes[0].connections) == (5, 1)
    await asyncio.gather(*(world.get() for _ in range(5)))
    assert world.nodes[0].connections <= 5  # one per call in flight


async def test_control_calls_have_connections_of_their_own(world: World) -> None:
    world.nodes[0].answer = hang
    waiting = asyncio.create_task(world.get())
    await world.nodes[0].asked.wait()
    world.nodes[0].answer = ok()
    await world.get(Kind(control=True, bypass=True))
    waiting.cancel()
    with pytest.raises(asyncio.CancelledError):  # not a HoldfastError
        await waiting


async def test_attempt_ends_in_time(world: World) -> None:
    world.nodes[0].answer = hang
    with pytest.raises(holdfast.UnavailableError, match="no answer in time"):
        await world.get(Kind(timeout=0.05))
    assert ATTEMPT_TIMEOUT > 2  # A node reports a missing quorum within 2 s.


async def test_attempts_that_run_out_of_time_are_given_more(world: World) -> None:
    """HF-11.7: retries must not add to the load of a slow server."""
    world.nodes[0].answer = world.nodes[1].answer = hang
    loop = asyncio.get_running_loop()
    for least in (0.05, 0.1, 0.2, 0.2):
        started = loop.time()
        with pytest.raises(holdfast.UnavailableError):
            await world.get(Kind(bypass=True, timeout=0.05))
        assert loop.time() - started >= least
    assert world.t._slack == 4
    started = loop.time()
    with pytest.raises(holdfast.UnavailableError):
        await world.get(Kind(bypass=True, timeout=0.05, most=0.06))
    assert loop.time() - started >= 0.06
    world.nodes[0].answer = world.nodes[1].answer = ok()
    for slack in (2, 1, 1):
        await world.get(Kind(bypass=True, timeout=30, most=120))
        assert world.t._slack == slack


async def test_streams_have_time_to_begin_while_the_service_is_slow(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_transport, "STREAM_FIRST", 0.05)
    world.t._slack = 4

    async def silent(n: _node.Clients) -> AsyncIterator[lock_pb.GetLockResponse]:
        await asyncio.sleep(60)
        yield lock_pb.GetLockResponse()

    loop = asyncio.get_running_loop()
    started = loop.time()
    with pytest.raises(holdfast.UnavailableError):
        await anext(world.t.stream(silent))
    assert loop.time() - started >= 0.2


async def test_stream_that_falls_silent_is_given_up(world: World) -> None:
    """Only time spent waiting for a message counts as idle."""
    world.t._silence = 0.05

    async def two(n: _node.Clients) -> AsyncIterator[lock_pb.GetLockResponse]:
        yield lock_pb.GetLockResponse()
        yield lock_pb.GetLockResponse()
        await asyncio.sleep(60)

    stream = world.t.stream(two)
    await anext(stream)
    await asyncio.sleep(0.1)  # a slow reader
    await anext(stream)
    with pytest.raises(holdfast.UnavailableError):
        await anext(stream)
    await world.get()
    assert (world.nodes[0].calls, world.nodes[1].calls) == (0, 1)
    assert _transport.STREAM_SILENCE == 2 * 10  # The server sends a message every 10 s.


async def events_at(world: World, node: int) -> asyncio.Task[None]:
    """Open an event stream that stays silent after its first message."""
    begun = asyncio.Event()

    async def events(n: _node.Clients) -> AsyncIterator[lock_pb.GetLockResponse]:
        yield lock_pb.GetLockResponse()
        await asyncio.sleep(60)

    async def read() -> None:
        async for _ in world.t.stream(events, events=True):
            begun.set()

    world.t._leader = world.t.node(world.urls[node])
    reading = asyncio.create_task(read())
    await begun.wait()
    return reading


async def answered_by(world: World, node: int, *, leader: int) -> bool:
    """Call a node, and report whether its response closed the event stream."""
    world.nodes[node].answer = ok(leader=world.urls[leader])
    reading, request = world.t._events, lock_pb.GetLockRequest(name="a")
    assert reading is not None
    await world.t.attempt(world.t.node(world.urls[node]), READ, lambda n: n.lock.get_lock(request))
    world.t.draw_events()
    return reading.left.done()


async def test_events_follow_a_leader_that_answers(world: World) -> None:
    """HF-11.7: moves are rate-limited, because the leader may reject streams."""
    reading = await events_at(world, 0)
    assert not await answered_by(world, 0, leader=1)  # The leader may be unreachable.
    assert not await answered_by(world, 1, leader=0)
    assert await answered_by(world, 1, leader=1)
    await reading
    assert world.t.node(world.urls[0]).trusted(world.now)

    reading = await events_at(world, 0)
    assert not await answered_by(world, 1, leader=1)
    world.now += _transport.DRAW_EVERY
    assert await answered_by(world, 1, leader=1)
    await reading


async def test_events_leave_a_node_that_has_failed(world: World) -> None:
    reading = await events_at(world, 0)
    world.nodes[0].answer = drop
    with pytest.raises(holdfast.UnavailableError):
        await world.get()
    assert await answered_by(world, 1, leader=0)
    await reading


def test_a_read_has_time_to_ask_another_node() -> None:
    """Otherwise a frozen node could use up the entire call timeout."""
    assert 2 * _transport.READ.most <= CALL_TIMEOUT


async def test_attempts_are_given_more_before_they_run_out_of_time(world: World) -> None:
    """Growing early avoids a retry storm when many clients would time out together."""
    for took_ms, slack in ((750, 1), (751, 2), (1500, 2), (1501, 4), (750, 4), (749, 2), (374, 1)):

        async def answer(body: bytes, took_ms: int = took_ms) -> tuple[int, str, bytes]:
            world.now += took_ms * 10**6
            return await ok()(body)

        world.nodes[0].answer = answer
        await world.get(Kind(timeout=3))
        assert world.t._slack == slack, took_ms


async def test_connections_are_given_up_ever_more_rarely(world: World) -> None:
    node = world.t.node(world.urls[0])
    redialled: list[int] = []
    node.data.http.redial = lambda: redialled.append(second)  # type: ignore[method-assign]
    for second in range(100):
        node.failed(second * 10**9, control=False)
    assert redialled == [0, 1, 3, 7, 15, 31, 61, 91]
    node.answered()
    node.failed(200 * 10**9, control=False)
    node.failed(201 * 10**9, control=False)
    assert len(redialled) == 10


async def test_connections_are_given_up_by_kind(world: World) -> None:
    """Slow batches must not force renewals to reconnect."""
    node = world.t.node(world.urls[0])
    redialled: list[str] = []
    node.data.http.redial = lambda: redialled.append("data")  # type: ignore[method-assign]
    node.control.http.redial = lambda: redialled.append("control")  # type: ignore[method-assign]
    node.failed(10**9, control=False)
    assert redialled == ["data"]
    node.failed(10**9, control=True)
    assert redialled == ["data", "control"]


async def test_failure_goes_to_the_next_node(world: World) -> None:
    world.nodes[0].answer = drop
    with pytest.raises(holdfast.UnavailableError) as e:
        await world.get()
    assert isinstance(e.value.__cause__, OSError)
    await world.get()
    assert world.nodes[1].calls == 1


async def test_not_leader_is_followed_at_once(world: World) -> None:
    """HF-11.7."""
    world.nodes[0].answer = refused(errors_pb.ErrorReason.NOT_LEADER, world.urls[1])
    await world.get()
    assert [n.calls for n in world.nodes] == [1, 1]
    await world.get()
    assert [n.calls for n in world.nodes] == [1, 2]  # The leader is cached.


async def test_leader_that_cannot_be_reached_is_not_followed_for_a_while(world: World) -> None:
    world.nodes[0].answer = refused(errors_pb.ErrorReason.NOT_LEADER, world.urls[1])
    world.nodes[1].answer = drop
    with pytest.raises(holdfast.UnavailableError):
        await world.get()
    with pytest.raises(holdfast.NotLeaderError):
        await world.get()
    assert [n.calls for n in world.nodes] == [2, 1]
    world.now += 11 * 10**9
    world.nodes[1].answer = ok()
    await world.get()
    await world.get()
    assert world.nodes[1].calls >= 2


async def test_answers_tell_the_leader(world: World) -> None:
    world.nodes[0].answer = ok(leader=world.urls[1])
    await world.get()
    await world.get()
    assert [n.calls for n in world.nodes] == [1, 1]


async def test_address_of_a_leader_is_checked_before_calls_go_there(world: World) -> None:
    """HF-11.7: the address may be unreachable behind a load balancer."""
    world.t.close()
    world.t = world.transport(world.urls[:1])
    world.nodes[0].answer, world.nodes[1].answer = ok(leader=world.urls[1]), drop

    async def asked_after_two_calls() -> list[int]:
        for _ in range(2):
            await world.get()
            await asyncio.gather(*world.t.checks.running)
        return [n.calls for n in world.nodes]

    assert await asked_after_two_calls() == [2, 1]
    world.now += _checks.CHECK_EVERY
    world.nodes[1].answer = ok()
    assert await asked_after_two_calls() == [4, 2]
    assert await asked_after_two_calls() == [4, 4]


async def test_check_ends_with_the_transport(world: World) -> None:
    t, request = world.transport(world.urls[:1]), lock_pb.GetLockRequest(name="a")
    world.nodes[0].answer, world.nodes[1].answer = ok(leader=world.urls[1]), hang
    await t.once(READ, lambda n: n.lock.get_lock(request))
    (check,) = t.checks.running
    t.close()
    await asyncio.wait({check})
    assert check.cancelled()


async def test_older_epoch_and_other_cluster_are_refused(world: World) -> None:
    """HF-11.7."""
    world.nodes[0].answer = ok(epoch=2)
    await world.get()
    for other in (ok(epoch=1), ok(epoch=2, cluster="d")):
        world.nodes[0].answer = world.nodes[1].answer = other
        with pytest.raises(holdfast.ForkedError):
            await world.get()


async def test_all_breakers_open(world: World) -> None:
    """HF-11.8: renewals and releases are neither blocked nor counted."""
    for n in world.nodes:
        n.answer = drop
    past = Kind(control=True, bypass=True)
    for _ in range(20):
        with pytest.raises(holdfast.UnavailableError):
            await world.get(past)
    for _ in range(10):
        with pytest.raises(holdfast.UnavailableError):
            await world.get()
    with pytest.raises(holdfast.CircuitOpenError):
        await world.get()
    before = sum(n.calls for n in world.nodes)
    for n in world.nodes:
        n.answer = ok()
    await world.get(past)
    assert sum(n.calls for n in world.nodes) == before + 1


async def test_detail_decides_and_never_the_text(world: World) -> None:
    for reason in errors_pb.ErrorReason:
        if reason in (errors_pb.ErrorReason.UNSPECIFIED, errors_pb.ErrorReason.NOT_LEADER):
            continue
        world.t = world.transport(world.urls[:1])
        world.nodes[0].answer = refused(reason)
        with pytest.raises(holdfast.HoldfastError) as e:
            await world.get()
        assert e.value.reason.name == reason.name
        world.t.close()


async def test_encryption_is_not_talked_away() -> None:
    t = Transport(["https://a:1"], clock=lambda: 0, log=logging.getLogger("test"), follow=True,
                  tls=None)
    secure = t.node("https://a:1")
    assert not t._sent_to("http://a:2", secure)
    assert t._sent_to("https://a:2", secure)
    assert not t._sent_to("not a url at all?", secure)


async def test_reader_that_does_not_read_is_not_read_for(world: World) -> None:
    held_up = asyncio.Event()
    event = lock_pb.WatchLocksResponse(
        detail="x" * 60_000, cluster=types_pb.ClusterRef(cluster_id="c", epoch=1)
    ).to_binary()
    chunk = bytes([0]) + len(event).to_bytes(4, "big") + event

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(
            b"HTTP/1.1 200 OK\r\nContent-Type: application/connect+proto\r\n"
            b"Transfer-Encoding: chunked\r\n\r\n"
        )
        for _ in range(2000):
            writer.write(f"{len(chunk):x}\r\n".encode() + chunk + b"\r\n")
            try:
                await within(writer.drain(), 3.0)
            except asyncio.TimeoutError:
                held_up.set()
                break
        writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    t = world.transport([f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"])
    request = lock_pb.WatchLocksRequest()
    async with contextlib.aclosing(t.stream(lambda n: n.lock.watch_locks(request))) as events:
        assert (await events.__anext__()).detail
        await within(_set(held_up), 60)
        for _ in range(10):
            assert (await events.__anext__()).detail  # Reading resumes.
    t.close()
    server.close()


async def _set(event: asyncio.Event) -> None:
    await event.wait()


def test_any_address_of_the_preferred_family_may_come_first() -> None:
    """HF-11.7: a partitioned node accepts connections, so it must not always be first."""
    orders = {tuple(_http._shuffled(["10.0.0.1", "::1", "10.0.0.2"])) for _ in range(100)}
    assert orders == {("10.0.0.1", "10.0.0.2", "::1"), ("10.0.0.2", "10.0.0.1", "::1")}


async def test_address_that_swallows_calls_is_passed(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    port = int(world.urls[0].rsplit(":", 1)[1])
    full = [socket.socket() for _ in range(8)]
    full[0].bind(("127.0.0.2", port))
    full[0].listen(0)
    for other in full[1:]:
        other.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            other.connect(("127.0.0.2", port))
    kind = (socket.AF_INET, socket.SOCK_STREAM, 6, "")

    def two(*_: object, **__: object) -> list[object]:
        return [(*kind, ("127.0.0.2", port)), (*kind, ("127.0.0.1", port))]

    monkeypatch.setattr(socket, "getaddrinfo", two)
    monkeypatch.setattr(_http, "_shuffled", lambda addresses: addresses)
    world.t = world.transport([f"http://two.invalid:{port}"])
    await world.get()
    assert world.nodes[0].calls == 1
    for other in full:
        other.close()


async def test_name_is_resolved_after_the_main_thread_has_returned(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The standard library's executors reject work at that point."""
    monkeypatch.setattr("concurrent.futures.thread._shutdown", True)
    world.t = world.transport([world.urls[0].replace("127.0.0.1", "localhost")])
    await asyncio.gather(*(world.get() for _ in range(3)))
    assert world.nodes[0].calls == 3
    world.t.close()


async def test_call_ends_though_a_fork_has_its_connection_open(world: World) -> None:
    """The server cancels a detached wait only when its connection closes."""
    over = asyncio.Event()

    async def wait(body: bytes) -> tuple[int, str, bytes]:
        reader = readers[0]
        assert await reader.read() == b""
        over.set()
        raise ConnectionError

    readers: list[asyncio.StreamReader] = []
    serve = world.nodes[0]._serve

    async def keep(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        readers.append(reader)
        await serve(reader, writer)

    server = await asyncio.start_server(keep, "127.0.0.1", 0)
    world.t = world.transport([f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"])
    world.nodes[0].answer = wait
    waiting = asyncio.create_task(world.get(Kind(timeout=0)))
    await world.nodes[0].asked.wait()
    (node,) = world.t._known.values()
    (connection,) = node.data.http._all
    assert connection._transport is not None
    of_the_child = os.dup(connection._transport.get_extra_info("socket").fileno())
    waiting.cancel()
    await within(_set(over), 20)
    os.close(of_the_child)
    server.close()


async def test_request_that_cannot_be_sent_says_nothing_about_the_node(world: World) -> None:
    request = lock_pb.GetLockRequest(name="\udcff")
    for _ in range(10):
        with pytest.raises(holdfast.InvalidArgumentError):
            await world.t.once(READ, lambda n: n.lock.get_lock(request))
    assert world.nodes[0].calls == 0
    for _ in range(4):
        world.nodes[0].answer = drop
        with pytest.raises(holdfast.UnavailableError):
            await world.t.once(READ, lambda n: n.lock.get_lock(lock_pb.GetLockRequest(name="a")))
        world.t._next = 0
    with pytest.raises(holdfast.InvalidArgumentError):
        await world.t.once(READ, lambda n: n.lock.get_lock(request))
    world.t._next = 0
    with pytest.raises(holdfast.UnavailableError):
        await world.get()
    assert world.t.node(world.urls[0]).breaker.state() == "open"  # five consecutive failures


async def test_rate_limit_is_kept_for_those_who_give_up(world: World) -> None:
    world.nodes[0].answer = refused(errors_pb.ErrorReason.RATE_LIMITED, code="resource_exhausted")
    for _ in range(2):
        with pytest.raises(holdfast.RateLimitedError):
            await world.get()
    assert isinstance(world.t.last, holdfast.RateLimitedError)
    assert [n.calls for n in world.nodes] == [2, 0]
