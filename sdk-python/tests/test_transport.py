"""Endpoint selection, redirects, streams and error handling, against fake nodes."""

import asyncio
import logging
from collections.abc import AsyncIterator

import pytest

import holdfast
from conftest import fails_with
from holdfast import Reason
from holdfast._errors import has_reason
from holdfast._gen.holdfast.v1 import errors_pb, lock_pb
from holdfast._transport import endpoint
from holdfast._transport import transport as transport_module
from holdfast._transport.call import ATTEMPT_TIMEOUT, CallPolicy
from holdfast._transport.credentials import Credentials
from holdfast._transport.endpoint import Stubs
from holdfast._transport.transport import Transport
from nodes import READ, TransportHarness, drop, hang, ok, reject_with
from simulation import Simulation


async def test_attempt_times_out(env: TransportHarness) -> None:
    env.nodes[0].handler = hang
    with pytest.raises(holdfast.UnavailableError, match="timed out waiting for a response"):
        await env.get(CallPolicy(timeout=0.05))
    assert ATTEMPT_TIMEOUT > 2  # A node reports a missing quorum within 2 s.


async def test_idle_stream_times_out(simulation: Simulation, env: TransportHarness) -> None:
    """Only time spent waiting for a message counts as idle."""

    async def two(stubs: endpoint.Stubs) -> AsyncIterator[lock_pb.GetLockResponse]:
        yield lock_pb.GetLockResponse()
        yield lock_pb.GetLockResponse()
        await asyncio.sleep(60)

    stream = env.transport.stream(two)
    await anext(stream)
    await asyncio.sleep(60)  # a slow reader
    await anext(stream)
    with pytest.raises(holdfast.UnavailableError):
        await anext(stream)
    assert simulation.now == 60 + transport_module.STREAM_IDLE_TIMEOUT
    await env.get()
    assert (env.nodes[0].calls, env.nodes[1].calls) == (0, 1)
    assert transport_module.STREAM_IDLE_TIMEOUT == 2 * 10  # The server sends a message every 10 s.


async def open_event_stream(env: TransportHarness, node: int) -> asyncio.Task[None]:
    """Open an event stream that stays silent after its first message."""
    started = asyncio.Event()

    async def events(stubs: endpoint.Stubs) -> AsyncIterator[lock_pb.GetLockResponse]:
        yield lock_pb.GetLockResponse()
        await asyncio.sleep(60)

    async def read() -> None:
        async for _ in env.transport.stream(events, events=True):
            started.set()

    env.transport._leader = env.transport.endpoints.of(env.urls[node])[0]
    stream = asyncio.create_task(read())
    await started.wait()
    return stream


async def response_moves_stream(env: TransportHarness, node: int, *, leader: int) -> bool:
    """Call a node, and report whether its response closed the event stream."""
    env.nodes[node].handler = ok(leader=env.urls[leader])
    stream, request = env.transport._events, lock_pb.GetLockRequest(name="a")
    assert stream is not None
    await env.transport.attempt(
        env.transport.endpoints.of(env.urls[node])[0], READ, lambda stubs: stubs.lock.get_lock(request)
    )
    env.transport.move_event_stream()
    return stream.moved.done()


async def test_event_stream_moves_to_responsive_leader(env: TransportHarness) -> None:
    """HF-11.7: moves are rate-limited, because the leader may reject streams."""
    stream = await open_event_stream(env, 0)
    assert not await response_moves_stream(env, 0, leader=1)  # The leader may be unreachable.
    assert not await response_moves_stream(env, 1, leader=0)
    assert await response_moves_stream(env, 1, leader=1)
    await stream
    assert env.transport.endpoints.of(env.urls[0])[0].trusted(env.now)

    stream = await open_event_stream(env, 0)
    assert not await response_moves_stream(env, 1, leader=1)
    env.now += transport_module.STREAM_MOVE_INTERVAL
    assert await response_moves_stream(env, 1, leader=1)
    await stream


async def test_event_stream_leaves_failed_endpoint(env: TransportHarness) -> None:
    stream = await open_event_stream(env, 0)
    env.nodes[0].handler = drop
    with pytest.raises(holdfast.UnavailableError):
        await env.get()
    assert await response_moves_stream(env, 1, leader=0)
    await stream


async def test_failure_rotates_endpoint(env: TransportHarness) -> None:
    env.nodes[0].handler = drop
    with pytest.raises(holdfast.UnavailableError) as e:
        await env.get()
    assert isinstance(e.value.__cause__, OSError)
    await env.get()
    assert env.nodes[1].calls == 1


async def test_unreachable_leader_is_temporarily_ignored(env: TransportHarness) -> None:
    env.nodes[0].handler = reject_with(errors_pb.ErrorReason.NOT_LEADER, env.urls[1])
    env.nodes[1].handler = drop
    with pytest.raises(holdfast.UnavailableError):
        await env.get()
    with fails_with(Reason.NOT_LEADER):
        await env.get()
    assert [node.calls for node in env.nodes] == [2, 1]
    env.now += 11 * 10**9
    env.nodes[1].handler = ok()
    await env.get()
    await env.get()
    assert env.nodes[1].calls >= 2


async def test_leader_hint_in_response_is_followed(env: TransportHarness) -> None:
    env.nodes[0].handler = ok(leader=env.urls[1])
    await env.get()
    await env.get()
    assert [node.calls for node in env.nodes] == [1, 1]


