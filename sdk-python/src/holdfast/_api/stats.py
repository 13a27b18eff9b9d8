"""Lock statistics (HF-19). The types are immutable, and durations are in seconds."""

from __future__ import annotations

import enum
from dataclasses import dataclass
from datetime import datetime, timezone
from typing import Any

from .._gen.holdfast.v1 import stats_pb
from .._protoconv import duration_from_proto, duration_to_proto
from .._runtime.engine import WaitStrategy
from .._transport.transport import READ
from .core import Core
from .options import Seconds, to_seconds


class StatsAccuracy(enum.Enum):
    """Says how much of a name's activity the node has kept (HF-19.4)."""

    EXACT = "EXACT"
    """Counts, totals and maxima are exact, even if they are zero."""
    LOWER_BOUND = "LOWER_BOUND"
    """The name was tracked for only part of the period."""
    UNTRACKED = "UNTRACKED"
    """The name was not tracked, so the figures are unknown."""


@dataclass(frozen=True)
class Stats:
    """Describes how the locks under a prefix were used during a recent period (HF-19)."""

    node_id: str
    """The node that answered."""
    start_time: datetime
    """The start of the period, which is rounded down (HF-19.2)."""
    end_time: datetime
    """The end of the period."""
    truncated: bool
    """Whether the node lacks the start of the window, as after a restart."""
    restricted: bool
    """Whether names that the caller may not read were left out."""
    total: LockStats
    """All selected locks together."""
    children: tuple[LockStats, ...]
    """The names one level below the prefix that had the most requests."""
    children_exact: bool
    """Whether the list of children is certain to be right."""
    most_contended: tuple[LockStats, ...]
    """The locks with the most waiting time, including current waits."""
    most_contended_exact: bool
    """Whether the list of contended locks is certain to be right."""
    longest_holders: tuple[HolderStats, ...]
    """The longest of the current grants and of each lock's past grants."""
    longest_holders_exact: bool
    """Whether the list of holders is certain to be right."""
    worst_blockers: tuple[HolderStats, ...]
    """The sessions that made others wait longest; always an estimate."""
    series: tuple[StatsInterval, ...]
    """The period in consecutive intervals; empty unless requested."""


@dataclass(frozen=True)
class LockStats:
    """Describes a name together with its descendants."""

    name: str
    """The lock name or prefix; empty for the whole namespace."""
    holders: int
    """The number of grants held now."""
    waiters: int
    """The number of requests waiting now."""
    activity: LockActivity
    """What happened during the period."""
    waited: float
    """For one of the most contended locks, its total waiting time including current waits."""


@dataclass(frozen=True)
class LockActivity:
    """Counts the events of a period (HF-19.1). Check the accuracy before relying on a zero."""

    accuracy: StatsAccuracy
    """The accuracy of the other fields."""
    requests: int
    """Acquires and conversions, except for retries and errors."""
    acquisitions: int
    """Acquires that were granted, including re-entries."""
    contended: int
    """Requests that were queued or refused."""
    refused: int
    """Requests that found the lock held and did not wait."""
    timeouts: int
    """Waits that reached their wait limit."""
    cancellations: int
    """Waits that were cancelled or revoked, or whose session ended."""
    expirations: int
    """Grants whose session, lease or maximum hold time expired."""
    revocations: int
    """Grants that an operator revoked."""
    deadlocks: int
    """Deadlocks that were resolved."""
    max_queue_length: int
    """The length of the longest queue that a request joined."""
    wait_time: DurationStats
    """The waits that ended, with any outcome."""
    hold_time: DurationStats
    """The grants that ended, for any reason."""


@dataclass(frozen=True)
class DurationStats:
    """Summarizes wait or hold times. Percentiles have a relative error of at most 2%."""

    count: int
    """The number of durations; if it is zero, so are the other fields."""
    total: float
    """The sum."""
    p50: float
    """The median."""
    p90: float
    """The 90th percentile."""
    p99: float
    """The 99th percentile."""
    max: float
    """The longest duration."""


@dataclass(frozen=True)
class HolderStats:
    """Describes one of the longest holders or worst blockers (HF-19.5)."""

    name: str
    """The lock name."""
    principal: str
    """The session's principal; empty if authentication is disabled."""
    session_id: int
    """The holder's session."""
    session_metadata: str
    """The first 256 bytes of the session's metadata."""
    owner: str
    """The owner key within the session."""
    grant_id: int
    """The ID of the grant."""
    metadata: str
    """The first 256 bytes of the grant's metadata."""
    holding: bool
    """Whether the grant is still held."""
    held: float
    """How long the grant was held, which may exceed the window."""
    blocked_requests: int
    """For a blocker, how many times a request waited for it."""
    blocked_time: float
    """For a blocker, the total time for which requests waited for it."""


