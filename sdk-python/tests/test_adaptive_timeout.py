"""Attempt timeouts that adapt to a slow cluster."""

import asyncio
from collections.abc import AsyncIterator

import pytest

import holdfast
from holdfast._api.options import DEFAULT_CALL_TIMEOUT
from holdfast._gen.holdfast.v1 import lock_pb
from holdfast._transport import call, endpoint
from holdfast._transport import transport as transport_module
from holdfast._transport.call import CallPolicy
from nodes import TransportHarness, hang, ok


async def test_timeout_grows_after_timeouts_and_recovers(env: TransportHarness) -> None:
    """HF-11.7: retries must not add to the load of a slow server."""
    env.nodes[0].handler = env.nodes[1].handler = hang
    loop = asyncio.get_running_loop()
    for elapsed in (0.05, 0.1, 0.2, 0.2):
        started = loop.time()
        with pytest.raises(holdfast.UnavailableError):
            await env.get(CallPolicy(bypass_breaker=True, timeout=0.05))
        assert loop.time() - started == pytest.approx(elapsed)
    assert env.transport._timeout.scale == 4
    started = loop.time()
    with pytest.raises(holdfast.UnavailableError):
        await env.get(CallPolicy(bypass_breaker=True, timeout=0.05, max_timeout=0.06))
    assert loop.time() - started == pytest.approx(0.06)
    env.nodes[0].handler = env.nodes[1].handler = ok()
    for scale in (2, 1, 1):
        await env.get(CallPolicy(bypass_breaker=True, timeout=30, max_timeout=120))
        assert env.transport._timeout.scale == scale


async def test_stream_open_timeout_is_scaled(env: TransportHarness) -> None:
    env.transport._timeout.scale = 2

    async def silent(stubs: endpoint.Stubs) -> AsyncIterator[lock_pb.GetLockResponse]:
        await asyncio.sleep(60)
        yield lock_pb.GetLockResponse()

    loop = asyncio.get_running_loop()
    started = loop.time()
    with pytest.raises(holdfast.UnavailableError):
        await anext(env.transport.stream(silent))
    assert loop.time() - started == 2 * transport_module.STREAM_OPEN_TIMEOUT


def test_read_timeout_leaves_time_for_second_endpoint() -> None:
    """Otherwise a frozen node could use up the entire call timeout."""
    assert 2 * call.READ.max_timeout <= DEFAULT_CALL_TIMEOUT


async def test_timeout_follows_response_latency(env: TransportHarness) -> None:
    """Growing early avoids a retry storm when many clients would time out together."""
    for took_ms, scale in ((750, 1), (751, 2), (1500, 2), (1501, 4), (750, 4), (749, 2), (374, 1)):

        async def handler(body: bytes, took_ms: int = took_ms) -> tuple[int, str, bytes]:
            env.now += took_ms * 10**6
            return await ok()(body)

        env.nodes[0].handler = handler
        await env.get(CallPolicy(timeout=3))
        assert env.transport._timeout.scale == scale, took_ms
