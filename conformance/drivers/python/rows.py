"""Converts the results of reads and watches to the rows of the driver protocol."""

from typing import Any

from gen.holdfast.conformance.v1 import driver_pb as pb

import holdfast


def row(**cells: Any) -> pb.Row:
    texts = {
        name: "true" if value is True else str(value) for name, value in cells.items() if value
    }
    return pb.Row(cells=texts)


def claims_text(claims: Any) -> str:
    return ",".join(f"{c.name}:{c.mode.value}" for c in claims)


def rows_of(value: Any) -> list[pb.Row]:
    if isinstance(value, holdfast.LockInfo):
        return _lock(value)
    if isinstance(value, holdfast.SessionInfo):
        s = value
        return [
            row(
                what="session",
                session=s.id,
                namespace=s.namespace,
                metadata=s.metadata,
                ttl_ms=round(s.ttl * 1000),
                grants=s.grants,
                waiting=s.waiting,
                principal=s.principal,
            )
        ]
    if isinstance(value, holdfast.Explanation):
        return _explanation(value)
    if isinstance(value, holdfast.Leader):
        v = value
        return [row(what="leader", value=v.value, token=v.token, session=v.session_id, vacant=v.vacant)]
    e = value
    return [
        row(
            what="event",
            kind=e.kind,
            claims=claims_text(e.claims),
            session=e.session_id,
            grant=e.grant_id,
            token=e.token,
            outcome=e.outcome,
            ended=e.ended,
            cursor=e.cursor,
        )
    ]


def _lock(lock: holdfast.LockInfo) -> list[pb.Row]:
    name = lock.name
    rows = [
        row(
            what="lock",
            name=name,
            holders=lock.holders_total,
            waiters=lock.waiters_total,
            tombstones=len(lock.tombstones),
            permits=lock.permits,
            taken=lock.permits_taken,
            frozen=lock.freeze is not None,
            covered=len(lock.covered_by),
        )
    ]
    rows += [
        row(
            what="holder",
            name=name,
            session=h.session_id,
            owner=h.owner,
            mode=h.mode.value,
            token=h.grant.token,
            grant=h.grant.id,
            depth=h.grant.depth,
            metadata=h.metadata,
            implied=h.implied,
            cached=h.cached,
            principal=h.principal,
        )
        for h in lock.holders
    ]
    rows += [
        row(
            what="waiter",
            name=name,
            session=w.session_id,
            owner=w.owner,
            mode=w.mode.value,
            position=w.position,
            priority=w.priority,
            metadata=w.metadata,
            converts=w.converts,
            principal=w.principal,
        )
        for w in lock.waiters
    ]
    return rows + [
        row(what="tombstone", name=name, mode=g.mode.value, grant=g.grant_id, min_hold=g.min_hold)
        for g in lock.tombstones
    ]


def _explanation(e: holdfast.Explanation) -> list[pb.Row]:
    rows = []
    if e.waiting and e.waiter is not None:
        rows.append(
            row(
                what="waiter",
                session=e.waiter.session_id,
                mode=e.waiter.mode.value,
                position=e.waiter.position,
            )
        )
    return rows + [
        row(
            what="step",
            distance=s.distance,
            kind=s.blocker.kind,
            name=s.blocker.name,
            mode=s.blocker.mode.value,
            session=s.blocker.session_id,
            grant=s.blocker.grant_id,
            at_risk=s.session_at_risk,
        )
        for s in e.steps
    ]


def handle_to_proto(handle: holdfast.Handle | holdfast.AsyncHandle) -> pb.Handle:
    request = handle.release_request or holdfast.ReleaseRequest("", "", None)
    return pb.Handle(
        held=handle.held,
        lost=handle.lost_reason.value if handle.lost_reason else "",
        token=handle.token,
        grant_id=handle.grant_id,
        session_id=handle.session_id,
        remaining_ms=int(handle.remaining * 1000),
        claims=[
            pb.Claim(name=c.name, mode=c.mode.value, permits=c.permits, take=c.take)
            for c in handle.claims
        ],
        release_cause=request.cause,
        release_reason=request.reason,
        revoke_in_ms=int((request.revoke_in or 0) * 1000),
        at_risk=handle.at_risk.is_set(),
        slots=list(handle.slots),
    )
