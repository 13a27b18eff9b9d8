"""The HTTP connection pool."""

from __future__ import annotations

import asyncio
import contextlib
import os

import pytest

from holdfast._gen.holdfast.v1 import lock_pb, types_pb
from holdfast._runtime.engine import with_timeout
from holdfast._transport import endpoint
from holdfast._transport.call import CallPolicy
from holdfast._transport.credentials import Credentials
from holdfast._transport.errors import ConnectError
from nodes import TransportHarness


async def test_html_response_to_stream_leaks_no_connection(env: TransportHarness) -> None:
    async def page(_: bytes) -> tuple[int, str, bytes]:
        return 200, "text/html", b"<p>Please log in.</p>"

    env.nodes[0].handler = page
    clients = endpoint.Stubs(env.urls[0], Credentials())
    with pytest.raises(ConnectError, match="text/html"):
        await clients.lock.watch_locks(lock_pb.WatchLocksRequest()).__anext__()
    assert clients.http._all == set(clients.http._idle)
    clients.http.close()


async def test_connection_is_reused(env: TransportHarness) -> None:
    for _ in range(5):
        await env.get()
    assert (env.nodes[0].calls, env.nodes[0].connections) == (5, 1)
    await asyncio.gather(*(env.get() for _ in range(5)))
    assert env.nodes[0].connections <= 5  # one per call in flight


async def test_unread_stream_applies_backpressure(env: TransportHarness) -> None:
    blocked = asyncio.Event()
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
                await with_timeout(writer.drain(), 3.0)
            except asyncio.TimeoutError:
                blocked.set()
                break
        writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    transport = env.new_transport([f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"])
    request = lock_pb.WatchLocksRequest()
    async with contextlib.aclosing(
        transport.stream(lambda stubs: stubs.lock.watch_locks(request))
    ) as events:
        assert (await events.__anext__()).detail
        await with_timeout(wait_for_event(blocked), 60)
        for _ in range(10):
            assert (await events.__anext__()).detail  # Reading resumes.
    transport.close()
    server.close()


async def wait_for_event(event: asyncio.Event) -> None:
    await event.wait()


async def test_dns_works_after_main_thread_returns(
    env: TransportHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The standard library's executors reject work at that point."""
    monkeypatch.setattr("concurrent.futures.thread._shutdown", True)
    env.transport = env.new_transport([env.urls[0].replace("127.0.0.1", "localhost")])
    await asyncio.gather(*(env.get() for _ in range(3)))
    assert env.nodes[0].calls == 3
    env.transport.close()


async def test_cancel_closes_connection_shared_with_forked_child(env: TransportHarness) -> None:
    """The server cancels a detached wait only when its connection closes."""
    closed = asyncio.Event()

    async def wait(body: bytes) -> tuple[int, str, bytes]:
        reader = readers[0]
        assert await reader.read() == b""
        closed.set()
        raise ConnectionError

    readers: list[asyncio.StreamReader] = []
    serve = env.nodes[0]._serve

    async def keep(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        readers.append(reader)
        await serve(reader, writer)

    server = await asyncio.start_server(keep, "127.0.0.1", 0)
    env.transport = env.new_transport([f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"])
    env.nodes[0].handler = wait
    waiting = asyncio.create_task(env.get(CallPolicy(timeout=0)))
    await env.nodes[0].received.wait()
    (node,) = env.transport.endpoints
    (connection,) = node.data.http._all
    child_fd = os.dup(connection.socket.fileno())
    waiting.cancel()
    await with_timeout(wait_for_event(closed), 20)
    os.close(child_fd)
    server.close()
