"""Detached grants, which have an implicit session and are not renewed automatically."""

import contextlib
import random
import re
import secrets
from dataclasses import dataclass, replace
from typing import Any

from .._errors import (
    HoldfastError,
    InvalidArgumentError,
    Reason,
    UnavailableError,
    ended_by_move,
    error,
    reached_wait_limit,
)
from .._gen.holdfast.v1 import lock_pb
from .._gen.holdfast.v1.types_pb import Outcome
from .._names import reject_default_text
from .._protoconv import claims_to_proto, duration_to_proto, enum_name, grant_from_proto
from .._runtime import clock
from .._runtime.engine import WaitStrategy, with_timeout
from .._session.outcome import outcome_error, record_blockers
from .._session.requests import MIN_WAIT, acquire_fields
from .._session.state import Op, OpKind
from .._transport.call import CallPolicy
from .._transport.command import Command
from .._transport.endpoint import Stubs
from .._transport.limiter import LimitGroup
from .._transport.retry import backoff
from .._transport.router import Router
from .._types import Claim, GrantInfo, label
from .acquire import ensure_slots
from .core import Core
from .handle import MIN_RELEASE_TIMEOUT, response_timeout
from .metadata import client_metadata
from .options import Options, Seconds, to_seconds

# Waits bypass the circuit breakers, because they would occupy the only half-open attempt.
WAIT = CallPolicy(bypass_breaker=True, timeout=0, long_running=True)
CONTROL = CallPolicy(control=True, bypass_breaker=True, limit_group=LimitGroup.DETACHED)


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
    match = re.fullmatch(r"([1-9][0-9]{0,18})-([1-9][0-9]{0,18})", str(ref).strip())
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
    core: Core,
    strategy: WaitStrategy,
    claims: tuple[Claim, ...],
    opts: Options,
    ttl: Seconds | None,
    nonce: str,
) -> Detached:
    """Acquire a lock without using the client's session.

    The server cancels a wait when its connection breaks (HF-4.12). The acquire then rejoins the
    queue with a new nonce. If the caller supplied the nonce, the cancellation is final.
    """
    reject_default_text(claims)
    for option in ("owner", "parent"):
        if getattr(opts, option) is not None:
            raise InvalidArgumentError(f"{option}: not allowed for a detached grant", field=option)
    ttl = None if ttl is None else to_seconds(ttl, "ttl")
    # With the caller's nonce, another process must be able to send the same request (HF-11.19).
    if opts.metadata == "" and not nonce:
        opts = replace(opts, metadata=client_metadata(core.config.metadata))
    await core.check_cluster(strategy, opts.latch)
    started, failures = clock.monotonic(), 0
    while True:
        attempt_opts = opts
        if opts.limit is not None and failures > 0:
            attempt_opts = replace(opts, wait=opts.limit - (clock.monotonic() - started))
            if attempt_opts.wire_wait <= 0:  # The server has not said that the lock is held.
                raise UnavailableError(
                    f"{label(claims)}: the wait was interrupted, and its limit has passed"
                )
        try:
            return await _acquire_once(core, strategy, claims, attempt_opts, ttl, nonce)
        except HoldfastError as e:
            requeue = (
                ended_by_move(e)
                or e.reason is Reason.CANCELLED
                or (reached_wait_limit(e) and opts.limit is None)
            )
            if nonce or not requeue or (opts.latch is not None and opts.latch.is_set()):
                raise
        failures += 1
        await strategy.wait(opts.latch, timeout=backoff(failures))


