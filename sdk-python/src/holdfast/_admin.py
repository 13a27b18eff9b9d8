"""The administrative API: revocation, deadlock history, cluster status and membership."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ._convert import cycle_in, mode_in, name_in, seconds_in, stamp_in
from ._core import Core
from ._detached import parse_ref
from ._engine import Awaiting, Blocking, Face, drive
from ._errors import NotHolderError, SessionExpiredError
from ._gen.holdfast.v1 import admin_pb, cluster_pb
from ._node import Clients
from ._transport import ADMIN, ADMIN_TIMEOUT, Kind, Transport, parse_endpoint
from ._types import Claim, CycleStep, Stamp


@dataclass(frozen=True)
class Member:
    """One node of the cluster."""

    node_id: str
    peer_address: str
    client_url: str
    """The node's base URL, or empty if the node could not be queried."""
    role: str
    """`leader`, `follower` or `learner`."""
    reachable: bool
    applied_index: int


@dataclass(frozen=True)
class Status:
    """The state of the cluster, as reported by one node."""

    cluster_id: str
    epoch: int
    node_id: str
    leader_id: str
    """The leader's node ID, or empty if no leader is known."""
    term: int
    members: tuple[Member, ...]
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


@dataclass(frozen=True)
class Deadlock:
    """A deadlock that the server has resolved."""

    cycle: tuple[CycleStep, ...]
    victim: CycleStep | None
    """The aborted wait, or None if reordering a wait queue resolved the deadlock."""
    stamp: Stamp
    age: float


class Operator:
    """The shared implementation of `Admin` and `AsyncAdmin`."""

    def __init__(self, core: Core, face: Face) -> None:
        self._core, self._face = core, face

    async def _do(self, what: str, ask: Callable[[Clients], Any]) -> Any:
        timeout = max(ADMIN_TIMEOUT, self._core.config.call_timeout)
        return await self._core.call(self._face, what, ADMIN, ask, timeout)

    async def _end(self, what: str, ask: Callable[[Clients], Any]) -> None:
        """Send a revocation. If a retry finds the target gone, an earlier attempt may have worked."""
        attempts = 0

        def counted(n: Clients) -> Any:
            nonlocal attempts
            attempts += 1
            return ask(n)

        try:
            await self._do(what, counted)
        except (NotHolderError, SessionExpiredError):
            if attempts == 1:
                raise

    async def revoke_grant(self, ref: str, reason: str) -> None:
        grant_id, session_id = parse_ref(ref)
        namespace = self._core.config.namespace
        request = admin_pb.RevokeGrantRequest(
            grant_id=grant_id, session_id=session_id, namespace=namespace, reason=reason
        )
        await self._end(f"revoke grant {ref}", lambda n: n.admin.revoke_grant(request))

    async def revoke_session(self, session_id: int, reason: str) -> None:
        request = admin_pb.RevokeSessionRequest(
            session_id=session_id, namespace=self._core.config.namespace, reason=reason
        )
        await self._end(f"revoke session {session_id}", lambda n: n.admin.revoke_session(request))

    async def deadlocks(self, most: int, stale: bool) -> list[Deadlock]:
        request = admin_pb.ListDeadlocksRequest(
            namespace=self._core.config.namespace, page_size=most, stale=stale
        )
        answer = await self._do("list deadlocks", lambda n: n.admin.list_deadlocks(request))
        return [_deadlock_in(d) for d in answer.deadlocks]

    async def status(self, endpoint: str) -> Status:
        request = cluster_pb.GetStatusRequest()

        def ask(n: Clients) -> Any:
            return n.cluster.get_status(request)

        if not endpoint:
            return _status_in(await self._do("status", ask))
        base = parse_endpoint(endpoint)

        async def ask_one(transport: Transport) -> Any:
            answer, _ = await transport.attempt(transport.node(base), Kind(), ask)
            return answer

        return _status_in(await self._core.ask(self._face, "status", ask_one))

    async def add_member(self, node_id: str, peer_address: str) -> None:
        request = cluster_pb.AddMemberRequest(node_id=node_id, peer_address=peer_address)
        await self._do(f"add member {node_id}", lambda n: n.cluster.add_member(request))

    async def promote_member(self, node_id: str) -> None:
        request = cluster_pb.PromoteMemberRequest(node_id=node_id)
        await self._do(f"promote member {node_id}", lambda n: n.cluster.promote_member(request))

    async def remove_member(self, node_id: str) -> None:
        request = cluster_pb.RemoveMemberRequest(node_id=node_id)
        await self._do(f"remove member {node_id}", lambda n: n.cluster.remove_member(request))

    async def transfer_leadership(self, node_id: str) -> str:
        request = cluster_pb.TransferLeadershipRequest(node_id=node_id)
        answer = await self._do(
            "transfer leadership", lambda n: n.cluster.transfer_leadership(request)
        )
        return str(answer.leader_id)


def _deadlock_in(d: admin_pb.Deadlock) -> Deadlock:
    victim = None
    if d.victim is not None:
        v = d.victim
        victim = CycleStep(v.session_id, v.owner, v.request_id, Claim(v.name, mode_in(v.mode)))
    return Deadlock(cycle_in(d.cycle), victim, stamp_in(d.stamp), seconds_in(d.age))


