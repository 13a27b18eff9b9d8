"""The types that describe a call, and the policies of common calls (HF-11.7)."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Protocol

from .._gen.holdfast.v1.types_pb import ClusterRef
from .endpoint import Stubs
from .limiter import LimitGroup

ATTEMPT_TIMEOUT = 3.0  # seconds; a node reports a missing quorum within 2 s
MAX_ATTEMPT_TIMEOUT = 12.0  # upper bound of the adaptive timeout
MAX_READ_TIMEOUT = 5.0  # half of the default call timeout, leaving time for another node
ADMIN_TIMEOUT = 30.0


class Response(Protocol):
    """A response that identifies its cluster."""

    cluster: ClusterRef | None


type Call[T: Response] = Callable[[Stubs], Awaitable[T]]


@dataclass(frozen=True)
class CallPolicy:
    """The connection pool, timeout and limits for one kind of call."""

    control: bool = False  # use the control pool, which data calls cannot block
    bypass_breaker: bool = False  # neither blocked nor counted by the circuit breakers
    timeout: float = ATTEMPT_TIMEOUT  # seconds per attempt; 0 means no limit
    max_timeout: float = MAX_ATTEMPT_TIMEOUT  # upper bound of the adaptive timeout
    long_running: bool = False  # use probes to detect a frozen node
    limit_group: LimitGroup | None = None  # the concurrency limit that `call_with_retry` applies
    namespaced: bool = True  # otherwise it goes to the configured cluster (HF-11.30)
    sticky: bool = False  # stay at the session's endpoint instead of following the leader
    awaited: bool = True  # a caller depends on it, so it is worth polling for elections
    batch: bool = False  # its success may let callers send the next batches themselves
    starts_work: bool = False  # a refusal pauses the client (HF-11.18)


READ = CallPolicy(max_timeout=MAX_READ_TIMEOUT, limit_group=LimitGroup.READS)
ADMIN = CallPolicy(timeout=ADMIN_TIMEOUT, max_timeout=ADMIN_TIMEOUT, long_running=True)
CLUSTER = replace(ADMIN, namespaced=False)
OPEN_SESSION = CallPolicy(control=True, sticky=True, starts_work=True)
PROBE = CallPolicy(control=True, max_timeout=MAX_READ_TIMEOUT)


@dataclass(frozen=True)
class Timing:
    """The start time and duration of a successful attempt, in nanoseconds."""

    sent: int
    elapsed: int
