"""HF-11.7: probes move a client away from a node that accepts connections but never responds."""

from __future__ import annotations

import asyncio
import dataclasses
import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import pytest
from connectrpc.errors import ConnectError

import holdfast
from fakes import granted
from holdfast import _checks, _http, _node, _transport
from holdfast._detached import WAIT
from holdfast._engine import within
from holdfast._gen.holdfast.v1 import cluster_pb, errors_pb, lock_pb, session_pb, types_pb
from holdfast._transport import READ, Kind, Transport
from nodes import Answer, Node, hang, ok, proto, refused

CHECK = lock_pb.GetLockRequest(name=_transport.CHECK_NAME, stale=True).to_binary()
DOUBT_EVERY = 0.01


class World:
    """Two endpoints. The first hangs on all calls except probes, which go to `probe_handler`."""

    def __init__(self, nodes: list[Node], urls: list[str]) -> None:
        self.nodes, self.urls = nodes, urls
        self.now = 10**12
        self.check: Answer = hang
        self.checks = 0
        self.bodies: list[bytes] = []
        nodes[0].answer = self._answer
        self.t = self.transport(urls)

    async def _answer(self, body: bytes) -> tuple[int, str, bytes]:
        if body != CHECK:
            self.bodies.append(body)
            return await hang(body)
        self.checks += 1
        return await self.check(body)

    def transport(self, urls: list[str]) -> Transport:
        log = logging.getLogger("test")
        return Transport(urls, clock=lambda: self.now, log=log, follow=False, tls=None)

    async def get(self, kind: Kind = READ) -> None:
        await self.t.once(kind, lambda n: n.lock.get_lock(lock_pb.GetLockRequest(name="a")))

    async def begin(self, kind: Kind) -> asyncio.Task[None]:
        """Start a call and wait until the first node has received it."""
        before, task = len(self.bodies), asyncio.create_task(self.get(kind))
        await until(lambda: len(self.bodies) > before)
        return task

    async def looks(self) -> None:
        """Let the probe timer fire several times, then wait for the probes to finish."""
        await asyncio.sleep(5 * DOUBT_EVERY)
        await asyncio.gather(*self.t.checks.running)


