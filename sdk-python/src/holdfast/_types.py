"""Public value types. They are immutable, and durations are in seconds unless stated otherwise."""

import enum
from dataclasses import dataclass

REDACTED_NAME = "$redacted"
"""Replaces, in a claim, blocker or deadlock step, a name that the caller may not read (HF-15.8)."""


class Mode(enum.Enum):
    """How a lock is held. Two owners may hold a name together only in compatible modes."""

    EXCLUSIVE = "X"
    """Excludes other owners from the name and everything below it."""
    SHARED = "S"
    """Admits other readers, but no writers."""
    INTENTION_SHARED = "IS"
    """Announces shared claims on names below this one."""
    INTENTION_EXCLUSIVE = "IX"
    """Announces exclusive claims on names below this one."""
    SHARED_INTENTION_EXCLUSIVE = "SIX"
    """Combines `SHARED` and `INTENTION_EXCLUSIVE`."""

    def __str__(self) -> str:
        return self.name.lower().replace("_", "-")

    def covers(self, other: Mode) -> bool:
        """Report whether this mode is at least as strong as `other`."""
        return other in _COVERED[self]


_COVERED: dict[Mode, frozenset[Mode]] = {
    Mode.EXCLUSIVE: frozenset(Mode),
    Mode.SHARED_INTENTION_EXCLUSIVE: frozenset(Mode) - {Mode.EXCLUSIVE},
    Mode.SHARED: frozenset({Mode.SHARED, Mode.INTENTION_SHARED}),
    Mode.INTENTION_EXCLUSIVE: frozenset({Mode.INTENTION_EXCLUSIVE, Mode.INTENTION_SHARED}),
    Mode.INTENTION_SHARED: frozenset({Mode.INTENTION_SHARED}),
}


class DeadlockAction(enum.Enum):
    """The action that the server takes when a request is chosen as a deadlock victim."""

    ABORT_WAIT = "abort-wait"
    """Abort the wait. The owner keeps its grants."""
    RELEASE_OWNER = "release-owner"
    """Abort all of the owner's waits and release all of its grants."""


@dataclass(frozen=True)
class Claim:
    """A lock name and the mode in which it is requested or held."""

    name: str
    mode: Mode = Mode.EXCLUSIVE
    permits: int = 0
    """For a semaphore, the total number of permits; otherwise 0."""
    take: int = 0
    """For a semaphore, the number of permits that is requested or held; otherwise 0."""
    numbered: bool = False
    """Whether the permits are numbered (HF-27.10)."""
    slots: tuple[int, ...] = ()
    """For numbered permits, the slots that a request prefers or a grant holds."""


@dataclass(frozen=True)
class ReleaseRequest:
    """A request that the holder finish its work and release its lock (HF-11.27)."""

    cause: str
    """`contention` (another owner has waited for the lock) or `operator`."""
    reason: str
    """The operator's explanation; may be empty."""
    revoke_in: float | None
    """Seconds until the lock is lost as revoked, or None if the request is only advisory."""


@dataclass(frozen=True)
class Freeze:
    """A prefix under which no locks are granted. An empty prefix is the whole namespace."""

    prefix: str
    reason: str
    principal: str
    """The principal that froze the prefix; empty if authentication is disabled."""
    age: float


@dataclass(frozen=True)
class Stamp:
    """The log position and cluster time of a state change."""

    index: int
    offset: int
    time_ms: int
    """Cluster time in milliseconds. This is elapsed time, not a wall-clock timestamp."""


@dataclass(frozen=True)
class Blocker:
    """Something that blocks a request."""

    kind: str
    """`holder`, `tombstone` (a lock delay or minimum hold), `waiter` (ahead in the queue),
    `freeze`, `grace_period` (of the cluster) or `declaration` (of another job)."""
    name: str
    mode: Mode
    session_id: int
    owner: str
    grant_id: int
    request_id: int
    reason: str = ""
    """The operator's explanation of a freeze."""
    expires_in: float = 0.0
    """Seconds until a tombstone or the grace period ends; otherwise 0."""


@dataclass(frozen=True)
class CycleStep:
    """One wait in a deadlock cycle. Each owner waits for the next, and the last for the first."""

    session_id: int
    owner: str
    request_id: int
    claim: Claim


@dataclass(frozen=True)
class GrantInfo:
    """A grant as reported by the server."""

    id: int
    token: int
    claims: tuple[Claim, ...]
    depth: int
    expires_in: float
    """Seconds left on its nearest deadline unless renewed; 0 if not known."""

    @property
    def slots(self) -> tuple[int, ...]:
        """The slots of the first numbered claim in ascending order, or none."""
        return slots_of(self.claims)


