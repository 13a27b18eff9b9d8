"""Connect stubs for the Holdfast services.

They are written by hand because generated stubs work with only one minor version of `connectrpc`.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import fields
from typing import Any, TypeVar

from connectrpc import method
from connectrpc.client import ConnectClient
from connectrpc.method import IdempotencyLevel, MethodInfo
from protobuf import Message

from .._gen.holdfast.v1 import admin_pb, cluster_pb, lock_pb, session_pb
from .._protoconv import encode_request

Req = TypeVar("Req", bound=Message[Any])
Res = TypeVar("Res", bound=Message[Any])
_HAS_STREAM_TYPE = any(f.name == "stream_type" for f in fields(MethodInfo))  # connectrpc 0.13+


def _method(
    service: str, name: str, request: type[Req], response: type[Res], stream: str
) -> MethodInfo[Req, Res]:
    extra: dict[str, Any] = {"stream_type": method.StreamType[stream]} if _HAS_STREAM_TYPE else {}
    return MethodInfo(
        name=name,
        service_name=f"holdfast.v1.{service}",
        input=request,
        output=response,
        idempotency_level=IdempotencyLevel.UNKNOWN,
        **extra,
    )


def _unary(
    service: str, name: str, request: type[Req], response: type[Res]
) -> Callable[[ConnectClient, Req], Awaitable[Res]]:
    info = _method(service, name, request, response, "UNARY")

    def call(client: ConnectClient, request: Req) -> Awaitable[Res]:
        encode_request(request)  # Connect would report an encoding error as a network failure.
        return client.execute_unary(request=request, method=info)

    return call


def _stream(
    service: str, name: str, request: type[Req], response: type[Res]
) -> Callable[[ConnectClient, Req], AsyncIterator[Res]]:
    info = _method(service, name, request, response, "SERVER_STREAM")

    def call(client: ConnectClient, request: Req) -> AsyncIterator[Res]:
        encode_request(request)  # Connect would report an encoding error as a network failure.
        return client.execute_server_stream(request=request, method=info)

    return call


class LockServiceClient(ConnectClient):
    _service = "LockService"
    execute = _unary(_service, "Execute", lock_pb.ExecuteRequest, lock_pb.ExecuteResponse)
    acquire = _unary(_service, "Acquire", lock_pb.AcquireRequest, lock_pb.AcquireResponse)
    release = _unary(_service, "Release", lock_pb.ReleaseRequest, lock_pb.ReleaseResponse)
    renew = _unary(_service, "Renew", lock_pb.RenewRequest, lock_pb.RenewResponse)
    get_lock = _unary(_service, "GetLock", lock_pb.GetLockRequest, lock_pb.GetLockResponse)
    list_locks = _unary(_service, "ListLocks", lock_pb.ListLocksRequest, lock_pb.ListLocksResponse)
    watch_locks = _stream(
        _service, "WatchLocks", lock_pb.WatchLocksRequest, lock_pb.WatchLocksResponse
    )
    explain_wait = _unary(
        _service, "ExplainWait", lock_pb.ExplainWaitRequest, lock_pb.ExplainWaitResponse
    )


class SessionServiceClient(ConnectClient):
    _service = "SessionService"
    open_session = _unary(
        _service, "OpenSession", session_pb.OpenSessionRequest, session_pb.OpenSessionResponse
    )
    renew_session = _unary(
        _service, "RenewSession", session_pb.RenewSessionRequest, session_pb.RenewSessionResponse
    )
    close_session = _unary(
        _service, "CloseSession", session_pb.CloseSessionRequest, session_pb.CloseSessionResponse
    )
    list_sessions = _unary(
        _service, "ListSessions", session_pb.ListSessionsRequest, session_pb.ListSessionsResponse
    )
    events = _stream(_service, "Events", session_pb.EventsRequest, session_pb.EventsResponse)


class ClusterServiceClient(ConnectClient):
    _service = "ClusterService"
    get_status = _unary(
        _service, "GetStatus", cluster_pb.GetStatusRequest, cluster_pb.GetStatusResponse
    )
    await_leader = _unary(
        _service, "AwaitLeader", cluster_pb.AwaitLeaderRequest, cluster_pb.AwaitLeaderResponse
    )


class AdminServiceClient(ConnectClient):
    _service = "AdminService"
    revoke_grant = _unary(
        _service, "RevokeGrant", admin_pb.RevokeGrantRequest, admin_pb.RevokeGrantResponse
    )
    revoke_session = _unary(
        _service, "RevokeSession", admin_pb.RevokeSessionRequest, admin_pb.RevokeSessionResponse
    )
    request_release = _unary(
        _service, "RequestRelease", admin_pb.RequestReleaseRequest, admin_pb.RequestReleaseResponse
    )
    clear_tombstone = _unary(
        _service, "ClearTombstone", admin_pb.ClearTombstoneRequest, admin_pb.ClearTombstoneResponse
    )
    freeze = _unary(_service, "Freeze", admin_pb.FreezeRequest, admin_pb.FreezeResponse)
    thaw = _unary(_service, "Thaw", admin_pb.ThawRequest, admin_pb.ThawResponse)
    list_freezes = _unary(
        _service, "ListFreezes", admin_pb.ListFreezesRequest, admin_pb.ListFreezesResponse
    )
    list_deadlocks = _unary(
        _service, "ListDeadlocks", admin_pb.ListDeadlocksRequest, admin_pb.ListDeadlocksResponse
    )
