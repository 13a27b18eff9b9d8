"""Grants that outlive their client."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Callable

import pytest

import holdfast
from holdfast import AsyncClient, Client
from holdfast._gen.holdfast.v1 import errors_pb, lock_pb, types_pb
from nodes import Answer, Node, drop, proto, refused

CLUSTER = types_pb.ClusterRef(cluster_id="c", epoch=1)


def test_it_outlives_its_client(url: str, name: str) -> None:
    with Client(url) as c:
        d = c.acquire_detached(name, ttl=60.0, wait=5, metadata="m")
        assert d.session_id > 0
        assert d.claims == (holdfast.Claim(name),)
        assert 30 < d.expires_in <= 60
    with Client(url) as c:
        (holder,) = c.get_lock(name).holders
        assert (holder.grant.token, holder.session_id) == (d.token, d.session_id)
        assert holder.metadata == "m"
        assert c.lock(name).try_acquire() is None
        assert c.renew_detached(d.ref).token == d.token
        assert c.release_detached(d.ref) == 0
        assert c.get_lock(name).holders == ()
        with pytest.raises(holdfast.SessionExpiredError):
            c.release_detached(d.ref)


def test_wrong_reference_does_not_reach_a_grant(url: str, name: str) -> None:
    """HF-5.3."""
    with Client(url, namespace="team-a") as a, Client(url, namespace="team-b") as b:
        theirs, mine = a.acquire_detached(f"{name}/1"), a.acquire_detached(f"{name}/2")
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
                    call(ref)  # type: ignore[arg-type]
                assert raised.value.reason == holdfast.Reason(reason)
        with pytest.raises(holdfast.NotHolderError):
            b.admin.revoke_grant(theirs.ref)
        with pytest.raises(holdfast.InvalidArgumentError):
            a.admin.revoke_grant(str(theirs.id))
        with pytest.raises(holdfast.NotHolderError):
            a.admin.revoke_grant(f"{theirs.id}-{mine.session_id}")
        with pytest.raises(holdfast.SessionNotFoundError):
            b.admin.revoke_session(theirs.session_id)
        a.admin.revoke_grant(theirs.ref)
        assert a.release_detached(mine.ref) == 0


async def test_asyncio(url: str, name: str) -> None:
    async with AsyncClient(url) as c:
        d = await c.acquire_detached(c.lock(name).shared())
        assert d.claims == (holdfast.Claim(name, holdfast.Mode.SHARED),)
        assert (await c.renew_detached(d.ref)).id == d.id
        assert await c.release_detached(d.ref) == 0


def test_nonce_makes_a_retry_the_same_request(url: str, name: str) -> None:
    with Client(url) as c:
        d = c.acquire_detached(name, nonce=f"n/{name}")
        assert c.acquire_detached(name, nonce=f"n/{name}") == d
        c.release_detached(d.ref)
        with pytest.raises(holdfast.NotHolderError, match="granted to this nonce before") as gone:
            c.acquire_detached(name, nonce=f"n/{name}")
        assert gone.value.ended == "RELEASED"


def test_it_waits_and_gives_up(url: str, name: str) -> None:
    with Client(url) as c, c.lock(name).hold() as h:
        with pytest.raises(holdfast.HeldError) as held:
            c.acquire_detached(name, wait=0)
        assert held.value.blockers[0].session_id == h.session_id
        with pytest.raises(holdfast.WaitLimitError):
            c.acquire_detached(name, wait=0.1)
        cancel = holdfast.Cancel()
        cancel.cancel()
        with pytest.raises(holdfast.WaitCancelledError):
            c.acquire_detached(name, cancel=cancel)


@pytest.fixture
async def node() -> AsyncIterator[tuple[Node, str]]:
    made = Node()
    yield made, await made.begin()
    await made.end()


def one_after_the_other(*answers: Answer) -> Answer:
    left = list(answers)

    async def answer(body: bytes) -> tuple[int, str, bytes]:
        return await left.pop(0)(body)

    return answer


def noted(asked: list[lock_pb.AcquireRequest], then: Answer) -> Answer:
    async def answer(body: bytes) -> tuple[int, str, bytes]:
        asked.append(lock_pb.AcquireRequest.from_binary(body))
        return await then(body)

    return answer


def outcome(kind: types_pb.Outcome) -> Answer:
    grant = types_pb.Grant(id=5, token=5, depth=1)
    return proto(lock_pb.AcquireResponse(outcome=kind, grant=grant, session_id=9, cluster=CLUSTER))


async def test_wait_outlives_its_connection(node: tuple[Node, str]) -> None:
    """HF-4.12: the server cancels the wait when its connection breaks."""
    asked: list[lock_pb.AcquireRequest] = []
    steps = [drop, outcome(types_pb.Outcome.CANCELLED), outcome(types_pb.Outcome.GRANTED)]
    node[0].answer = one_after_the_other(*(noted(asked, step) for step in steps))
    async with AsyncClient(node[1]) as c:
        started = time.monotonic()
        d = await c.acquire_detached("a", wait=60)
        assert (d.id, d.session_id) == (5, 9)
    first, retry, anew = asked
    assert first.nonce
    assert retry.nonce == first.nonce
    assert anew.nonce not in ("", first.nonce)
    assert anew.wait is not None
    left = anew.wait.seconds + anew.wait.nanos / 1e9
    assert 60 - (time.monotonic() - started) <= left < 60


async def test_nonce_of_the_caller_is_one_request(node: tuple[Node, str]) -> None:
    node[0].answer = outcome(types_pb.Outcome.CANCELLED)
    async with AsyncClient(node[1]) as c:
        with pytest.raises(holdfast.WaitCancelledError):
            await c.acquire_detached("a", nonce="n-1")
    assert node[0].calls == 1


async def test_release_counts_once(node: tuple[Node, str]) -> None:
    """HF-7.1: NOT_HOLDER means success after a lost response, but not on a first attempt."""
    asked: list[bytes] = []

    def keep(then: Answer) -> Callable[[bytes], object]:
        async def answer(body: bytes) -> tuple[int, str, bytes]:
            asked.append(body)
            return await then(body)

        return answer

    gone = refused(errors_pb.ErrorReason.NOT_HOLDER, code="failed_precondition")
    node[0].answer = one_after_the_other(keep(drop), keep(gone), keep(gone))  # type: ignore[arg-type]
    async with AsyncClient(node[1]) as c:
        assert await c.release_detached("5-9") == 0
        assert asked[0] == asked[1]
        with pytest.raises(holdfast.NotHolderError):
            await c.release_detached("5-9")
