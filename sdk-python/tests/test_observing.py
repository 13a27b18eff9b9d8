"""Watches, observers and operators when things go wrong."""

from __future__ import annotations

import asyncio
import threading
from typing import Any

import pytest

import holdfast
from conftest import eventually
from holdfast import AsyncClient, Client, _admin, _election
from holdfast._engine import Blocking, drive
from holdfast._errors import Reason, error
from holdfast._gen.holdfast.v1 import errors_pb
from holdfast._reads import End, Watcher
from nodes import Node, refused


def test_watch_is_cancelled_although_events_wait(url: str, name: str) -> None:
    with Client(url) as client:
        watcher, cancel = Watcher(client._core, name, ""), holdfast.Cancel()
        eventually(lambda: bool(watcher._queue))
        cancel.cancel()
        with pytest.raises(End):
            drive(watcher.next(Blocking(), cancel))
        watcher.close()


def test_observer_outlasts_an_outage(url: str, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    leader_of = _election.leader_of

    async def unanswered(*_: Any) -> None:
        monkeypatch.setattr(_election, "leader_of", leader_of)
        await asyncio.wait_for(asyncio.to_thread(election.campaign, "one"), 30)
        raise error(Reason.UNAVAILABLE, "no answer in time")

    async def first() -> holdfast.Leader:
        async with AsyncClient(url) as observing:
            seen = observing.election(name).observe()
            leader = await anext(seen)
            await seen.aclose()
            return leader

    monkeypatch.setattr(_election, "leader_of", unanswered)
    with Client(url) as client:
        election = client.election(name)
        assert asyncio.run(first()).value == "one"


def test_observer_does_not_look_for_earlier_leaders(
    url: str, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    leader_of, reads = _election.leader_of, []

    async def counted(*args: Any) -> holdfast.Leader | None:
        reads.append(await leader_of(*args))
        assert len(reads) == 1 or reads[-1] != reads[-2]
        return reads[-1]

    with Client(url) as client:
        election, cancel = client.election(name), holdfast.Cancel()
        observer = _election.Observer(client._core, name)
        eventually(lambda: bool(observer._watcher._queue))
        for value in ("one", "two", "three"):
            election.resign()
            election.campaign(value)
        monkeypatch.setattr(_election, "leader_of", counted)
        assert drive(observer.next(Blocking())).value == "three"
        threading.Timer(0.3, cancel.cancel).start()
        with pytest.raises(End):
            drive(observer.next(Blocking(), cancel))
        observer.close()


async def test_what_is_gone_after_a_lost_answer_was_revoked() -> None:
    node = Node()
    gone = refused(errors_pb.ErrorReason.NOT_HOLDER, code="failed_precondition")
    unknown = refused(errors_pb.ErrorReason.OUTCOME_UNKNOWN)
    node.answer = lambda body: (unknown if node.calls == 1 else gone)(body)
    async with AsyncClient(await node.begin()) as client:
        await client.admin.revoke_grant("7-1")
        with pytest.raises(holdfast.NotHolderError):
            await client.admin.revoke_grant("7-1")
    await node.end()


async def test_an_operators_call_has_a_longer_call_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_admin, "ADMIN_TIMEOUT", 0.001)
    node = Node()
    gone = refused(errors_pb.ErrorReason.NOT_HOLDER, code="failed_precondition")
    unknown = refused(errors_pb.ErrorReason.OUTCOME_UNKNOWN)
    node.answer = lambda body: (unknown if node.calls < 3 else gone)(body)
    async with AsyncClient(await node.begin(), call_timeout=20) as client:
        await client.admin.revoke_grant("7-1")
    assert node.calls == 3
    await node.end()