@pytest.fixture
def no_cluster_probes(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the probes of HF-11.13 away from nodes that expect an exact sequence of calls."""
    monkeypatch.setattr(
        "holdfast._cluster_check.ClusterCheck._probe", lambda *_: asyncio.sleep(0, "")
    )


async def until(what: Callable[[], object]) -> None:
    for _ in range(4000):
        if what():
            return
        await asyncio.sleep(0.005)
    raise AssertionError("it did not happen")


async def leave(task: asyncio.Task[Any]) -> None:
    assert task.cancel()
    await asyncio.wait({task})


@pytest.fixture
async def world(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[World]:
    monkeypatch.setattr(_checks, "DOUBT_EVERY", DOUBT_EVERY)
    nodes = [Node(), Node()]
    made = World(nodes, [await n.begin() for n in nodes])
    yield made
    made.t.close()
    for n in nodes:
        await n.end()
    await asyncio.sleep(0)


@pytest.fixture
def short_checks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_transport, "CHECK", dataclasses.replace(_transport.CHECK, timeout=0.1))


@pytest.mark.usefixtures("short_checks")
@pytest.mark.usefixtures("no_cluster_probes")
async def test_detached_acquire_goes_on_elsewhere_with_its_nonce(world: World) -> None:
    async def grant(body: bytes) -> tuple[int, str, bytes]:
        if body != CHECK:  # This node is also probed if it responds slowly.
            world.bodies.append(body)
        return await proto(granted(7))(body)

    world.nodes[1].answer = grant
    async with holdfast.AsyncClient(*world.urls) as c:
        assert (await within(c.acquire_detached("a"), 10)).id == 7
    first, second = world.bodies
    assert first == second


@pytest.mark.usefixtures("short_checks")
async def test_call_of_an_operator_goes_on_elsewhere(world: World) -> None:
    world.nodes[1].answer = proto(cluster_pb.GetStatusResponse(node_id="n2"))
    async with holdfast.AsyncClient(*world.urls) as c:
        assert (await within(c.admin.status(), 10)).node_id == "n2"


@pytest.mark.usefixtures("short_checks")
@pytest.mark.parametrize(
    "call", [lambda c: c.get_lock("a"), lambda c: c.lock("a").try_acquire()], ids=["read", "open"]
)
@pytest.mark.usefixtures("no_cluster_probes")
async def test_callers_with_little_patience_get_past(
    world: World, call: Callable[[holdfast.AsyncClient], Awaitable[object]]
) -> None:
    world.nodes[1].answer = refused(errors_pb.ErrorReason.PERMISSION_DENIED)
    async with holdfast.AsyncClient(*world.urls, call_timeout=0.05) as c:
        for _ in range(100):
            with pytest.raises(holdfast.HoldfastError) as e:
                await call(c)
            if isinstance(e.value, holdfast.PermissionDeniedError):
                return
    pytest.fail("the second endpoint was never asked")


@pytest.mark.usefixtures("short_checks")
async def test_attempt_that_is_cut_has_run_out_of_time_but_is_not_slow(world: World) -> None:
    with pytest.raises(holdfast.UnavailableError, match="no answer in time"):
        await within(world.get(WAIT), 10)
    assert world.t._slack == 1
    assert not world.t.node(world.urls[0]).cuts


@pytest.mark.parametrize("check", [ok(), refused(errors_pb.ErrorReason.NO_QUORUM)])
async def test_long_waits_at_a_node_that_answers_go_on(world: World, check: Answer) -> None:
    world.check = check
    waiting = [await world.begin(WAIT) for _ in range(3)]
    for passed, checks in ((0, 1), (_checks.CHECK_EVERY - 1, 1), (1, 2)):
        world.now += passed
        await world.looks()
        assert world.checks == checks
    for task in waiting:
        await leave(task)
    world.now += _checks.CHECK_EVERY
    await world.looks()
    assert world.checks == 2
    assert world.t._next == 0


async def test_refused_connection_cuts_nothing(world: World) -> None:
    """A node that is shutting down still completes the calls that it has accepted."""
    world.t.node(world.urls[0]).check_at = world.now + 1
    waiting = await world.begin(WAIT)
    await world.nodes[0].end()
    world.now += 1
    await world.looks()
    await world.get()
    assert world.nodes[1].calls == 1
    await leave(waiting)


async def test_check_without_a_connection_in_time_cuts(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A frozen node never completes a TLS handshake."""
    world.t.node(world.urls[0]).check_at = world.now + 1
    waiting = await world.begin(WAIT)
    monkeypatch.setattr(_http.Transport, "_connect", lambda _: hang(b""))
    world.now += 1
    await until(waiting.done)
    assert isinstance(waiting.exception(), holdfast.UnavailableError)


async def test_only_endpoint_is_not_checked(world: World) -> None:
    world.t = world.transport(world.urls[:1])
    waiting = await world.begin(WAIT)
    await world.looks()
    await leave(waiting)
    await world.looks()
    assert world.checks == 0


@pytest.mark.usefixtures("no_cluster_probes")
async def test_close_checks_nothing(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    checked: list[object] = []

    async def check(_: Transport, node: object) -> None:
        checked.append(node)

    async def opened(body: bytes) -> tuple[int, str, bytes]:
        world.nodes[0].answer = hang
        deadlines = types_pb.Deadlines(session_ms=60_000)
        made = session_pb.OpenSessionResponse(deadlines=deadlines, stamp=types_pb.Stamp())
        return await proto(made)(body)

    monkeypatch.setattr(Transport, "_check", check)
    world.nodes[0].answer = opened
    async with holdfast.AsyncClient(*world.urls) as c:
        trying = asyncio.create_task(c.lock("a").try_acquire())
        await until(lambda: world.nodes[0].calls >= 3)  # OpenSession, Events and Execute
        world.nodes[0].answer = proto(session_pb.CloseSessionResponse())
    with pytest.raises(holdfast.ClosedError):
        await trying
    assert not checked


async def test_attempts_that_run_out_of_time_together_count_once(world: World) -> None:
    calls = [world.get(Kind(timeout=0.05)) for _ in range(3)]
    await asyncio.gather(*calls, return_exceptions=True)
    assert world.t._slack == 2


async def test_stream_that_is_answered_with_a_page_leaves_no_connection(world: World) -> None:
    """Connect closes such a response without reading its body."""

    async def page(_: bytes) -> tuple[int, str, bytes]:
        return 200, "text/html", b"<p>Please log in.</p>"

    world.nodes[0].answer = page
    clients = _node.Clients(world.urls[0], None)
    with pytest.raises(ConnectError, match="text/html"):
        await clients.lock.watch_locks(lock_pb.WatchLocksRequest()).__anext__()
    assert not clients.http._all
