"""Working under another process's grant (HF-11.47), and lost parents (HF-11.48)."""

import asyncio
from typing import Any

import pytest

from conftest import TTL, connect_async, eventually, fails_with, in_child, in_thread, waiters
from holdfast import Client, LostError, LostReason, Reason
from holdfast._errors import error
from holdfast._session.borrowed import MAX_RENEW_INTERVAL
from holdfast.testing import Server
from simulation import Simulation


def test_grant_is_renewed_entered_and_kept(
    simulation: Simulation, server: Server, client: Client, other: Client, name: str
) -> None:
    detached = other.acquire_detached(name, ttl=TTL)
    with client.under(detached.ref) as grant:
        assert (grant.token, grant.claims, grant.ref) == (detached.token, detached.claims, detached.ref)
        deadline = grant._state.hold.session.expires_ms
        with client.rlock(name, wait=0) as inner:
            assert inner.token == grant.token
            inner.renew()
        in_thread(lambda: client.lock(name).acquire(parent=grant, wait=0).release())()
        with fails_with(Reason.SELF_DEADLOCK):
            client.lock(name).acquire(wait=120)
        server.advance(1)
        simulation.advance(MAX_RENEW_INTERVAL)
        eventually(lambda: grant._state.hold.session.expires_ms > deadline)
    assert (grant.released, bool(grant.lost)) == (True, False)
    client.close(release=True)
    assert other.release_detached(detached.ref) == 0


def test_reference_may_be_a_line_of_output(client: Client, other: Client, name: str) -> None:
    detached = other.acquire_detached(name, ttl=TTL)
    with client.under(f" {detached.ref}\r\n") as grant:
        assert grant.token == detached.token
    assert other.release_detached(f"{detached.ref}\n") == 0


def test_loss_says_that_the_grant_was_released(client: Client, other: Client, name: str) -> None:
    ref = other.acquire_detached(name, ttl=TTL).ref
    with pytest.raises(LostError, match="released"), client.under(ref):
        other.release_detached(ref)


def test_ended_grant_fails_at_either_end(client: Client, other: Client, name: str) -> None:
    ref = other.acquire_detached(name, ttl=TTL).ref
    with pytest.raises(LostError) as raised, client.under(ref):
        other.admin.revoke_grant(ref)
    assert raised.value.lost_reason is LostReason.REVOKED
    with pytest.raises(LostError, match=ref), client.under(ref):
        pytest.fail("the block ran")
    with fails_with(Reason.INVALID_ARGUMENT):
        client.under("12")


def test_server_reports_the_lost_parent(client: Client, other: Client, name: str) -> None:
    ref = other.acquire_detached(name, ttl=TTL).ref
    with pytest.raises(LostError), client.under(ref) as grant, other.lock(name + "-b"):
        waiting = in_thread(lambda: client.lock(name + "-b").acquire(parent=grant))
        eventually(lambda: waiters(other, name + "-b") == 1)
        other.release_detached(ref)
        with pytest.raises(LostError):
            waiting()
        assert grant.lost
    ref = other.acquire_detached(name, ttl=TTL).ref
    with pytest.raises(LostError), client.under(ref):
        other.release_detached(ref)
        with client.rlock(name):
            pytest.fail("the lock was acquired afresh")


def test_deadline_loses_the_grant_and_its_heirs(
    simulation: Simulation, client: Client, other: Client, name: str
) -> None:
    async def unreachable() -> Any:
        raise error(Reason.UNAVAILABLE, "no route")

    with other.lock(name, lease=120) as source:
        with pytest.raises(LostError), client.under(source.ref) as grant:
            heir = client.rlock(name).acquire()
            grant._state.hold.session._renew = unreachable
            simulation.advance(120)
            assert heir.lost
            assert grant.lost_reason is LostReason.EXPIRED
        source.release()


@pytest.mark.realtime
@pytest.mark.filterwarnings("ignore:.*multi-threaded.*:DeprecationWarning")
def test_fork_and_close_lose_the_grant(client: Client, other: Client, name: str) -> None:
    ref = other.acquire_detached(name, ttl=TTL).ref
    with pytest.raises(LostError, match="closed"), client.under(ref) as grant:
        assert "was lost: forked" in in_child(grant.check)
        client.close(release=True)
    assert other.release_detached(ref) == 0


async def test_loss_cancels_the_task(simulation: Simulation, url: str, other: Client, name: str) -> None:
    ref = other.acquire_detached(name, ttl=TTL).ref
    async with connect_async(url) as client:
        async with client.under(ref), client.rlock(name, wait=0):
            pass
        with pytest.raises(LostError):
            async with client.under(ref, cancel_on_loss=True):
                other.release_detached(ref)
                simulation.advance(MAX_RENEW_INTERVAL)
                await asyncio.Event().wait()
                pytest.fail("the task was not cancelled")


def test_lost_local_parent_fails_the_acquire(client: Client, other: Client, name: str) -> None:
    parent = client.lock(name).acquire()
    child = client.lock(name + "-child").acquire(parent=parent)
    with other.lock(name + "-b"):
        waiting = in_thread(lambda: client.lock(name + "-b").acquire(parent=parent))
        eventually(lambda: waiters(other, name + "-b") == 1)
        other.admin.revoke_grant(parent.ref)
        with pytest.raises(LostError):
            waiting()
        eventually(lambda: waiters(other, name + "-b") == 0)
    for options in ({"parent": parent}, {"owner": child.owner}):
        with pytest.raises(LostError):
            client.lock(name).acquire(**options)
    with client.lock(name) as released:
        pass
    client.lock(name).acquire(parent=released).release()
