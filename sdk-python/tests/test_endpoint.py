"""Endpoint URLs, and each endpoint's connection pools."""

import asyncio
import contextlib
import re
from typing import Any
from urllib.parse import urlsplit

import pytest

import holdfast
from conftest import connect_async
from holdfast._transport.call import CallPolicy
from holdfast._transport.endpoint import parse_endpoint
from network import Network
from nodes import TransportHarness, hang, ok


async def test_calls_go_through_a_path_prefix(network: Network, url: str, name: str) -> None:
    target, paths = urlsplit(url), set()

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            while data := await reader.read(65536):
                paths.update(re.findall(rb"^POST (\S+)", data))
                writer.write(data.replace(b"POST /a/locks/", b"POST /"))

    async def proxy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connections.append(asyncio.current_task())
        upstream = await asyncio.open_connection(target.hostname, target.port)
        await asyncio.gather(copy(reader, upstream[1]), copy(upstream[0], writer))

    connections: list[Any] = []
    endpoint = network.listen(proxy).removeprefix("http://") + "/a/locks/"
    async with connect_async(endpoint, follow_leader=False) as client, client.lock(name) as handle:
        await client.admin.request_release(handle.ref)
        assert await handle.release_requested.wait(120)
    await asyncio.gather(*connections)
    assert b"/a/locks/holdfast.v1.SessionService/Events" in paths
    assert all(path.startswith(b"/a/locks/holdfast.v1.") for path in paths)


@pytest.mark.parametrize("text", [["http://a"], None, "http://[1]"])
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
    node = env.transport.endpoints.of(env.urls[0])[0]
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
    node = env.transport.endpoints.of(env.urls[0])[0]
    redialled: list[str] = []
    node.data.http.redial = lambda: redialled.append("data")
    node.control.http.redial = lambda: redialled.append("control")
    node.record_failure(10**9, control=False)
    assert redialled == ["data"]
    node.record_failure(10**9, control=True)
    assert redialled == ["data", "control"]
