"""A fake node with replaceable request handlers, for transport tests."""

from __future__ import annotations

import asyncio
import base64
import json
from collections.abc import Awaitable, Callable
from typing import Any

from protobuf import Message

from holdfast._gen.holdfast.v1 import errors_pb, lock_pb, types_pb

Answer = Callable[[bytes], Awaitable[tuple[int, str, bytes]]]


class Node:
    """A minimal HTTP/1.1 server that passes every request body to `handler`."""

    def __init__(self) -> None:
        self.answer: Answer = ok()
        self.calls = 0
        self.asked = asyncio.Event()
        self.connections = 0
        self._serving: set[asyncio.Task[None] | None] = set()  # The loop keeps only weak references.

    async def begin(self) -> str:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        return f"http://127.0.0.1:{self._server.sockets[0].getsockname()[1]}"

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        self._serving.add(asyncio.current_task())
        try:
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                (length,) = [
                    int(line.split(b":")[1])
                    for line in head.split(b"\r\n")
                    if line.lower().startswith(b"content-length:")
                ]
                body = await reader.readexactly(length)
                self.calls += 1
                self.asked.set()
                status, kind, content = await self.answer(body)
                writer.write(
                    f"HTTP/1.1 {status} X\r\nContent-Type: {kind}\r\n"
                    f"Content-Length: {len(content)}\r\n\r\n".encode()
                )
                writer.write(content)
        except (asyncio.IncompleteReadError, ConnectionError):
            pass
        finally:
            writer.close()

    async def end(self) -> None:
        self._server.close()


def ok(*, epoch: int = 1, leader: str = "", cluster: str = "c") -> Answer:
    """Return a handler that responds with an empty lock and the given cluster identity."""
    ref = types_pb.ClusterRef(cluster_id=cluster, epoch=epoch, leader=leader)
    return proto(lock_pb.GetLockResponse(cluster=ref))


def proto(made: Message[Any]) -> Answer:
    async def answer(body: bytes) -> tuple[int, str, bytes]:
        return 200, "application/proto", made.to_binary()

    return answer


def refused(
    reason: errors_pb.ErrorReason, leader: str = "", *, code: str = "unavailable"
) -> Answer:
    detail = errors_pb.Error(reason=reason, message="no", leader=leader).to_binary()
    text = json.dumps({
        "code": code, "message": "no",
        "details": [{"type": "holdfast.v1.Error",
                     "value": base64.b64encode(detail).decode().rstrip("=")}],
    })

    async def answer(body: bytes) -> tuple[int, str, bytes]:
        return 503, "application/json", text.encode()

    return answer


async def hang(body: bytes) -> tuple[int, str, bytes]:
    await asyncio.Event().wait()
    raise AssertionError


async def drop(body: bytes) -> tuple[int, str, bytes]:
    raise ConnectionError
