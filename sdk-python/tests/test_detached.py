"""Grants that outlive their client."""

import time
from collections.abc import Callable

import pytest

import holdfast
from conftest import TTL, connect, connect_async, fails_with
from holdfast import AsyncClient, Reason
from holdfast._gen.holdfast.v1 import errors_pb, lock_pb, types_pb
from nodes import FakeNode, Handler, drop, proto, reject_with

CLUSTER = types_pb.ClusterRef(cluster_id="c", epoch=1)


def test_grant_outlives_client(url: str, name: str) -> None:
    with connect(url) as client:
        grant = client.acquire_detached(name, ttl=TTL, wait=120, metadata="m")
        assert grant.session_id > 0
        assert grant.claims == (holdfast.Claim(name),)
        assert TTL / 2 < grant.expires_in <= TTL
    with connect(url) as client:
        (holder,) = client.get_lock(name).holders
        assert (holder.grant.token, holder.session_id) == (grant.token, grant.session_id)
        assert holder.metadata == "m"
        assert client.lock(name).try_acquire() is None
        assert client.renew_detached(grant.ref).token == grant.token
        assert client.release_detached(grant.ref) == 0
        assert client.get_lock(name).holders == ()
        with fails_with(Reason.SESSION_EXPIRED):
            client.release_detached(grant.ref)


def test_wrong_reference_does_not_reach_a_grant(url: str, name: str) -> None:
    """HF-5.3."""
    with connect(url, namespace="team-a") as a, connect(url, namespace="team-b") as b:
        theirs, mine = a.acquire_detached(f"{name}/1", ttl=TTL), a.acquire_detached(f"{name}/2", ttl=TTL)
        assert a.renew_detached(mine.ref).ref == f"{mine.id}-{mine.session_id}"
        for client, ref, reason in [
            (a, theirs.id, "INVALID_ARGUMENT"),
            (a, f"1-{2**63}", "INVALID_ARGUMENT"),
            (a, f"{theirs.id}-{mine.session_id}", "NOT_HOLDER"),
            (a, f"{theirs.id}-{mine.session_id - 1}", "SESSION_NOT_FOUND"),
            (b, theirs.ref, "SESSION_NOT_FOUND"),
        ]:
            for call in (client.renew_detached, client.release_detached):
                with pytest.raises(holdfast.HoldfastError) as raised:
                    call(ref)
                assert raised.value.reason == holdfast.Reason(reason)
        with fails_with(Reason.NOT_HOLDER):
            b.admin.revoke_grant(theirs.ref)
        with pytest.raises(holdfast.InvalidArgumentError):
            a.admin.revoke_grant(str(theirs.id))
        with fails_with(Reason.NOT_HOLDER):
            a.admin.revoke_grant(f"{theirs.id}-{mine.session_id}")
        with fails_with(Reason.SESSION_NOT_FOUND):
            b.admin.revoke_session(theirs.session_id)
        a.admin.revoke_grant(theirs.ref)
        assert a.release_detached(mine.ref) == 0


async def test_async_acquire_renew_and_release(url: str, name: str) -> None:
    async with connect_async(url) as client:
        grant = await client.acquire_detached(client.lock(name).shared(), ttl=TTL)
        assert grant.claims == (holdfast.Claim(name, holdfast.Mode.SHARED),)
        assert (await client.renew_detached(grant.ref)).id == grant.id
        assert await client.release_detached(grant.ref) == 0


def test_nonce_deduplicates_acquires(url: str, name: str) -> None:
    with connect(url) as client:
        grant = client.acquire_detached(name, nonce=f"n/{name}", ttl=TTL)
        assert client.acquire_detached(name, nonce=f"n/{name}", ttl=TTL) == grant
        client.release_detached(grant.ref)
        with fails_with(
            Reason.NOT_HOLDER, match="this nonce has already ended"
        ) as not_holder:
            client.acquire_detached(name, nonce=f"n/{name}", ttl=TTL)
        assert not_holder.value.ended == "RELEASED"


def test_busy_lock_timeout_and_cancellation(url: str, name: str) -> None:
    with connect(url) as client, client.lock(name) as handle:
        with fails_with(Reason.HELD) as held:
            client.acquire_detached(name, wait=0)
        assert held.value.blockers[0].session_id == handle.session_id
        with fails_with(Reason.WAIT_LIMIT_REACHED):
            client.acquire_detached(name, wait=0.01)
        cancel = holdfast.Cancel()
        cancel.cancel()
        with fails_with(Reason.CANCELLED):
            client.acquire_detached(name, cancel=cancel)


