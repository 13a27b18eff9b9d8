"""A fake node with replaceable request handlers, for transport tests."""

import asyncio
import base64
import json
import logging
from collections.abc import Awaitable, Callable
from typing import Any

from protobuf import Message

from holdfast._gen.holdfast.v1 import errors_pb, lock_pb, types_pb
from holdfast._protoconv import duration_to_proto
from holdfast._transport.call import CallPolicy
from holdfast._transport.credentials import Credentials
from holdfast._transport.transport import Transport
from network import Network

Handler = Callable[[bytes], Awaitable[tuple[int, str, bytes]]]


class FakeNode:
    """A minimal HTTP/1.1 server that passes every request body to `handler`."""

    def __init__(self, network: Network | None, host: str = "127.0.0.1", port: int | None = None) -> None:
        """Without a network, pass `serve` to a real listener."""
        self.url = network.listen(self.serve, host, port) if network else ""
        self.handler: Handler = ok()
        self.calls = 0
        self.last_header = b""
        self.received = asyncio.Event()
        self.connections = 0

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        try:
            while True:
                header = self.last_header = await reader.readuntil(b"\r\n\r\n")
                (length,) = [
                    int(line.split(b":")[1])
                    for line in header.split(b"\r\n")
                    if line.lower().startswith(b"content-length:")
                ]
                body = await reader.readexactly(length)
                self.calls += 1
                self.received.set()
                status, content_type, content = await self.handler(body)
                writer.write(
                    f"HTTP/1.1 {status} X\r\nContent-Type: {content_type}\r\n"
                    f"Content-Length: {len(content)}\r\n\r\n".encode()
                )
                writer.write(content)
        except (asyncio.IncompleteReadError, ConnectionError):
            pass
        finally:
            writer.close()


def ok(*, epoch: int = 1, leader: str = "", cluster: str = "c") -> Handler:
    """Return a handler that responds with an empty lock and the given cluster identity."""
    ref = types_pb.ClusterRef(cluster_id=cluster, epoch=epoch, leader=leader)
    return proto(lock_pb.GetLockResponse(cluster=ref))


def proto(message: Message[Any]) -> Handler:
    async def handler(body: bytes) -> tuple[int, str, bytes]:
        return 200, "application/proto", message.to_binary()

    return handler


def reject_with(
    reason: errors_pb.ErrorReason,
    leader: str = "",
    *,
    code: str = "unavailable",
    retry_after: float | None = None,
) -> Handler:
    detail = errors_pb.Error(
        reason=reason, message="no", leader=leader, retry_after=duration_to_proto(retry_after)
    ).to_binary()
    text = json.dumps(
        {
            "code": code,
            "message": "no",
            "details": [
                {
                    "type": "holdfast.v1.Error",
                    "value": base64.b64encode(detail).decode().rstrip("="),
                }
            ],
        }
    )

    async def handler(body: bytes) -> tuple[int, str, bytes]:
        return 503, "application/json", text.encode()

    return handler


async def hang(body: bytes) -> tuple[int, str, bytes]:
    await asyncio.Event().wait()
    raise AssertionError


async def drop(body: bytes) -> tuple[int, str, bytes]:
    raise ConnectionError


READ = CallPolicy()


class TransportHarness:
    """A transport on a virtual clock, and the fake nodes that it calls."""

    def __init__(self, nodes: list[FakeNode], urls: list[str] | None = None) -> None:
        self.nodes, self.urls = nodes, urls or [node.url for node in nodes]
        self.now = 10**12
        self.transport = self.new_transport(self.urls)

    def new_transport(self, urls: list[str]) -> Transport:
        return Transport(
            urls,
            clock=lambda: self.now,
            log=logging.getLogger("test"),
            follow=True,
            credentials=Credentials(),
        )

    async def get(self, policy: CallPolicy = READ) -> None:
        request = lock_pb.GetLockRequest(name="a")
        await self.transport.call_once(policy, lambda stubs: stubs.lock.get_lock(request))