async def test_close_cancels_probes(env: TransportHarness) -> None:
    transport, request = env.new_transport(env.urls[:1]), lock_pb.GetLockRequest(name="a")
    env.nodes[0].handler, env.nodes[1].handler = ok(leader=env.urls[1]), hang
    await transport.call_once(READ, lambda stubs: stubs.lock.get_lock(request))
    (check,) = transport.prober.running
    transport.close()
    await asyncio.wait({check})
    assert check.cancelled()


async def test_older_epoch_and_other_cluster_are_rejected(env: TransportHarness) -> None:
    """HF-11.7."""
    env.nodes[0].handler = ok(epoch=2)
    await env.get()
    for other in (ok(epoch=1), ok(epoch=2, cluster="d")):
        env.nodes[0].handler = env.nodes[1].handler = other
        with fails_with(Reason.FORKED):
            await env.get()


async def test_bypassing_calls_ignore_open_breakers(env: TransportHarness) -> None:
    """HF-11.8: renewals and releases are neither blocked nor counted."""
    for node in env.nodes:
        node.handler = drop
    bypassing = CallPolicy(control=True, bypass_breaker=True)
    for _ in range(20):
        with pytest.raises(holdfast.UnavailableError):
            await env.get(bypassing)
    for _ in range(10):
        with pytest.raises(holdfast.UnavailableError):
            await env.get()
    with fails_with(Reason.CIRCUIT_OPEN):
        await env.get()
    before = sum(node.calls for node in env.nodes)
    for node in env.nodes:
        node.handler = ok()
    await env.get(bypassing)
    assert sum(node.calls for node in env.nodes) == before + 1


async def test_error_reason_comes_from_detail(env: TransportHarness) -> None:
    for reason in errors_pb.ErrorReason:
        if reason in (errors_pb.ErrorReason.UNSPECIFIED, errors_pb.ErrorReason.NOT_LEADER):
            continue
        env.transport = env.new_transport(env.urls[:1])
        env.nodes[0].handler = reject_with(reason)
        with pytest.raises(holdfast.HoldfastError) as e:
            await env.get()
        assert e.value.reason.name == reason.name
        env.transport.close()


async def test_redirect_from_tls_to_plaintext_is_ignored() -> None:
    transport = Transport(
        ["https://a:1"],
        clock=lambda: 0,
        log=logging.getLogger("test"),
        follow=True,
        credentials=Credentials(),
    )
    secure = transport.endpoints.of("https://a:1")[0]
    assert not transport._follow_redirect("http://a:2", secure)
    assert transport._follow_redirect("https://a:2", secure)
    assert not transport._follow_redirect("not a url at all?", secure)


async def test_unsent_request_does_not_affect_breaker(env: TransportHarness) -> None:
    request = lock_pb.GetLockRequest(name="\udcff")
    for _ in range(10):
        with pytest.raises(holdfast.InvalidArgumentError):
            await env.transport.call_once(READ, lambda stubs: stubs.lock.get_lock(request))
    assert env.nodes[0].calls == 0
    for _ in range(4):
        env.nodes[0].handler = drop
        with pytest.raises(holdfast.UnavailableError):
            await env.transport.call_once(
                READ, lambda stubs: stubs.lock.get_lock(lock_pb.GetLockRequest(name="a"))
            )
        env.transport.endpoints.prefer(env.transport.endpoints.configured[0])
    with pytest.raises(holdfast.InvalidArgumentError):
        await env.transport.call_once(READ, lambda stubs: stubs.lock.get_lock(request))
    env.transport.endpoints.prefer(env.transport.endpoints.configured[0])
    with pytest.raises(holdfast.UnavailableError):
        await env.get()
    # five consecutive failures
    assert env.transport.endpoints.of(env.urls[0])[0].breaker.state() == "open"


async def test_rate_limit_is_recorded_without_rotating_endpoint(env: TransportHarness) -> None:
    env.nodes[0].handler = reject_with(
        errors_pb.ErrorReason.RATE_LIMITED, code="resource_exhausted"
    )
    for _ in range(2):
        with fails_with(Reason.RATE_LIMITED):
            await env.get()
    assert has_reason(env.transport.last_error, Reason.RATE_LIMITED)
    assert [node.calls for node in env.nodes] == [2, 0]


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("status", [401, 403, 404])
async def test_proxy_rejection_rotates_endpoint(env: TransportHarness, status: int, stream: bool) -> None:
    """HF-11.7: a proxy in front of one node may reject calls that other nodes accept."""

    async def reject(body: bytes) -> tuple[int, str, bytes]:
        return status, "text/html", b"rejected by proxy"

    async def rpc(stubs: Stubs) -> object:
        return await stubs.lock.get_lock(lock_pb.GetLockRequest(name="a"))

    env.nodes[0].handler = reject
    env.nodes[1].handler = ok(leader=env.urls[0])  # The leader hint points back to the first node.
    renewal = CallPolicy(control=True, bypass_breaker=True)
    watch = env.transport.stream(lambda stubs: stubs.lock.watch_locks(lock_pb.WatchLocksRequest()))
    with pytest.raises(holdfast.HoldfastError):
        await (anext(watch) if stream else env.transport.call_once(renewal, rpc))
    for _ in range(2):
        await env.transport.call_once(renewal, rpc)