def _status_in(s: cluster_pb.GetStatusResponse) -> Status:
    members = tuple(
        Member(
            m.node_id,
            m.peer_address,
            m.client_url,
            name_in(m.role).lower(),
            m.reachable,
            m.applied_index,
        )
        for m in s.members
    )
    return Status(
        s.cluster.cluster_id if s.cluster else "",
        s.cluster.epoch if s.cluster else 0,
        s.node_id,
        s.leader_id,
        s.term,
        members,
        stamp_in(s.stamp),
        s.state_hash,
        s.semantics_version,
        s.sessions,
        s.grants,
        s.waiting,
        s.server_version,
        seconds_in(s.uptime),
        s.healthy,
    )


class Admin:
    """Administrative operations, available as the client's `admin`. Safe for concurrent use.

    Calls are retried for 30 seconds or the client's `call_timeout`, whichever is longer, and then
    raise `UnavailableError`.
    """

    def __init__(self, core: Core) -> None:
        self._do = Operator(core, Blocking())

    def revoke_grant(self, ref: str, reason: str = "") -> None:
        """Revoke any grant in the client's namespace. The holder receives `reason`.

        `ref` is `GRANT-SESSION`, such as a handle's `ref`. Raises `InvalidArgumentError` for any
        other form, and `NotHolderError` if the session does not hold the grant (HF-5.3). The call
        succeeds if a retry finds that the grant has already ended.
        """
        drive(self._do.revoke_grant(ref, reason))

    def revoke_session(self, session_id: int, reason: str = "") -> None:
        """End a session, including its grants and waits. The holder receives `reason`.

        The call succeeds if a retry finds that the session has already ended.
        """
        drive(self._do.revoke_session(session_id, reason))

    def deadlocks(self, most: int = 100, *, stale: bool = False) -> list[Deadlock]:
        """Return up to `limit` resolved deadlocks, newest first. The server retains 1,000."""
        return drive(self._do.deadlocks(most, stale))

    def status(self, endpoint: str = "") -> Status:
        """Return the cluster status reported by `endpoint` (default: any reachable node)."""
        return drive(self._do.status(endpoint))

    def add_member(self, node_id: str, peer_address: str) -> None:
        """Add a running node as a learner. It becomes a voter when it has caught up."""
        drive(self._do.add_member(node_id, peer_address))

    def promote_member(self, node_id: str) -> None:
        """Promote a learner to a voter."""
        drive(self._do.promote_member(node_id))

    def remove_member(self, node_id: str) -> None:
        """Remove a node from the cluster.

        If a response is lost, the retry may report that the node is not a member.
        """
        drive(self._do.remove_member(node_id))

    def transfer_leadership(self, node_id: str = "") -> str:
        """Transfer leadership to the voter `node_id` (default: chosen by the leader).

        Returns the new leader's ID, or an empty string if it is not known yet. Without `node_id`, a
        retry after a lost response may transfer leadership a second time.
        """
        return drive(self._do.transfer_leadership(node_id))


class AsyncAdmin:
    """The asyncio version of `Admin`."""

    def __init__(self, core: Core) -> None:
        self._do = Operator(core, Awaiting())

    async def revoke_grant(self, ref: str, reason: str = "") -> None:
        """Revoke any grant in the client's namespace. The holder receives `reason`.

        `ref` is `GRANT-SESSION`, such as a handle's `ref`. Raises `InvalidArgumentError` for any
        other form, and `NotHolderError` if the session does not hold the grant (HF-5.3). The call
        succeeds if a retry finds that the grant has already ended.
        """
        await self._do.revoke_grant(ref, reason)

    async def revoke_session(self, session_id: int, reason: str = "") -> None:
        """End a session, including its grants and waits. The holder receives `reason`.

        The call succeeds if a retry finds that the session has already ended.
        """
        await self._do.revoke_session(session_id, reason)

    async def deadlocks(self, most: int = 100, *, stale: bool = False) -> list[Deadlock]:
        """Return up to `limit` resolved deadlocks, newest first. The server retains 1,000."""
        return await self._do.deadlocks(most, stale)

    async def status(self, endpoint: str = "") -> Status:
        """Return the cluster status reported by `endpoint` (default: any reachable node)."""
        return await self._do.status(endpoint)

    async def add_member(self, node_id: str, peer_address: str) -> None:
        """Add a running node as a learner. It becomes a voter when it has caught up."""
        await self._do.add_member(node_id, peer_address)

    async def promote_member(self, node_id: str) -> None:
        """Promote a learner to a voter."""
        await self._do.promote_member(node_id)

    async def remove_member(self, node_id: str) -> None:
        """Remove a node from the cluster.

        If a response is lost, the retry may report that the node is not a member.
        """
        await self._do.remove_member(node_id)

    async def transfer_leadership(self, node_id: str = "") -> str:
        """Transfer leadership to the voter `node_id` (default: chosen by the leader).

        Returns the new leader's ID, or an empty string if it is not known yet. Without `node_id`, a
        retry after a lost response may transfer leadership a second time.
        """
        return await self._do.transfer_leadership(node_id)
