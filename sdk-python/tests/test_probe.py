"""HF-11.7: probes move a client away from a node that accepts connections but never responds."""

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import pytest

import holdfast
from conftest import fails_with, until
from fakes import granted
from holdfast import Reason
from holdfast._api.detached import WAIT
from holdfast._errors import has_reason
from holdfast._gen.holdfast.v1 import cluster_pb, errors_pb, lock_pb, session_pb, types_pb
from holdfast._runtime.engine import with_timeout
from holdfast._transport import http, probe
from holdfast._transport import transport as transport_module
from holdfast._transport.call import READ, CallPolicy
from holdfast._transport.credentials import Credentials
from holdfast._transport.transport import Transport
from network import Network
from nodes import FakeNode, Handler, hang, ok, proto, reject_with

PROBE = lock_pb.GetLockRequest(name=transport_module.PROBE_LOCK_NAME, stale=True).to_binary()


class ProbeHarness:
    """Two endpoints. The first hangs on all calls except probes, which go to `probe_handler`."""

    def __init__(self, nodes: list[FakeNode]) -> None:
        self.nodes, self.urls = nodes, [node.url for node in nodes]
        self.now = 10**12
        self.probe_handler: Handler = hang
        self.probes = 0
        self.bodies: list[bytes] = []
        nodes[0].handler = self._handle
        self.transport = self.new_transport(self.urls)

    async def _handle(self, body: bytes) -> tuple[int, str, bytes]:
        if body != PROBE:
            self.bodies.append(body)
            return await hang(body)
        self.probes += 1
        return await self.probe_handler(body)

    def new_transport(self, urls: list[str]) -> Transport:
        log = logging.getLogger("test")
        return Transport(
            urls, clock=lambda: self.now, log=log, follow=False, credentials=Credentials()
        )

    async def get(self, policy: CallPolicy = READ) -> None:
        await self.transport.call_once(
            policy, lambda stubs: stubs.lock.get_lock(lock_pb.GetLockRequest(name="a"))
        )

    async def start(self, policy: CallPolicy) -> asyncio.Task[None]:
        """Start a call and wait until the first node has received it."""
        before, task = len(self.bodies), asyncio.create_task(self.get(policy))
        await until(lambda: len(self.bodies) > before)
        return task

    async def wait_for_probes(self) -> None:
        """Let the probe timer fire several times, then wait for the probes to finish."""
        await asyncio.sleep(5 * probe.LONG_CALL_INTERVAL)
        await asyncio.gather(*self.transport.prober.running)


