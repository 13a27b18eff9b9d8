"""Python client for Holdfast, a distributed lock service.

    with holdfast.Client("http://127.0.0.1:7480") as client:
        with client.lock("orders/42", wait=5) as handle:
            write(fencing_token=handle.token)

`AsyncClient` offers the same API for asyncio. `holdfast.fence` validates fencing tokens at the
protected resource, and `holdfast.testing` starts a real server for your tests.
"""

from ._api.admin import Admin, AsyncAdmin, Deadlock, Status
from ._api.async_client import AsyncClient
from ._api.async_lock import AsyncHandle, AsyncLock, AsyncSemaphore, AsyncSignal
from ._api.base import AcquireOptions, ClientOptions, ConvertOptions
from ._api.client import Client
from ._api.declaration import Declaration
from ._api.detached import Detached
from ._api.election import AsyncElection, Election
from ._api.group import AsyncGroup, Group
from ._api.lock import Handle, Lock, RLock, Semaphore, Signal
from ._api.options import Cancel
from ._api.pool import AsyncPool, Pool
from ._api.scope import Owner
from ._api.under import AsyncBorrowedGrant, BorrowedGrant
from ._errors import (
    BusyError,
    DeadlockVictimError,
    HoldfastError,
    InvalidArgumentError,
    LostError,
    LostReason,
    Reason,
    UnavailableError,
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
    Freeze,
    GrantInfo,
    HolderInfo,
    Leader,
    LockEvent,
    LockInfo,
    Mode,
    ReleaseRequest,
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
    "AsyncBorrowedGrant",
    "AsyncClient",
    "AsyncElection",
    "AsyncGroup",
    "AsyncHandle",
    "AsyncLock",
    "AsyncPool",
    "AsyncSemaphore",
    "AsyncSignal",
    "Blocker",
    "BorrowedGrant",
    "BusyError",
    "Cancel",
    "Claim",
    "Client",
    "ClientOptions",
    "ConvertOptions",
    "CycleStep",
    "Deadlock",
    "DeadlockAction",
    "DeadlockVictimError",
    "Declaration",
    "Detached",
    "Election",
    "Explanation",
    "Freeze",
    "GrantInfo",
    "Group",
    "Handle",
    "HolderInfo",
    "HoldfastError",
    "InvalidArgumentError",
    "Leader",
    "Lock",
    "LockEvent",
    "LockInfo",
    "LostError",
    "LostReason",
    "Mode",
    "Owner",
    "Pool",
    "RLock",
    "Reason",
    "ReleaseRequest",
    "Semaphore",
    "SessionInfo",
    "Signal",
    "Stamp",
    "Status",
    "TLSFiles",
    "TombstoneInfo",
    "UnavailableError",
    "WaitStep",
    "WaiterInfo",
    "escape_segment",
]