@dataclass(frozen=True)
class HolderInfo:
    """A grant on one name."""

    session_id: int
    owner: str
    mode: Mode
    implied: bool
    """Whether the claim is implied by claims further down."""
    grant: GrantInfo
    metadata: str
    session_metadata: str
    age: float
    parent_grant_ids: tuple[int, ...]
    """IDs of the grants in which this grant is nested, in ascending order (HF-5.4)."""
    principal: str
    """The principal that owns the session; empty if authentication is disabled."""
    cached: bool = False
    """Whether the grant is marked as cached, so that its holder may not be using it (HF-32.7)."""


@dataclass(frozen=True)
class WaiterInfo:
    """A waiting request on one name."""

    session_id: int
    owner: str
    request_id: int
    mode: Mode
    claims: tuple[Claim, ...]
    position: int
    priority: int
    age: float
    wait_left: float
    metadata: str
    converts: int
    """The ID of the grant that is being converted, or 0 for an acquire."""
    principal: str
    """The principal that owns the session; empty if authentication is disabled."""


@dataclass(frozen=True)
class TombstoneInfo:
    """An ended grant that blocks its name until its lock delay or minimum hold expires."""

    grant_id: int
    mode: Mode
    expires_in: float
    min_hold: bool
    """Whether it lasts until the end of a minimum hold instead of a lock delay."""


@dataclass(frozen=True)
class LockInfo:
    """The state of a lock. `holders` and `waiters` are each truncated to 1,000 entries."""

    name: str
    holders: tuple[HolderInfo, ...]
    holders_total: int
    waiters: tuple[WaiterInfo, ...]
    waiters_total: int
    tombstones: tuple[TombstoneInfo, ...]
    permits: int
    """The total number of permits if the name is in use as a semaphore; otherwise 0."""
    permits_taken: int
    freeze: Freeze | None
    """The freeze that would stop an exclusive request, if any."""
    covered_by: tuple[WaitStep, ...]
    """What can block the name although it has no holder: subtree locks on its ancestors, their
    tombstones and waiters, a move, or the grace period of a recovery. Only `get_lock` sets it."""


@dataclass(frozen=True)
class SessionInfo:
    """A session as reported by the server."""

    id: int
    namespace: str
    metadata: str
    ttl: float
    expires_in: float
    age: float
    grants: int
    waiting: int
    implicit: bool
    """Whether the session was created for a single detached grant and ends with it."""
    principal: str
    """The principal that owns the session; empty if authentication is disabled."""


@dataclass(frozen=True)
class LockEvent:
    """An event from `Client.watch`.

    `kind` is `GRANTED`, `QUEUED`, `RELEASED`, `EXPIRED`, `REVOKED`, `CANCELLED`, `CONVERTED`,
    `DEADLOCK`, `RELEASE_REQUESTED` or `PROGRESS`, which only advances the cursor. `MOVED` marks the
    start of the watch in another cluster; events before it may be missing (HF-11.31).
    """

    kind: str
    claims: tuple[Claim, ...]
    session_id: int
    owner: str
    request_id: int
    grant_id: int
    token: int
    outcome: str
    """The outcome of a wait that ended without a grant; empty otherwise."""
    ended: str
    """Why a grant ended; empty otherwise."""
    cycle: tuple[CycleStep, ...]
    detail: str
    stamp: Stamp
    cursor: str
    """Pass this to `watch` to resume after this event."""
    parent_grant_ids: tuple[int, ...]
    """For `GRANTED`: IDs of the grants in which the grant is nested (HF-5.4)."""
    cached: bool = False
    """Whether the grant was cached, so that it may cover many uses and idle time (HF-32.7)."""


@dataclass(frozen=True)
class WaitStep:
    """A direct or transitive blocker of a waiting request."""

    distance: int
    """The number of waits between the request and the blocker; 1 for a direct blocker."""
    blocker: Blocker
    age: float
    session_metadata: str
    session_expires_in: float
    session_at_risk: bool
    """Whether the blocker's session is overdue for renewal."""


@dataclass(frozen=True)
class Explanation:
    """The blockers of a request. `steps` has the first 64 in breadth-first order."""

    waiting: bool
    waiter: WaiterInfo | None
    steps: tuple[WaitStep, ...]
    stamp: Stamp


@dataclass(frozen=True)
class Leader:
    """The leader of an election, or a vacancy that `observe` reports. A vacancy is falsy."""

    value: str
    """The value that the leader has published."""
    token: int
    """The leader's fencing token, which is greater than that of every earlier leader."""
    session_id: int
    vacant: bool = False
    """Whether the election has no leader. The other fields are then empty or 0."""

    def __bool__(self) -> bool:
        return not self.vacant


def slots_of(claims: tuple[Claim, ...]) -> tuple[int, ...]:
    """Return the slots of the first numbered claim."""
    return next((claim.slots for claim in claims if claim.numbered), ())


def label(claims: tuple[Claim, ...]) -> str:
    """Format the names of claims for an error message."""
    names = [claim.name for claim in claims]
    if len(names) > 3:
        return f"{', '.join(names[:3])} and {len(names) - 3} more"
    return ", ".join(names)