async def _acquire_once(
    core: Core,
    strategy: WaitStrategy,
    claims: tuple[Claim, ...],
    opts: Options,
    ttl: float | None,
    nonce: str,
) -> Detached:
    """Send one logical request. Its retries share a nonce."""
    description = label(claims)
    request = lock_pb.AcquireRequest(
        claims=claims_to_proto(claims),
        wait=duration_to_proto(opts.wire_wait),
        namespace=core.config.namespace,
        ttl=duration_to_proto(ttl),
        nonce=nonce or secrets.token_hex(16),
        **acquire_fields(opts),
    )
    started, is_retry = clock.monotonic(), False

    def send(stubs: Stubs) -> Any:
        nonlocal is_retry
        # Backoffs count against the wait limit, unless the nonce must identify the same request.
        if is_retry and opts.limit and not nonce and not rpc.uncertain:
            rest = opts.limit - (clock.monotonic() - started)
            request.wait = duration_to_proto(max(rest, MIN_WAIT))
        is_retry = True
        return stubs.lock.acquire(request)

    rpc = Command(send)
    limit = response_timeout(core, opts)
    timeout = float("inf") if limit is None else limit
    response = await core.call(
        strategy, description, WAIT, rpc, timeout, opts.latch, acquiring=True
    )
    if response.outcome != Outcome.GRANTED:
        op = Op(OpKind.ACQUIRE, None, description, request)
        record_blockers(op, response)
        raise outcome_error(op, response)
    if int(response.ended) != 0:
        err = error(
            Reason.NOT_HOLDER,
            f"{description}: the grant for this nonce has already ended",
            hint="acquire with another nonce",
        )
        err.ended = enum_name(response.ended)
        raise err
    grant = _to_detached(response.grant, response.session_id)
    try:
        ensure_slots(claims, grant.claims)
    except HoldfastError:
        with contextlib.suppress(HoldfastError):  # It then expires.
            await release(core, strategy, grant.ref)
        raise
    return grant


async def renew(core: Core, strategy: WaitStrategy, ref: str) -> Detached:
    """Restart the TTL of a detached grant."""
    grant_id, session_id = parse_ref(ref)
    rpc = renew_command(core.config.namespace, grant_id, session_id)
    response = await core.call(strategy, f"renew grant {grant_id}", CONTROL, rpc)
    reject_cached(ref, response)
    return _to_detached(response.grant, session_id)


def reject_cached(ref: str, response: lock_pb.RenewResponse) -> None:
    """Raise if the renewal of `ref` shows a grant that its holder may have reused (HF-32.18)."""
    if response.was_cached:
        raise InvalidArgumentError(
            f"ref: grant {ref} is cached, so its reference may name an earlier use",
            field="ref",
            hint="acquire that lock without the cached option, if it has to be used by its reference",
        )


def renew_command(namespace: str, grant_id: int, session_id: int) -> Command:
    """Return the call that renews a grant of another session. It needs no request ID."""
    request = lock_pb.RenewRequest(grant_id=grant_id, session_id=session_id, namespace=namespace)
    return Command(lambda stubs: stubs.lock.renew(request))


async def release(core: Core, strategy: WaitStrategy, ref: str) -> int:
    """Release a detached grant and return the remaining depth.

    The release continues if the caller is cancelled. Retries are deduplicated, and finding the
    grant ended counts as success if an earlier attempt may have released it.
    """
    grant_id, session_id = parse_ref(ref)
    request = lock_pb.ReleaseRequest(
        grant_id=grant_id,
        session_id=session_id,
        namespace=core.config.namespace,
        # The ID is random because no single client numbers the requests of this session.
        request_id=random.randrange(2**32, 2**62),
        refuse_cached=True,
    )
    core.check_fork()
    timeout = max(MIN_RELEASE_TIMEOUT, core.config.call_timeout)
    async with core.in_use(strategy):
        engine, router = core.start()
        job = engine.job(_release(router, request, timeout))
        await strategy.wait(job.done)
    return job.outcome()


async def _release(router: Router, request: lock_pb.ReleaseRequest, timeout: float) -> int:
    rpc = Command(lambda stubs: stubs.lock.release(request))
    try:
        response, _ = await with_timeout(router.call_with_retry(CONTROL, rpc), timeout)
    except HoldfastError as e:
        if rpc.may_have_removed_target(e):
            return 0
        raise
    except TimeoutError:
        description = f"release grant {request.grant_id}: timed out waiting for a response"
        raise error(rpc.give_up(), description, cause=router.last_error) from None
    return int(response.depth)


def _to_detached(grant: Any, session_id: int) -> Detached:
    info = grant_from_proto(grant)
    return Detached(info.id, info.token, info.claims, info.depth, info.expires_in, session_id)
