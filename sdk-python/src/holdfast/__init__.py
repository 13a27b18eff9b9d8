"""Python client for Holdfast, a distributed lock service.

    with holdfast.Client("http://127.0.0.1:7480") as client:
        with client.lock("orders/42", wait=5) as handle:
            write(fencing_token=handle.token)

`AsyncClient` offers the same API for asyncio. `holdfast.fence` validates fencing tokens at the
protected resource, and `holdfast.testing` starts a real server for your tests.
"""

from ._api.admin import Admin, AsyncAdmin, Deadlock, Member, Status
from ._api.async_client import AsyncClient
from ._api.async_lock import AsyncHandle, AsyncLock, AsyncLockContext, AsyncSignal
from ._api.base import AcquireOptions, ClientOptions, ConvertOptions
from ._api.client import Client
from ._api.detached import Detached
from ._api.election import AsyncElection, Election
from ._api.lock import Handle, Lock, LockContext, Signal
from ._api.options import Cancel
from ._api.rlock import RLock
from ._api.scope import Owner
from ._errors import (
    CircuitOpenError,
    ClosedError,
    CompactedError,
    ConversionWaitingError,
    DeadlockVictimError,
    ForkedError,
    FrozenError,
    HeldError,
    HoldfastError,
    InternalError,
    InvalidArgumentError,
    InvalidModeError,
    InvalidNameError,
    InvalidTTLError,
    LostError,
    LostReason,
    NoQuorumError,
    NotHolderError,
    NotLeaderError,
    OutcomeUnknownError,
    PermissionDeniedError,
    QueueFullError,
    QuotaExceededError,
    RateLimitedError,
    Reason,
    ReleasedError,
    RequestIDReusedError,
    RevokedError,
    SessionExpiredError,
    SessionNotFoundError,
    ShuttingDownError,
    StaleRequestError,
    UnauthenticatedError,
    UnavailableError,
    WaitCancelledError,
    WaitLimitError,
)
from ._names import escape_segment
from ._transport.credentials import TLSFiles
from ._types import (
    REDACTED_NAME,
    Blocker,
    Claim,
    CycleStep,
    DeadlockAction,
    Explanation,
    GrantInfo,
    HolderInfo,
    Leader,
    LockEvent,
    LockInfo,
    Mode,
    SessionInfo,
    Stamp,
    TombstoneInfo,
    WaiterInfo,
    WaitStep,
)

__version__ = "0.1.0"

__all__ = [
    "REDACTED_NAME",
    "AcquireOptions",
    "Admin",
    "AsyncAdmin",
    "AsyncClient",
    "AsyncElection",
    "AsyncHandle",
    "AsyncLock",
    "AsyncLockContext",
    "AsyncSignal",
    "Blocker",
    "Cancel",
    "CircuitOpenError",
    "Claim",
    "Client",
    "ClientOptions",
    "ClosedError",
    "CompactedError",
    "ConversionWaitingError",
    "ConvertOptions",
    "CycleStep",
    "Deadlock",
    "DeadlockAction",
    "DeadlockVictimError",
    "Detached",
    "Election",
    "Explanation",
    "ForkedError",
    "FrozenError",
    "GrantInfo",
    "Handle",
    "HeldError",
    "HolderInfo",
    "HoldfastError",
    "InternalError",
    "InvalidArgumentError",
    "InvalidModeError",
    "InvalidNameError",
    "InvalidTTLError",
    "Leader",
    "Lock",
    "LockContext",
    "LockEvent",
    "LockInfo",
    "LostError",
    "LostReason",
    "Member",
    "Mode",
    "NoQuorumError",
    "NotHolderError",
    "NotLeaderError",
    "OutcomeUnknownError",
    "Owner",
    "PermissionDeniedError",
    "QueueFullError",
    "QuotaExceededError",
    "RLock",
    "RateLimitedError",
    "Reason",
    "ReleasedError",
    "RequestIDReusedError",
    "RevokedError",
    "SessionExpiredError",
    "SessionInfo",
    "SessionNotFoundError",
    "ShuttingDownError",
    "Signal",
    "StaleRequestError",
    "Stamp",
    "Status",
    "TLSFiles",
    "TombstoneInfo",
    "UnauthenticatedError",
    "UnavailableError",
    "WaitCancelledError",
    "WaitLimitError",
    "WaitStep",
    "WaiterInfo",
    "escape_segment",
]