@pytest.fixture
def no_cluster_probes(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the probes of HF-11.13 away from nodes that expect an exact sequence of calls."""
    monkeypatch.setattr(
        "holdfast._transport.cluster_check.ClusterCheck._probe", lambda *_: asyncio.sleep(0, "")
    )


async def cancel_and_wait(task: asyncio.Task[Any]) -> None:
    assert task.cancel()
    await asyncio.wait({task})


@pytest.fixture
async def env(network: Network) -> AsyncIterator[ProbeHarness]:
    result = ProbeHarness([FakeNode(network), FakeNode(network)])
    yield result
    result.transport.close()


@pytest.mark.usefixtures("no_cluster_probes")
async def test_detached_acquire_fails_over_with_same_nonce(env: ProbeHarness) -> None:
    async def grant(body: bytes) -> tuple[int, str, bytes]:
        if body != PROBE:  # This node is also probed if it responds slowly.
            env.bodies.append(body)
        return await proto(granted(7))(body)

    env.nodes[1].handler = grant
    async with holdfast.AsyncClient(*env.urls) as client:
        assert (await with_timeout(client.acquire_detached("a"), 10)).id == 7
    first, second = env.bodies
    assert first == second


async def test_admin_call_fails_over(env: ProbeHarness) -> None:
    env.nodes[1].handler = proto(cluster_pb.GetStatusResponse(node_id="n2"))
    async with holdfast.AsyncClient(*env.urls) as client:
        assert (await with_timeout(client.admin.status(), 10)).node_id == "n2"


@pytest.mark.parametrize(
    "call",
    [lambda client: client.get_lock("a"), lambda client: client.lock("a").try_acquire()],
    ids=["read", "open"],
)
@pytest.mark.usefixtures("no_cluster_probes")
async def test_calls_with_short_timeouts_fail_over(
    env: ProbeHarness, call: Callable[[holdfast.AsyncClient], Awaitable[object]]
) -> None:
    env.nodes[1].handler = reject_with(errors_pb.ErrorReason.PERMISSION_DENIED)
    async with holdfast.AsyncClient(*env.urls, call_timeout=0.05) as client:
        for _ in range(100):
            with pytest.raises(holdfast.HoldfastError) as e:
                await call(client)
            if has_reason(e.value, Reason.PERMISSION_DENIED):
                return
    pytest.fail("the second endpoint was never called")


async def test_aborted_attempt_does_not_grow_timeout(env: ProbeHarness) -> None:
    with pytest.raises(holdfast.UnavailableError, match="timed out waiting for a response"):
        await with_timeout(env.get(WAIT), 10)
    assert env.transport._timeout.scale == 1
    assert not env.transport.endpoints.of(env.urls[0])[0].aborts


@pytest.mark.parametrize("probe_handler", [ok(), reject_with(errors_pb.ErrorReason.NO_QUORUM)])
async def test_long_waits_continue_on_responsive_endpoint(
    env: ProbeHarness, probe_handler: Handler
) -> None:
    env.probe_handler = probe_handler
    waiting = [await env.start(WAIT) for _ in range(3)]
    for passed, probes in ((0, 1), (probe.PROBE_INTERVAL - 1, 1), (1, 2)):
        env.now += passed
        await env.wait_for_probes()
        assert env.probes == probes
    for task in waiting:
        await cancel_and_wait(task)
    env.now += probe.PROBE_INTERVAL
    await env.wait_for_probes()
    assert env.probes == 2
    assert env.transport.endpoints.rotation()[0].base == env.urls[0]


async def test_refused_probe_does_not_abort_calls(network: Network, env: ProbeHarness) -> None:
    """A node that is shutting down still completes the calls that it has accepted."""
    env.transport.endpoints.of(env.urls[0])[0].next_probe_at = env.now + 1
    waiting = await env.start(WAIT)
    network.refuse(env.urls[0])
    env.now += 1
    await env.wait_for_probes()
    await env.get()
    assert env.nodes[1].calls == 1
    await cancel_and_wait(waiting)


async def test_probe_connect_timeout_aborts_calls(
    env: ProbeHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A frozen node never completes a TLS handshake."""
    env.transport.endpoints.of(env.urls[0])[0].next_probe_at = env.now + 1
    waiting = await env.start(WAIT)
    monkeypatch.setattr(http.ConnectionPool, "_connect", lambda _: hang(b""))
    env.now += 1
    await asyncio.wait([waiting], timeout=10)
    assert isinstance(waiting.exception(), holdfast.UnavailableError)


async def test_sole_endpoint_is_not_probed(env: ProbeHarness) -> None:
    env.transport = env.new_transport(env.urls[:1])
    waiting = await env.start(WAIT)
    await env.wait_for_probes()
    await cancel_and_wait(waiting)
    await env.wait_for_probes()
    assert env.probes == 0


@pytest.mark.usefixtures("no_cluster_probes")
async def test_close_starts_no_probes(env: ProbeHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    probed: list[object] = []

    async def probe_handler(_: Transport, node: object) -> None:
        probed.append(node)

    async def opened(body: bytes) -> tuple[int, str, bytes]:
        env.nodes[0].handler = hang
        deadlines = types_pb.Deadlines(session_ms=60_000)
        result = session_pb.OpenSessionResponse(deadlines=deadlines, stamp=types_pb.Stamp())
        return await proto(result)(body)

    monkeypatch.setattr(Transport, "_probe", probe_handler)
    env.nodes[0].handler = opened
    async with holdfast.AsyncClient(*env.urls) as client:
        trying = asyncio.create_task(client.lock("a").try_acquire())
        await until(lambda: env.nodes[0].calls >= 3)  # OpenSession, Events and Execute
        env.nodes[0].handler = proto(session_pb.CloseSessionResponse())
    with fails_with(Reason.CLOSED):
        await trying
    assert not probed


async def test_concurrent_timeouts_grow_timeout_once(env: ProbeHarness) -> None:
    calls = [env.get(CallPolicy(timeout=0.05)) for _ in range(3)]
    await asyncio.gather(*calls, return_exceptions=True)
    assert env.transport._timeout.scale == 2