@dataclass(frozen=True)
class StatsInterval:
    """Describes one point of a time series."""

    start_time: datetime
    """The start of the interval."""
    end_time: datetime
    """The end of the interval."""
    activity: LockActivity
    """What happened during the interval."""


async def get_stats(
    core: Core,
    strategy: WaitStrategy,
    prefix: str,
    *,
    window: Seconds,
    limit: int,
    series: bool,
    stale: bool,
) -> Stats:
    request = stats_pb.GetStatsRequest(
        prefix=prefix,
        namespace=core.config.namespace,
        window=duration_to_proto(to_seconds(window, "window")),
        limit=limit,
        include_series=series,
        stale=stale,
    )
    return _stats(
        await core.call(
            strategy, f"stats {prefix}", READ, lambda stubs: stubs.stats.get_stats(request)
        )
    )


_ACCURACIES = {stats_pb.StatsAccuracy[a.name]: a for a in StatsAccuracy}


def _time(msg: Any) -> datetime:
    return datetime.fromtimestamp(msg.seconds + msg.nanos / 1e9, timezone.utc)


def _stats(msg: stats_pb.GetStatsResponse) -> Stats:
    return Stats(
        node_id=msg.node_id,
        start_time=_time(msg.start_time),
        end_time=_time(msg.end_time),
        truncated=msg.truncated,
        restricted=msg.restricted,
        total=_lock_stats(msg.total),
        children=tuple(map(_lock_stats, msg.children)),
        children_exact=msg.children_exact,
        most_contended=tuple(map(_lock_stats, msg.most_contended)),
        most_contended_exact=msg.most_contended_exact,
        longest_holders=tuple(map(_holder_stats, msg.longest_holders)),
        longest_holders_exact=msg.longest_holders_exact,
        worst_blockers=tuple(map(_holder_stats, msg.worst_blockers)),
        series=tuple(map(_stats_interval, msg.series)),
    )


def _lock_stats(msg: stats_pb.LockStats | None) -> LockStats:
    msg = msg or stats_pb.LockStats()
    return LockStats(
        name=msg.name,
        holders=msg.holders,
        waiters=msg.waiters,
        activity=_lock_activity(msg.activity),
        waited=duration_from_proto(msg.waited),
    )


def _lock_activity(msg: stats_pb.LockActivity | None) -> LockActivity:
    msg = msg or stats_pb.LockActivity()
    return LockActivity(
        accuracy=_ACCURACIES.get(msg.accuracy, StatsAccuracy.UNTRACKED),
        requests=msg.requests,
        acquisitions=msg.acquisitions,
        contended=msg.contended,
        refused=msg.refused,
        timeouts=msg.timeouts,
        cancellations=msg.cancellations,
        expirations=msg.expirations,
        revocations=msg.revocations,
        deadlocks=msg.deadlocks,
        max_queue_length=msg.max_queue_length,
        wait_time=_duration_stats(msg.wait_time),
        hold_time=_duration_stats(msg.hold_time),
    )


def _duration_stats(msg: stats_pb.DurationStats | None) -> DurationStats:
    msg = msg or stats_pb.DurationStats()
    return DurationStats(
        count=msg.count,
        total=duration_from_proto(msg.total),
        p50=duration_from_proto(msg.p50),
        p90=duration_from_proto(msg.p90),
        p99=duration_from_proto(msg.p99),
        max=duration_from_proto(msg.max),
    )


def _holder_stats(msg: stats_pb.HolderStats) -> HolderStats:
    return HolderStats(
        name=msg.name,
        principal=msg.principal,
        session_id=msg.session_id,
        session_metadata=msg.session_metadata,
        owner=msg.owner,
        grant_id=msg.grant_id,
        metadata=msg.metadata,
        holding=msg.holding,
        held=duration_from_proto(msg.held),
        blocked_requests=msg.blocked_requests,
        blocked_time=duration_from_proto(msg.blocked_time),
    )


def _stats_interval(msg: stats_pb.StatsInterval) -> StatsInterval:
    return StatsInterval(
        start_time=_time(msg.start_time),
        end_time=_time(msg.end_time),
        activity=_lock_activity(msg.activity),
    )
