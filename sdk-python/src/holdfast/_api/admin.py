"""The administrative API: revocation, freezes, deadlock history and cluster status."""

import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from .._errors import HoldfastError, UnavailableError
from .._gen.holdfast.v1 import admin_pb, cluster_pb
from .._protoconv import (
    cycle_from_proto,
    duration_from_proto,
    duration_to_proto,
    freeze_from_proto,
    mode_from_proto,
    stamp_from_proto,
)
from .._runtime.engine import AsyncWait, BlockingWait, WaitStrategy, run_blocking
from .._transport.call import ADMIN, ADMIN_TIMEOUT, CLUSTER, CallPolicy
from .._transport.command import Command
from .._transport.endpoint import Stubs, parse_endpoint
from .._transport.router import Router
from .._types import Claim, CycleStep, Freeze, Stamp
from .core import Core
from .detached import parse_ref
from .options import Seconds, to_seconds


@dataclass(frozen=True)
class Status:
    """The state of the cluster, as reported by one node."""

    cluster_id: str
    epoch: int
    node_id: str
    leader_id: str
    """The leader's node ID, or empty if no leader is known."""
    term: int
    stamp: Stamp
    state_hash: str
    semantics_version: int
    sessions: int
    grants: int
    waiting: int
    server_version: str
    uptime: float
    healthy: bool
    """Whether the cluster has a leader that can reach a quorum."""
    redacted: bool
    """Whether the caller lacks the monitor action, so that most fields are empty (HF-15.8)."""
    grace_remaining: float
    """Seconds until the grace period ends and grants resume; otherwise 0."""


@dataclass(frozen=True)
class Deadlock:
    """A deadlock that the server has resolved."""

    cycle: tuple[CycleStep, ...]
    victim: CycleStep | None
    """The aborted wait, or None if reordering a wait queue resolved the deadlock."""
    stamp: Stamp
    age: float


class AdminCalls:
    """The shared implementation of `Admin` and `AsyncAdmin`."""

    def __init__(self, core: Core, strategy: WaitStrategy) -> None:
        self._core, self._strategy = core, strategy

    async def _call(
        self, description: str, rpc: Callable[[Stubs], Any], policy: CallPolicy = ADMIN
    ) -> Any:
        timeout = max(ADMIN_TIMEOUT, self._core.config.call_timeout)
        return await self._core.call(self._strategy, description, policy, rpc, timeout)

    async def _revoke(self, description: str, rpc: Callable[[Stubs], Any]) -> None:
        """Send a revocation. If a retry finds the target gone, an earlier attempt may have worked."""
        command = Command(rpc)
        try:
            await self._call(description, command)
        except HoldfastError as e:
            if not command.may_have_removed_target(e):
                raise

    async def revoke_grant(self, ref: str, reason: str) -> None:
        grant_id, session_id = parse_ref(ref)
        namespace = self._core.config.namespace
        request = admin_pb.RevokeGrantRequest(
            grant_id=grant_id, session_id=session_id, namespace=namespace, reason=reason
        )
        await self._revoke(f"revoke grant {ref}", lambda stubs: stubs.admin.revoke_grant(request))

    async def revoke_session(self, session_id: int, reason: str) -> None:
        request = admin_pb.RevokeSessionRequest(
            session_id=session_id, namespace=self._core.config.namespace, reason=reason
        )
        await self._revoke(
            f"revoke session {session_id}", lambda stubs: stubs.admin.revoke_session(request)
        )

    async def request_release(self, ref: str, reason: str, revoke_after: Seconds | None) -> None:
        request = admin_pb.RequestReleaseRequest(
            namespace=self._core.config.namespace, reason=reason
        )
        request.grant_id, request.session_id = parse_ref(ref)
        if revoke_after is not None:
            request.revoke_after = duration_to_proto(to_seconds(revoke_after, "revoke_after"))
        await self._revoke(
            f"request release of grant {ref}", lambda stubs: stubs.admin.request_release(request)
        )

    async def clear_tombstone(self, name: str, grant_id: int) -> None:
        request = admin_pb.ClearTombstoneRequest(
            name=name, grant_id=grant_id, namespace=self._core.config.namespace
        )
        await self._call(
            f"clear tombstone {grant_id}",
            Command(lambda stubs: stubs.admin.clear_tombstone(request)),
        )

    async def freeze(self, prefix: str, reason: str) -> None:
        request = admin_pb.FreezeRequest(
            prefix=prefix, reason=reason, namespace=self._core.config.namespace
        )
        await self._call(f"freeze {prefix}", Command(lambda stubs: stubs.admin.freeze(request)))

    async def thaw(self, prefix: str) -> None:
        request = admin_pb.ThawRequest(prefix=prefix, namespace=self._core.config.namespace)
        await self._call(f"thaw {prefix}", Command(lambda stubs: stubs.admin.thaw(request)))

    async def freezes(self) -> list[Freeze]:
        request = admin_pb.ListFreezesRequest(namespace=self._core.config.namespace)
        response = await self._call("list freezes", lambda stubs: stubs.admin.list_freezes(request))
        return [freeze_from_proto(freeze) for freeze in response.freezes]

    async def deadlocks(self, limit: int, stale: bool) -> list[Deadlock]:
        request = admin_pb.ListDeadlocksRequest(
            namespace=self._core.config.namespace, page_size=limit, stale=stale
        )
        response = await self._call(
            "list deadlocks", lambda stubs: stubs.admin.list_deadlocks(request)
        )
        return [_deadlock_from_proto(deadlock) for deadlock in response.deadlocks]

    async def status(self, endpoint: str) -> Status:
        request = cluster_pb.GetStatusRequest()

        def rpc(stubs: Stubs) -> Any:
            return stubs.cluster.get_status(request)

        if not endpoint:
            return _status_from_proto(await self._call("status", rpc, CLUSTER))
        base = self._core.credentials.check_endpoint(parse_endpoint(endpoint))

        async def call_endpoint(router: Router) -> Any:
            *others, last = await router.seed.endpoints.resolve(base)
            for address in others:
                with contextlib.suppress(UnavailableError):
                    return (await router.seed.attempt(address, CallPolicy(), rpc))[0]
            return (await router.seed.attempt(last, CallPolicy(), rpc))[0]

        return _status_from_proto(await self._core.run_job(self._strategy, "status", call_endpoint))