def in_sequence(*handlers: Handler) -> Handler:
    remaining = list(handlers)

    async def handler(body: bytes) -> tuple[int, str, bytes]:
        return await remaining.pop(0)(body)

    return handler


def recording(requests: list[lock_pb.AcquireRequest], then: Handler) -> Handler:
    async def handler(body: bytes) -> tuple[int, str, bytes]:
        requests.append(lock_pb.AcquireRequest.from_binary(body))
        return await then(body)

    return handler


def outcome(kind: types_pb.Outcome) -> Handler:
    grant = types_pb.Grant(id=5, token=5, depth=1)
    return proto(lock_pb.AcquireResponse(outcome=kind, grant=grant, session_id=9, cluster=CLUSTER))


async def test_wait_is_requeued_after_connection_loss(node: FakeNode) -> None:
    """HF-4.12: the server cancels the wait when its connection breaks."""
    requests: list[lock_pb.AcquireRequest] = []
    steps = [drop, outcome(types_pb.Outcome.CANCELLED), outcome(types_pb.Outcome.GRANTED)]
    node.handler = in_sequence(*(recording(requests, step) for step in steps))
    async with AsyncClient(node.url) as client:
        started = time.monotonic()
        grant = await client.acquire_detached("a", wait=60)
        assert (grant.id, grant.session_id) == (5, 9)
    first, retry, requeued = requests
    assert first.nonce
    assert retry.nonce == first.nonce
    assert requeued.nonce not in ("", first.nonce)
    assert requeued.wait is not None
    remaining = requeued.wait.seconds + requeued.wait.nanos / 1e9
    assert remaining == pytest.approx(60 - (time.monotonic() - started), abs=0.001)
    assert remaining < 60


@pytest.mark.parametrize(
    ("reason", "nonce", "shortened"),
    [("RATE_LIMITED", "", True), ("RATE_LIMITED", "n-1", False), ("OUTCOME_UNKNOWN", "", False)],
)
async def test_backoff_counts_against_wait_limit(
    node: FakeNode, reason: str, nonce: str, shortened: bool
) -> None:
    """HF-11.18. A request that may have been applied must not change (HF-7.1)."""
    requests: list[lock_pb.AcquireRequest] = []
    steps = reject_with(errors_pb.ErrorReason[reason]), outcome(types_pb.Outcome.GRANTED)
    node.handler = in_sequence(*(recording(requests, step) for step in steps))
    async with AsyncClient(node.url) as client:
        await client.acquire_detached("a", wait=60, nonce=nonce)
    assert [r.wait.seconds for r in requests] == [60, 59 if shortened else 60]


async def test_interrupted_wait_is_not_contention(node: FakeNode) -> None:
    """HF-11.29."""
    node.handler = outcome(types_pb.Outcome.CANCELLED)
    async with AsyncClient(node.url) as client:
        with fails_with(Reason.UNAVAILABLE):
            await client.acquire_detached("a", wait=0.001)


async def test_unlimited_wait_outlasts_suspension(node: FakeNode) -> None:
    """HF-11.29."""
    steps = outcome(types_pb.Outcome.SUSPENDED), outcome(types_pb.Outcome.GRANTED)
    node.handler = in_sequence(*steps)
    async with AsyncClient(node.url) as client:
        assert (await client.acquire_detached("a")).id == 5


async def test_wait_with_caller_nonce_is_not_requeued(node: FakeNode) -> None:
    node.handler = outcome(types_pb.Outcome.CANCELLED)
    async with AsyncClient(node.url) as client:
        with fails_with(Reason.CANCELLED):
            await client.acquire_detached("a", nonce="n-1")
    assert node.calls == 1


async def test_release_retry_is_idempotent(node: FakeNode) -> None:
    """HF-7.1: NOT_HOLDER means success after a lost response, but not on a first attempt."""
    requests: list[bytes] = []

    def record(then: Handler) -> Callable[[bytes], object]:
        async def handler(body: bytes) -> tuple[int, str, bytes]:
            requests.append(body)
            return await then(body)

        return handler

    not_holder = reject_with(errors_pb.ErrorReason.NOT_HOLDER, code="failed_precondition")
    node.handler = in_sequence(record(drop), record(not_holder), record(not_holder))
    async with AsyncClient(node.url) as client:
        assert await client.release_detached("5-9") == 0
        assert requests[0] == requests[1]
        with fails_with(Reason.NOT_HOLDER):
            await client.release_detached("5-9")
