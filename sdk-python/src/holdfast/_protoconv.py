"""Conversions between protobuf messages and the SDK's public types."""

import math
from collections.abc import Iterable
from typing import Any

from protobuf import Message
from protobuf.wkt.google.protobuf.duration_pb import Duration

from ._errors import HoldfastError, InvalidArgumentError, LostReason, Reason, error
from ._gen.holdfast.v1 import errors_pb, lock_pb, session_pb, types_pb
from ._types import (
    Blocker,
    Claim,
    CycleStep,
    DeadlockAction,
    Explanation,
    Freeze,
    GrantInfo,
    HolderInfo,
    LockEvent,
    LockInfo,
    Mode,
    SessionInfo,
    Stamp,
    TombstoneInfo,
    WaiterInfo,
    WaitStep,
)

_MODE_TO_PROTO = {mode: types_pb.Mode[mode.name] for mode in Mode}
_MODE_FROM_PROTO: dict[int, Mode] = {int(value): mode for mode, value in _MODE_TO_PROTO.items()}

_LOST: dict[int, LostReason] = {
    int(types_pb.EndReason.REVOKED): LostReason.REVOKED,
    int(types_pb.EndReason.DEADLOCK_VICTIM): LostReason.VICTIM,
    int(types_pb.EndReason.CLOSED): LostReason.CLOSED,
    int(types_pb.EndReason.RELEASED): LostReason.CLOSED,
    int(types_pb.EndReason.RESTORED): LostReason.FORKED,
    int(types_pb.EndReason.MOVED): LostReason.REVOKED,
}
MAX_REQUEST_BYTES = 256 << 10


def encode_request(request: Message[Any]) -> bytes:
    """Serialize a request, raising `InvalidArgumentError` if it is unencodable or too large.

    Requests are validated before they are sent. Otherwise a lone surrogate, say, would fail the
    whole batch.
    """
    try:
        data = request.to_binary()
        if len(data) <= MAX_REQUEST_BYTES:
            return data
        detail = f"request size of {len(data)} bytes exceeds the 256 KiB limit"
    except (TypeError, ValueError, OverflowError) as e:
        detail = str(e)
    invalid = error(Reason.INVALID_ARGUMENT, f"an argument cannot be sent: {detail}")
    invalid._unsent = True
    raise invalid


def enum_name(value: Any) -> str:
    """Return an enum value's name, an empty string for 0, or the number of an unknown value."""
    if int(value) == 0:
        return ""
    return str(getattr(value, "name", None) or int(value))


def mode_to_proto(mode: Mode) -> types_pb.Mode:
    if mode not in _MODE_TO_PROTO:
        raise error(
            Reason.INVALID_MODE,
            f"mode: {mode!r} is not a holdfast.Mode",
            field="mode",
            hint="use one of " + ", ".join(m.name for m in Mode),
        )
    return _MODE_TO_PROTO[mode]


def mode_from_proto(mode: int) -> Mode:
    return _MODE_FROM_PROTO.get(int(mode), Mode.EXCLUSIVE)


def claims_to_proto(claims: Iterable[Claim]) -> list[types_pb.Claim]:
    return [
        types_pb.Claim(
            name=msg.name,
            mode=mode_to_proto(msg.mode),
            permits=msg.permits,
            take=msg.take,
            numbered=msg.numbered,
            slots=list(msg.slots),
        )
        for msg in claims
    ]


def claims_from_proto(claims: Iterable[types_pb.Claim]) -> tuple[Claim, ...]:
    return tuple(
        Claim(c.name, mode_from_proto(c.mode), c.permits, c.take, c.numbered, tuple(c.slots))
        for c in claims
    )


