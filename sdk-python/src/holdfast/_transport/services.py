"""The RPC methods that the SDK calls."""

from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from protobuf import Message

from .._gen.holdfast.v1 import admin_pb, cluster_pb, lock_pb, session_pb
from .._protoconv import encode_request
from . import connect
from .http import ConnectionPool


class ServiceClient:
    def __init__(self, pool: ConnectionPool) -> None:
        self.pool = pool


def path_of(service: str, method: str) -> str:
    return f"/holdfast.v1.{service}/{method}"


def _unary[Req: Message[Any], Res: Message[Any]](
    service: str, name: str, request: type[Req], response: type[Res]
) -> Callable[[ServiceClient, Req], Awaitable[Res]]:
    path = path_of(service, name)
    return lambda client, r: connect.unary(client.pool, path, encode_request(r), response)


def _stream[Req: Message[Any], Res: Message[Any]](
    service: str, name: str, request: type[Req], response: type[Res]
) -> Callable[[ServiceClient, Req], AsyncIterator[Res]]:
    path = path_of(service, name)
    return lambda client, r: connect.stream(client.pool, path, encode_request(r), response)


class LockServiceClient(ServiceClient):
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


class SessionServiceClient(ServiceClient):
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


class ClusterServiceClient(ServiceClient):
    _service = "ClusterService"
    get_status = _unary(
        _service, "GetStatus", cluster_pb.GetStatusRequest, cluster_pb.GetStatusResponse
    )
    await_leader = _unary(
        _service, "AwaitLeader", cluster_pb.AwaitLeaderRequest, cluster_pb.AwaitLeaderResponse
    )


class AdminServiceClient(ServiceClient):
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