def _deadlock_from_proto(deadlock: admin_pb.Deadlock) -> Deadlock:
    victim = None
    if deadlock.victim is not None:
        v = deadlock.victim
        victim = CycleStep(
            v.session_id, v.owner, v.request_id, Claim(v.name, mode_from_proto(v.mode))
        )
    return Deadlock(
        cycle_from_proto(deadlock.cycle),
        victim,
        stamp_from_proto(deadlock.stamp),
        duration_from_proto(deadlock.age),
    )


def _status_from_proto(status: cluster_pb.GetStatusResponse) -> Status:
    return Status(
        status.cluster.cluster_id if status.cluster else "",
        status.cluster.epoch if status.cluster else 0,
        status.node_id,
        status.leader_id,
        status.term,
        stamp_from_proto(status.stamp),
        status.state_hash,
        status.semantics_version,
        status.sessions,
        status.grants,
        status.waiting,
        status.server_version,
        duration_from_proto(status.uptime),
        status.healthy,
        status.redacted,
        duration_from_proto(status.grace_remaining),
    )


class Admin:
    """Administrative operations, available as the client's `admin`. Safe for concurrent use.

    Calls are retried for 30 seconds or the client's `call_timeout`, whichever is longer, and then
    raise `UnavailableError`.
    """

    def __init__(self, core: Core) -> None:
        self._calls = AdminCalls(core, BlockingWait())

    def revoke_grant(self, ref: str, reason: str = "") -> None:
        """Revoke any grant in the client's namespace. The holder receives `reason`.

        `ref` is `GRANT-SESSION`, such as a handle's `ref`. Raises `InvalidArgumentError` for any
        other form, and fails with `NOT_HOLDER` if the session does not hold the grant (HF-5.3), unless
        an earlier attempt of this call may have revoked it (HF-11.7).
        """
        run_blocking(self._calls.revoke_grant(ref, reason))

    def revoke_session(self, session_id: int, reason: str = "") -> None:
        """End a session, including its grants and waits. The holder receives `reason`.

        Finding the session ended counts as success only if an earlier attempt may have ended it.
        """
        run_blocking(self._calls.revoke_session(session_id, reason))

    def request_release(
        self, ref: str, reason: str = "", *, revoke_after: Seconds | None = None
    ) -> None:
        """Ask the holder of a grant to release it. Raises as `revoke_grant`.

        With `revoke_after` (0.1 seconds to 30 days), the grant is revoked after that time.
        """
        run_blocking(self._calls.request_release(ref, reason, revoke_after))

    def clear_tombstone(self, name: str, grant_id: int) -> None:
        """End the lock delay or minimum hold that a grant has left on `name`; see `TombstoneInfo`.

        Raises `InvalidArgumentError` if there is none, as a retry after a lost response may.
        """
        run_blocking(self._calls.clear_tombstone(name, grant_id))

    def freeze(self, prefix: str, reason: str) -> None:
        """Stop new grants at and below `prefix`. Holders keep their locks; waiters see `reason`."""
        run_blocking(self._calls.freeze(prefix, reason))

    def thaw(self, prefix: str) -> None:
        """End the freeze of exactly this prefix. Raises as `clear_tombstone`."""
        run_blocking(self._calls.thaw(prefix))

    def freezes(self) -> list[Freeze]:
        """Return the freezes of the namespace, ordered by prefix."""
        return run_blocking(self._calls.freezes())

    def deadlocks(self, limit: int = 100, *, stale: bool = False) -> list[Deadlock]:
        """Return up to `limit` resolved deadlocks, newest first. The server retains 1,000."""
        return run_blocking(self._calls.deadlocks(limit, stale))

    def status(self, endpoint: str = "") -> Status:
        """Return the cluster status reported by `endpoint` (default: any reachable node)."""
        return run_blocking(self._calls.status(endpoint))


