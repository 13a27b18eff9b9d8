"""The client side of the Connect protocol, for unary calls and server streams in binary encoding."""

import base64
import json
from collections.abc import AsyncGenerator, Mapping
from typing import Any

from protobuf import Message

from .command import before_send
from .connection import Connection, Response
from .errors import ConnectError
from .http import ConnectionPool

MAX_RESPONSE_BYTES = 64 << 20
_UNARY_TYPE, _STREAM_TYPE = "application/proto", "application/connect+proto"
_COMMON = (
    "connect-protocol-version: 1\r\naccept-encoding: identity\r\nuser-agent: holdfast-python\r\n"
)
UNARY_HEADERS = f"content-type: {_UNARY_TYPE}\r\n{_COMMON}"
_STREAM_HEADERS = f"content-type: {_STREAM_TYPE}\r\n{_COMMON}"

# Each message of a stream follows one byte of flags and its length in four bytes.
_PREFIX_BYTES = 5
_END_OF_STREAM = 2
# The codes of responses that carry none, such as those of a proxy.
_BY_STATUS = {
    400: "internal",
    401: "unauthenticated",
    403: "permission_denied",
    404: "unimplemented",
    **dict.fromkeys((429, 502, 503, 504), "unavailable"),
}


async def unary[M: Message[Any]](
    pool: ConnectionPool, path: str, body: bytes, output: type[M]
) -> M:
    connection = await pool.checkout()
    try:
        _send(pool, connection, path, UNARY_HEADERS, body)
        return await unary_result(connection, output)
    finally:
        pool.checkin(connection)


async def unary_result[M: Message[Any]](connection: Connection, output: type[M]) -> M:
    await _receive_all(connection)
    return decode_unary(connection.response, output)


def decode_unary[M: Message[Any]](response: Response, output: type[M]) -> M:
    """Return the message of a complete response, or raise `ConnectError`."""
    _check(response, _UNARY_TYPE)
    return _decode(response.body, output)


async def stream[M: Message[Any]](
    pool: ConnectionPool, path: str, body: bytes, output: type[M]
) -> AsyncGenerator[M]:
    """Yield the messages of a stream. It reads only on demand, so TCP applies backpressure."""
    connection = await pool.checkout()
    response = connection.response
    try:
        _send(pool, connection, path, _STREAM_HEADERS, len(body).to_bytes(5, "big") + body)
        while not response.status:
            await connection.receive()
        if response.status != 200:
            await _receive_all(connection)
        _check(response, _STREAM_TYPE)
        while True:
            flags, data = await _next_envelope(connection)
            if flags == _END_OF_STREAM:
                if failure := _json_object(data).get("error"):
                    raise _error(failure, 500)
                return
            if flags:
                raise ConnectError("internal", f"unexpected message flags {flags}")
            yield _decode(data, output)
    finally:
        pool.checkin(connection)


def _send(
    pool: ConnectionPool, connection: Connection, path: str, headers: str, body: bytes
) -> None:
    request = pool.post(path, headers, body, pool.credentials.cached())
    before_send()
    connection.send(request)


async def _receive_all(connection: Connection) -> None:
    while not connection.response.complete:
        await connection.receive()
        _check_size(len(connection.response.body))


async def _next_envelope(connection: Connection) -> tuple[int, bytearray]:
    buffer = connection.response.body
    while True:
        if len(buffer) >= _PREFIX_BYTES:
            size = int.from_bytes(buffer[1:_PREFIX_BYTES], "big")
            _check_size(size)
            if len(buffer) >= (end := _PREFIX_BYTES + size):
                flags, data = buffer[0], buffer[_PREFIX_BYTES:end]
                del buffer[:end]
                return flags, data
        if connection.response.complete:
            raise ConnectError("internal", "the stream ended without its last message")
        await connection.receive()


def _check_size(size: int) -> None:
    if size > MAX_RESPONSE_BYTES:
        raise ConnectError("resource_exhausted", "the response exceeds 64 MiB")


def _check(response: Response, expected: str) -> None:
    """Raise the error of a response, unless it is a success of the expected content type."""
    header = response.headers.get(b"content-type", b"")
    content_type = header.decode("latin-1").partition(";")[0].strip().lower()
    if response.status != 200:
        is_json = content_type == "application/json"
        raise _error(_json_object(response.body) if is_json else {}, response.status)
    if content_type != expected:
        raise ConnectError("unknown", f"the content type is {content_type!r}, not {expected!r}")
    if response.headers.get(b"content-encoding", b"identity") != b"identity":
        raise ConnectError("internal", "the response is compressed, which was not requested")


def _decode[M: Message[Any]](data: bytearray, output: type[M]) -> M:
    try:
        message: M = output.from_binary(bytes(data))
    except ValueError as e:
        raise ConnectError("internal", f"malformed response: {e}") from e
    return message


def _json_object(data: bytearray) -> dict[str, Any]:
    try:
        value = json.loads(data)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}


def _error(fields: Mapping[str, Any], status: int) -> ConnectError:
    """Convert the JSON form of an error. A proxy may send other JSON, with other members."""
    try:
        details = {d["type"]: base64.b64decode(d["value"] + "==") for d in fields["details"]}
    except KeyError, TypeError, ValueError:
        details = {}
    code = str(fields.get("code") or _BY_STATUS.get(status, "unknown"))
    return ConnectError(code, str(fields.get("message") or f"HTTP status {status}"), details)
