"""The HTTP connection pool."""

import asyncio
import contextlib
import os
import socket
import ssl
import subprocess
from pathlib import Path

import pytest

from holdfast import Reason
from holdfast._gen.holdfast.v1 import lock_pb, types_pb
from holdfast._runtime.engine import with_timeout
from holdfast._transport import endpoint
from holdfast._transport.call import CallPolicy
from holdfast._transport.credentials import Credentials
from holdfast._transport.errors import ConnectError, translate_error
from network import Network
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


BODY = lock_pb.GetLockResponse(lock=lock_pb.Lock(name="a")).to_binary()
OK = b"HTTP/1.1 200 OK\r\nContent-Type: application/proto\r\n"
SIZED = OK + b"Content-Length: %d\r\n\r\n" % len(BODY) + BODY
JSON = b"HTTP/1.1 403 No\r\nContent-Type: application/json\r\n\r\n"
RESPONSES = {
    "sized": (SIZED, None),
    "chunked": (OK + b"Transfer-Encoding: chunked\r\n\r\n5\r\n" + BODY + b"\r\n0\r\n\r\n", None),
    "ended by the close": (OK + b"\r\n" + BODY, None),
    "after an interim response": (b"HTTP/1.1 103 Early Hints\r\n\r\n" + SIZED, None),
    "followed by another": (SIZED + SIZED.replace(BODY, BODY[:-1] + b"b"), None),
    "truncated": (SIZED[:-1], Reason.UNAVAILABLE),
    "not a message": (OK + b"\r\n" + BODY[:-1], Reason.INTERNAL),
    "empty": (b"", Reason.UNAVAILABLE),
    "not HTTP": (b"SSH-2.0\r\n", Reason.UNAVAILABLE),
    "endless headers": (OK + b"a: b\r\n" * 30_000 + b"\r\n" + BODY, Reason.UNAVAILABLE),
    "compressed": (OK + b"Content-Encoding: gzip\r\n\r\n" + BODY, Reason.INTERNAL),
    "redirect": (b"HTTP/1.1 307 Moved\r\nLocation: /\r\n\r\n", Reason.INTERNAL),
    "bad gateway": (b"HTTP/1.1 502 Bad Gateway\r\n\r\n<p>", Reason.UNAVAILABLE),
    "a proxy's JSON": (JSON + b'{"details": "denied"}', Reason.PERMISSION_DENIED),
    "broken JSON": (JSON + b"[", Reason.PERMISSION_DENIED),
}


@pytest.mark.parametrize("case", RESPONSES)
async def test_response_of_a_server_that_then_closes(network: Network, case: str) -> None:
    """The second call must notice that the first one's connection is closed."""
    response, reason = RESPONSES[case]
    closed = asyncio.Event()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(response)
        writer.close()
        with contextlib.suppress(ConnectionError):
            await writer.wait_closed()
        closed.set()

    stubs = endpoint.Stubs(network.listen(serve), Credentials())
    for _ in range(2):
        closed.clear()
        try:
            result = (await stubs.lock.get_lock(lock_pb.GetLockRequest())).lock.name
        except (ConnectError, OSError) as e:
            result = translate_error(e).reason
        assert result == (reason or "a")
        await closed.wait()
    stubs.http.close()


@pytest.mark.realtime
async def test_context_that_verifies_in_do_handshake_can_refuse_a_server(tmp_path: Path) -> None:
    """HF-11.11. On macOS and Windows, truststore verifies there instead of in OpenSSL."""

    class Verifier(ssl.SSLObject):
        def do_handshake(self) -> None:
            super().do_handshake()
            raise ssl.SSLCertVerificationError("the system does not trust it")

    for arguments in (["ca"], ["node", "n1", "--host", "127.0.0.1"]):
        command = [os.environ["HOLDFAST_BIN"], "cert", *arguments]
        await asyncio.to_thread(subprocess.run, command, cwd=tmp_path, check=True)
    identity = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    identity.load_cert_chain(tmp_path / "n1/tls.crt", tmp_path / "n1/tls.key")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.sslobject_class = Verifier

    def serve(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0, ssl=identity) as server:
        url = f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        stubs = endpoint.Stubs(url, Credentials(tls=context))
        with pytest.raises(ssl.SSLCertVerificationError, match="does not trust"):
            await stubs.lock.get_lock(lock_pb.GetLockRequest())
        stubs.http.close()


async def test_request_larger_than_the_socket_buffer(env: TransportHarness) -> None:
    await env.get()
    pool = env.transport.endpoints.configured[0].data
    (connection,) = pool.http._all
    connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    await pool.lock.get_lock(lock_pb.GetLockRequest(name="a" * 250_000))
    assert (env.nodes[0].calls, env.nodes[0].connections) == (2, 1)


async def test_connection_is_reused(env: TransportHarness) -> None:
    for _ in range(5):
        await env.get()
    assert (env.nodes[0].calls, env.nodes[0].connections) == (5, 1)
    await asyncio.gather(*(env.get() for _ in range(5)))
    assert env.nodes[0].connections <= 5  # one per call in flight


async def test_unread_stream_applies_backpressure(network: Network, env: TransportHarness) -> None:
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
            except TimeoutError:
                blocked.set()
            except ConnectionError:
                break
        writer.close()

    transport = env.new_transport([network.listen(serve)])
    request = lock_pb.WatchLocksRequest()
    async with contextlib.aclosing(
        transport.stream(lambda stubs: stubs.lock.watch_locks(request))
    ) as events:
        assert (await events.__anext__()).detail
        await with_timeout(wait_for_event(blocked), 60)
        for _ in range(10):
            assert (await events.__anext__()).detail  # Reading resumes.
    transport.close()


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


async def test_cancel_closes_connection_shared_with_forked_child(
    network: Network, env: TransportHarness
) -> None:
    """The server cancels a detached wait only when its connection closes."""
    closed = asyncio.Event()

    async def wait(body: bytes) -> tuple[int, str, bytes]:
        reader = readers[0]
        assert await reader.read() == b""
        closed.set()
        raise ConnectionError

    readers: list[asyncio.StreamReader] = []
    serve = env.nodes[0].serve

    async def keep(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        readers.append(reader)
        await serve(reader, writer)

    env.transport = env.new_transport([network.listen(keep)])
    env.nodes[0].handler = wait
    waiting = asyncio.create_task(env.get(CallPolicy(timeout=0)))
    await env.nodes[0].received.wait()
    (node,) = env.transport.endpoints
    (connection,) = node.data.http._all
    child_fd = os.dup(connection.socket.fileno())
    waiting.cancel()
    await with_timeout(wait_for_event(closed), 20)
    os.close(child_fd)
