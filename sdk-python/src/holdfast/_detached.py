"""Detached grants, which have an implicit session and are not renewed automatically."""

from __future__ import annotations

import asyncio
import random
import re
import secrets
import time
from dataclasses import dataclass, replace
from typing import Any

from ._batch import Op, OpKind
from ._convert import claims_out, duration_out, grant_in, name_in
from ._core import Core
from ._engine import Face, within
from ._errors import (
    InvalidArgumentError,
    NotHolderError,
    Reason,
    SessionExpiredError,
    WaitCancelledError,
    WaitLimitError,
    error,
)
from ._gen.holdfast.v1 import lock_pb
from ._gen.holdfast.v1.types_pb import Outcome
from ._handle import RELEASE_GRACE, patience
from ._hold import acquire_fields
from ._node import Clients
from ._options import Options, Seconds, to_seconds
from ._outcome import note_blockers, refusal
from ._retry import backoff
from ._transport import Kind, Transport
from ._turns import Lane
from ._types import Claim, GrantInfo, label

# Waits bypass the circuit breakers, because they would occupy the only half-open attempt.
WAIT = Kind(bypass=True, timeout=0, long=True)
CONTROL = Kind(control=True, bypass=True, lane=Lane.DETACHED)


@dataclass(frozen=True)
class Detached(GrantInfo):
    """A grant that outlives the process, so one command can acquire it and another release it.

    It has its own implicit session, which expires after its TTL unless `renew_detached` is called.
    """

    session_id: int = 0
    """The ID of the grant's implicit session."""

    @property
    def ref(self) -> str:
        """The reference, `GRANT-SESSION`, that `renew_detached` and `release_detached` take. The
        other SDKs and the CLI accept it too (HF-5.3)."""
        return f"{self.id}-{self.session_id}"


def parse_ref(ref: str) -> tuple[int, int]:
    """Split a grant reference into its grant ID and session ID."""
    match = re.fullmatch(r"([1-9][0-9]{0,18})-([1-9][0-9]{0,18})", str(ref))
    if match and all(int(part) < 2**63 for part in match.groups()):
        return int(match[1]), int(match[2])
    invalid = error(
        Reason.INVALID_ARGUMENT,
        f"ref: {ref!r} is not of the form GRANT-SESSION",
        hint="a grant ID alone is not enough; use the reference of the handle or detached grant",
    )
    invalid.field, invalid.limit = "ref", "GRANT-SESSION"
    raise invalid


async def acquire(
    core: Core, face: Face, claims: tuple[Claim, ...], o: Options, ttl: Seconds | None, nonce: str
) -> Detached:
    """Acquire a lock without using the client's session.

    The server cancels a wait when its connection breaks (HF-4.12). The acquire then rejoins the
    queue with a new nonce. If the caller supplied the nonce, the cancellation is final.
    """
    for option in ("owner", "parent"):
        if getattr(o, option) is not None:
            raise InvalidArgumentError(f"{option}: not allowed for a detached grant", field=option)
    ttl = None if ttl is None else to_seconds(ttl, "ttl")
    await core.check_cluster(face, o.latch)
    started, failures = time.monotonic(), 0
    while True:
        left = o
        if o.limit is not None and failures > 0:
            left = replace(o, wait=o.limit - (time.monotonic() - started))
            if left.wire_wait <= 0:
                raise error(
                    Reason.WAIT_LIMIT_REACHED, f"{label(claims)}: the wait limit has passed"
                )
        try:
            return await _ask(core, face, claims, left, ttl, nonce)
        except (WaitCancelledError, WaitLimitError) as e:
            ours = isinstance(e, WaitLimitError) and o.limit is not None
            if nonce or ours or (o.latch is not None and o.latch.is_set()):
                raise
        failures += 1
        await face.wait(o.latch, timeout=backoff(failures))


async def _ask(
    core: Core, face: Face, claims: tuple[Claim, ...], o: Options, ttl: float | None, nonce: str
) -> Detached:
    """Send one logical request. Its retries share a nonce."""
    what = label(claims)
    request = lock_pb.AcquireRequest(
        claims=claims_out(claims),
        wait=duration_out(o.wire_wait),
        namespace=core.config.namespace,
        ttl=duration_out(ttl),
        nonce=nonce or secrets.token_hex(16),
        **acquire_fields(o),
    )

    def ask(n: Clients) -> Any:
        return n.lock.acquire(request)

    limit = patience(core, o)
    most = float("inf") if limit is None else limit
    answer = await core.call(face, what, WAIT, ask, most, o.latch)
    if answer.outcome != Outcome.GRANTED:
        op = Op(OpKind.ACQUIRE, None, what, request)
        note_blockers(op, answer)
        raise refusal(op, answer)
    if int(answer.ended) != 0:
        gone = error(
            Reason.NOT_HOLDER,
            f"{what} was granted to this nonce before and has ended",
            hint="acquire with another nonce",
        )
        gone.ended = name_in(answer.ended)
        raise gone
    return _detached(answer.grant, answer.session_id)


async def renew(core: Core, face: Face, ref: str) -> Detached:
    """Restart the TTL of a detached grant."""
    grant_id, session_id = parse_ref(ref)
    request = lock_pb.RenewRequest(
        grant_id=grant_id, session_id=session_id, namespace=core.config.namespace
    )

    def ask(n: Clients) -> Any:
        return n.lock.renew(request)

    answer = await core.call(face, f"renew grant {grant_id}", CONTROL, ask)
    return _detached(answer.grant, session_id)


async def release(core: Core, face: Face, ref: str) -> int:
    """Release a detached grant and return the remaining depth.

    The release continues if the caller is cancelled. Retries are deduplicated, and a retry that
    finds the grant ended counts as success.
    """
    grant_id, session_id = parse_ref(ref)
    request = lock_pb.ReleaseRequest(
        grant_id=grant_id,
        session_id=session_id,
        namespace=core.config.namespace,
        # The ID is random because no single client numbers the requests of this session.
        request_id=random.randrange(2**32, 2**62),
    )
    core.here()
    engine, transport = core.start()
    job = engine.job(_release(transport, request, max(RELEASE_GRACE, core.config.call_timeout)))
    await face.wait(job.done)
    return job.outcome()


async def _release(transport: Transport, request: lock_pb.ReleaseRequest, most: float) -> int:
    attempts = 0

    def ask(n: Clients) -> Any:
        nonlocal attempts
        attempts += 1
        return n.lock.release(request)

    try:
        answer, _ = await within(transport.retrying(CONTROL, ask), most)
    except (NotHolderError, SessionExpiredError):
        if attempts > 1:
            return 0
        raise
    except asyncio.TimeoutError:
        what = f"release grant {request.grant_id}: no answer in time"
        raise error(Reason.UNAVAILABLE, what, cause=transport.last) from None
    return int(answer.depth)


def _detached(g: Any, session_id: int) -> Detached:
    i = grant_in(g)
    return Detached(i.id, i.token, i.claims, i.depth, i.expires_in, session_id)