class AsyncAdmin:
    """The asyncio version of `Admin`."""

    def __init__(self, core: Core) -> None:
        self._calls = AdminCalls(core, AsyncWait())

    async def revoke_grant(self, ref: str, reason: str = "") -> None:
        """Revoke any grant in the client's namespace. The holder receives `reason`.

        `ref` is `GRANT-SESSION`, such as a handle's `ref`. Raises `InvalidArgumentError` for any
        other form, and fails with `NOT_HOLDER` if the session does not hold the grant (HF-5.3), unless
        an earlier attempt of this call may have revoked it (HF-11.7).
        """
        await self._calls.revoke_grant(ref, reason)

    async def revoke_session(self, session_id: int, reason: str = "") -> None:
        """End a session, including its grants and waits. The holder receives `reason`.

        Finding the session ended counts as success only if an earlier attempt may have ended it.
        """
        await self._calls.revoke_session(session_id, reason)

    async def request_release(
        self, ref: str, reason: str = "", *, revoke_after: Seconds | None = None
    ) -> None:
        """Ask the holder of a grant to release it. Raises as `revoke_grant`.

        With `revoke_after` (0.1 seconds to 30 days), the grant is revoked after that time.
        """
        await self._calls.request_release(ref, reason, revoke_after)

    async def clear_tombstone(self, name: str, grant_id: int) -> None:
        """End the lock delay or minimum hold that a grant has left on `name`; see `TombstoneInfo`.

        Raises `InvalidArgumentError` if there is none, as a retry after a lost response may.
        """
        await self._calls.clear_tombstone(name, grant_id)

    async def freeze(self, prefix: str, reason: str) -> None:
        """Stop new grants at and below `prefix`. Holders keep their locks; waiters see `reason`."""
        await self._calls.freeze(prefix, reason)

    async def thaw(self, prefix: str) -> None:
        """End the freeze of exactly this prefix. Raises as `clear_tombstone`."""
        await self._calls.thaw(prefix)

    async def freezes(self) -> list[Freeze]:
        """Return the freezes of the namespace, ordered by prefix."""
        return await self._calls.freezes()

    async def deadlocks(self, limit: int = 100, *, stale: bool = False) -> list[Deadlock]:
        """Return up to `limit` resolved deadlocks, newest first. The server retains 1,000."""
        return await self._calls.deadlocks(limit, stale)

    async def status(self, endpoint: str = "") -> Status:
        """Return the cluster status reported by `endpoint` (default: any reachable node)."""
        return await self._calls.status(endpoint)
