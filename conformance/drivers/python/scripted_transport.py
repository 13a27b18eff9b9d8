"""Replaces the SDK's Connect calls and name lookups, so that the runner plays every node."""

import asyncio
import contextlib
import errno
import ipaddress
import itertools
import socket
from collections.abc import AsyncGenerator, Callable
from typing import Any

from gen.holdfast.conformance.v1 import script_pb as pb

from holdfast._transport import command, connect
from holdfast._transport.errors import ConnectError
from holdfast._transport.http import ConnectionPool

FIRST_ADDRESS = ipaddress.IPv4Address("192.0.2.1")  # reserved for documentation
# The Connect names of the gRPC status codes.
CODES = (  # noqa: SIM905
    "ok canceled unknown invalid_argument deadline_exceeded not_found already_exists "
    "permission_denied resource_exhausted failed_precondition aborted out_of_range unimplemented "
    "internal unavailable data_loss unauthenticated"
).split()


class ScriptedTransport:
    """Passes the observations `sent` and `cancelled` to `observe`."""

    def __init__(self, observe: Callable[[str, Any], None]) -> None:
        self._observe = observe
        self._ids = itertools.count(1)
        self._calls: dict[int, Callable[[pb.Reply], object]] = {}  # that a reply can still reach
        self._addresses: dict[str, str] = {}

    def install(self) -> None:
        """Take over for the rest of this process."""
        connect.unary, connect.stream = self._unary, self._stream
        socket.getaddrinfo = self._look_up

    def deliver(self, reply: pb.Reply) -> None:
        if receive := self._calls.get(reply.call):
            receive(reply)

    def _look_up(self, host: str, port: int, **_: object) -> list[Any]:
        address = self._addresses.setdefault(host, str(FIRST_ADDRESS + len(self._addresses)))
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (address, port))]

    async def _unary(self, pool: ConnectionPool, path: str, body: bytes, output: Any) -> Any:
        async with contextlib.aclosing(self._stream(pool, path, body, output, unary=True)) as call:
            async for message in call:
                return message
        raise ConnectError("internal", "the call ended without a response")

    async def _stream(
        self, pool: ConnectionPool, path: str, body: bytes, output: Any, *, unary: bool = False
    ) -> AsyncGenerator[Any]:
        if pool._locate is not None:
            await pool._locate()
        # A refused connection comes before `before_send`, but the runner reveals it only later.
        current = command._current.get()
        was_uncertain = current is not None and current.uncertain
        command.before_send()
        call, loop = next(self._ids), asyncio.get_running_loop()
        replies: asyncio.Queue[Any] = asyncio.Queue()

        def receive(reply: pb.Reply) -> None:
            if unary or reply.reply.field != "message":
                del self._calls[call]
            loop.call_soon_threadsafe(replies.put_nowait, reply.reply)

        self._calls[call] = receive
        node, headers = f"{pool._host}:{pool._port}", _headers(pool, path)
        self._observe(
            "sent", pb.Sent(call=call, node=node, method=path, request=body, headers=headers)
        )
        try:
            while (reply := await replies.get()).field == "message":
                yield connect._decode(reply.value, output)
        finally:
            if self._calls.pop(call, None):
                self._observe("cancelled", call)
        if reply.field == "status":
            if (status := reply.value).code:
                details = {"holdfast.v1.Error": status.error}
                raise ConnectError(CODES[status.code], status.message, details)
        elif reply.value == pb.Disconnect.REFUSED:
            if current is not None:
                current.uncertain = was_uncertain
            raise ConnectionRefusedError(errno.ECONNREFUSED, "connection refused")
        else:
            raise ConnectionResetError(errno.ECONNRESET, "connection reset by peer")


def _headers(pool: ConnectionPool, path: str) -> dict[str, str]:
    """Return the headers that the SDK would write."""
    _, *lines = pool.post(path, "", b"", pool.credentials.cached()).decode().strip().split("\r\n")
    return {name: value for name, _, value in (line.partition(": ") for line in lines)}
