"""Endpoint URLs, and each endpoint's connection pools."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

import holdfast
from holdfast._transport.endpoint import parse_endpoint
from holdfast._transport.transport import CallPolicy
from nodes import TransportHarness, hang, ok


@pytest.mark.parametrize(
    ("text", "base"),
    [
        ("127.0.0.1:7480", "http://127.0.0.1:7480"),
        (" https://a.example/ ", "https://a.example"),
        ("http://[::1]:7480", "http://[::1]:7480"),
        ("https://a/b/", "https://a/b"),
    ],
)
def test_endpoint_is_normalized(text: str, base: str) -> None:
    assert parse_endpoint(text) == base


@pytest.mark.parametrize(
    "text", ["", "ftp://a", "http://", "http://a?b", "http://u@a", "http://a:x", ["http://a"], None]
)
def test_malformed_endpoint_is_rejected(text: Any) -> None:
    with pytest.raises(holdfast.InvalidArgumentError):
        parse_endpoint(text)


async def test_control_calls_use_separate_connections(env: TransportHarness) -> None:
    env.nodes[0].handler = hang
    waiting = asyncio.create_task(env.get())
    await env.nodes[0].received.wait()
    env.nodes[0].handler = ok()
    await env.get(CallPolicy(control=True, bypass_breaker=True))
    waiting.cancel()
    with pytest.raises(asyncio.CancelledError):  # not a HoldfastError
        await waiting


async def test_redials_back_off(env: TransportHarness) -> None:
    node = env.transport.endpoint(env.urls[0])
    redialled: list[int] = []
    node.data.http.redial = lambda: redialled.append(second)
    for second in range(100):
        node.record_failure(second * 10**9, control=False)
    assert redialled == [0, 1, 3, 7, 15, 31, 61, 91]
    node.record_response()
    node.record_failure(200 * 10**9, control=False)
    node.record_failure(201 * 10**9, control=False)
    assert len(redialled) == 10


async def test_only_failed_pool_is_redialled(env: TransportHarness) -> None:
    """Slow batches must not force renewals to reconnect."""
    node = env.transport.endpoint(env.urls[0])
    redialled: list[str] = []
    node.data.http.redial = lambda: redialled.append("data")
    node.control.http.redial = lambda: redialled.append("control")
    node.record_failure(10**9, control=False)
    assert redialled == ["data"]
    node.record_failure(10**9, control=True)
    assert redialled == ["data", "control"]
