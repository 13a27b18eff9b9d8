"""Builds the operations that the batcher sends."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from .._gen.holdfast.v1 import lock_pb
from .._protoconv import claims_to_proto, deadlock_action_to_proto, duration_to_proto, mode_to_proto
from .._runtime.engine import Latch
from .._types import Claim, DeadlockAction, Mode, label
from .state import HandleState, Hold, Op, OpKind, OwnerState

MIN_WAIT = 0.001  # seconds; a wait limit of 0 would make the request a try-acquire
MAX_WAIT = 24 * 3600.0  # seconds; the server's limit, after which an unlimited wait queues again


@dataclass(frozen=True)
class RequestOptions:
    """The acquire options that are sent to the server. Durations are in seconds."""

    wait: float | None = None
    priority: int = 0
    lease: float | None = None
    max_hold: float | None = None
    min_hold: float | None = None
    notify_contention: bool = False
    lock_delay: float = 0.0
    on_deadlock: DeadlockAction = DeadlockAction.ABORT_WAIT
    metadata: str = ""

    @property
    def limit(self) -> float | None:
        """The wait limit, or None if the wait is unlimited."""
        return None if self.wait == math.inf else self.wait

    @property
    def wire_wait(self) -> float:
        return MAX_WAIT if self.limit is None else self.limit


def acquire_op(
    owner: OwnerState,
    claims: tuple[Claim, ...],
    opts: RequestOptions,
    state: HandleState,
    parents: Sequence[Hold] = (),
    enclosing: Sequence[Hold] = (),
    *,
    cached: bool = False,
) -> Op:
    request = lock_pb.AcquireRequest(
        claims=claims_to_proto(claims),
        wait=duration_to_proto(opts.wire_wait),
        owner=owner.key,
        parents=[p.ref for p in parents],
        enclosing=[e.ref for e in enclosing],
        declaration=state.declaration,
        cached=cached,
        **acquire_fields(opts),
    )
    tokens = tuple([(p, p.token) for p in parents])
    op = Op(OpKind.ACQUIRE, owner, label(claims), request, state=state, parents=tokens)
    if opts.limit:
        op.wait_ends_at = owner.session.clock() + int(opts.limit * 1e9)
    return op


def acquire_fields(opts: RequestOptions) -> dict[str, Any]:
    """Return the `AcquireRequest` fields that session and detached acquires have in common."""
    return {
        "priority": opts.priority,
        "lease": duration_to_proto(opts.lease),
        "max_hold": duration_to_proto(opts.max_hold),
        "min_hold": duration_to_proto(opts.min_hold),
        "notify_contention": opts.notify_contention,
        "lock_delay": duration_to_proto(opts.lock_delay) if opts.lock_delay else None,
        "on_deadlock": deadlock_action_to_proto(opts.on_deadlock),
        "metadata": opts.metadata,
    }


def renew_op(
    hold: Hold,
    lease: float | None = None,
    min_hold: float | None = None,
    metadata: str | None = None,
) -> Op:
    request = lock_pb.RenewRequest(
        grant_id=hold.id, lease=duration_to_proto(lease), min_hold=duration_to_proto(min_hold)
    )
    if metadata is not None:
        request.metadata = metadata
    return Op(OpKind.RENEW, hold.owner, hold.name, request, hold=hold)


def convert_op(
    hold: Hold,
    name: str,
    mode: Mode,
    opts: RequestOptions,
    ticket: Latch | None,
    *,
    drop: bool = False,
    parents: Sequence[Hold] = (),
) -> Op:
    request = lock_pb.ConvertRequest(
        grant_id=hold.id,
        name=name,
        drop=drop,
        parents=[p.ref for p in parents],
        wait=duration_to_proto(opts.wire_wait),
        priority=opts.priority,
        on_deadlock=deadlock_action_to_proto(opts.on_deadlock),
    )
    if not drop:
        request.mode = mode_to_proto(mode)
    return Op(OpKind.CONVERT, hold.owner, f"{name} to {mode}", request, hold=hold, ticket=ticket)