def duration_to_proto(seconds: float | None) -> Duration | None:
    """Round up to whole milliseconds, so that a short duration does not become zero."""
    if seconds is None:
        return None
    if not math.isfinite(seconds):
        raise InvalidArgumentError(f"duration must be finite, got {seconds}")
    ms = -int(-seconds * 1000 // 1) if seconds >= 0 else int(seconds * 1000)
    return Duration(seconds=ms // 1000, nanos=ms % 1000 * 10**6)


def duration_from_proto(msg: Duration | None) -> float:
    return 0.0 if msg is None else msg.seconds + msg.nanos / 1e9


def deadlock_action_to_proto(action: DeadlockAction) -> types_pb.DeadlockAction:
    return types_pb.DeadlockAction[action.name]


def lost_reason_from_proto(ended: int) -> LostReason:
    """Map a protobuf `EndReason` to the reason reported to the holder (HF-11.3)."""
    return _LOST.get(int(ended), LostReason.EXPIRED)


def lost_reason_from_name(ended: str) -> LostReason:
    return (
        lost_reason_from_proto(types_pb.EndReason[ended])
        if ended in END_REASONS
        else LostReason.EXPIRED
    )


END_REASONS = {response.name for response in types_pb.EndReason}


def error_from_proto(e: errors_pb.Error) -> HoldfastError:
    """Convert an API error. An unknown reason becomes a non-retryable INTERNAL."""
    name = enum_name(e.reason)
    known = name in Reason.__members__
    err = error(
        Reason[name] if known else Reason.INTERNAL,
        e.message,
        hint=e.hint,
        field=e.field,
        limit=e.limit,
    )
    err.retry_after = duration_from_proto(e.retry_after)
    err.ended = enum_name(e.ended)
    err._leader = e.leader
    err._home = e.home.to_binary() if e.home is not None else b""
    if not known:
        err._permanent = True
    return err


def stamp_from_proto(msg: types_pb.Stamp | None) -> Stamp:
    return Stamp(msg.index, msg.offset, msg.time_ms) if msg else Stamp(0, 0, 0)


def blocker_from_proto(msg: types_pb.Blocker | None) -> Blocker:
    msg = msg or types_pb.Blocker()
    return Blocker(
        enum_name(msg.kind).lower(),
        msg.name,
        mode_from_proto(msg.mode),
        msg.session_id,
        msg.owner,
        msg.grant_id,
        msg.request_id,
        msg.reason,
        duration_from_proto(msg.expires_in),
    )


def blockers_from_proto(blockers: Iterable[types_pb.Blocker]) -> tuple[Blocker, ...]:
    return tuple(blocker_from_proto(msg) for msg in blockers)


def cycle_from_proto(msg: types_pb.Cycle | None) -> tuple[CycleStep, ...]:
    if msg is None:
        return ()
    return tuple(
        CycleStep(
            step.session_id,
            step.owner,
            step.request_id,
            Claim(step.name, mode_from_proto(step.mode)),
        )
        for step in msg.steps
    )


def grant_from_proto(msg: types_pb.Grant | None) -> GrantInfo:
    msg = msg or types_pb.Grant()
    return GrantInfo(
        msg.id,
        msg.token,
        claims_from_proto(msg.claims),
        msg.depth,
        duration_from_proto(msg.expires_in),
    )


def holder_from_proto(msg: lock_pb.Holder) -> HolderInfo:
    return HolderInfo(
        msg.session_id,
        msg.owner,
        mode_from_proto(msg.mode),
        msg.implied,
        grant_from_proto(msg.grant),
        msg.metadata,
        msg.session_metadata,
        duration_from_proto(msg.age),
        tuple(msg.parent_grant_ids),
        msg.principal,
        msg.grant is not None and msg.grant.cached,
    )


def waiter_from_proto(msg: lock_pb.Waiter) -> WaiterInfo:
    return WaiterInfo(
        msg.session_id,
        msg.owner,
        msg.request_id,
        mode_from_proto(msg.mode),
        claims_from_proto(msg.claims),
        msg.position,
        msg.priority,
        duration_from_proto(msg.age),
        duration_from_proto(msg.wait_left),
        msg.metadata,
        msg.converts,
        msg.principal,
    )


def lock_from_proto(lock: lock_pb.Lock | None) -> LockInfo:
    lock = lock or lock_pb.Lock()
    return LockInfo(
        lock.name,
        tuple(holder_from_proto(holder) for holder in lock.holders),
        lock.holders_total,
        tuple(waiter_from_proto(waiter) for waiter in lock.waiters),
        lock.waiters_total,
        tuple(
            TombstoneInfo(
                t.grant_id, mode_from_proto(t.mode), duration_from_proto(t.expires_in), t.min_hold
            )
            for t in lock.tombstones
        ),
        lock.permits,
        lock.permits_taken,
        None if lock.freeze is None else freeze_from_proto(lock.freeze),
        tuple(step_from_proto(step) for step in lock.covered_by),
    )


def freeze_from_proto(msg: types_pb.Freeze) -> Freeze:
    return Freeze(msg.prefix, msg.reason, msg.principal, duration_from_proto(msg.age))


def session_from_proto(msg: session_pb.SessionInfo) -> SessionInfo:
    return SessionInfo(
        msg.session_id,
        msg.namespace,
        msg.metadata,
        duration_from_proto(msg.ttl),
        duration_from_proto(msg.expires_in),
        duration_from_proto(msg.age),
        msg.grants,
        msg.waiting,
        msg.implicit,
        msg.principal,
    )


def event_from_proto(e: lock_pb.WatchLocksResponse) -> LockEvent:
    return LockEvent(
        enum_name(e.kind),
        claims_from_proto(e.claims),
        e.session_id,
        e.owner,
        e.request_id,
        e.grant_id,
        e.token,
        enum_name(e.outcome),
        enum_name(e.ended),
        cycle_from_proto(e.cycle),
        e.detail,
        stamp_from_proto(e.stamp),
        e.cursor,
        tuple(e.parent_grant_ids),
        e.cached,
    )


def step_from_proto(msg: lock_pb.WaitStep) -> WaitStep:
    return WaitStep(
        msg.distance,
        blocker_from_proto(msg.blocker),
        duration_from_proto(msg.age),
        msg.session_metadata,
        duration_from_proto(msg.session_expires_in),
        msg.session_at_risk,
    )


def explanation_from_proto(response: lock_pb.ExplainWaitResponse) -> Explanation:
    steps = tuple(step_from_proto(step) for step in response.steps)
    waiter = waiter_from_proto(response.waiter) if response.waiter else None
    return Explanation(response.waiting, waiter, steps, stamp_from_proto(response.stamp))
