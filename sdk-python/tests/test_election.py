"""Leader election."""

import asyncio
import threading
from typing import Any

import pytest

import holdfast
from conftest import connect, connect_async, eventually, fails_with, in_thread, waiters
from holdfast import Client
from holdfast._api import election as election_module
from holdfast._api.reads import EndOfStream
from holdfast._errors import Reason, error
from holdfast._gen.holdfast.v1.session_pb import EventsResponse
from holdfast._runtime.engine import BlockingWait, run_blocking
from holdfast._session.batch import Batcher
from holdfast._session.outcome import OutcomeHandler


def test_observer_survives_outage(url: str, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    leading_holder = election_module.leading_holder

    async def unavailable(*_: Any) -> None:
        monkeypatch.setattr(election_module, "leading_holder", leading_holder)
        await asyncio.wait_for(asyncio.to_thread(election.campaign, "one"), 30)
        raise error(Reason.UNAVAILABLE, "timed out waiting for a response")

    async def first() -> holdfast.Leader:
        async with connect_async(url) as observing:
            seen = observing.election(name).observe()
            leader = await anext(seen)
            await seen.aclose()
            return leader

    monkeypatch.setattr(election_module, "leading_holder", unavailable)
    with connect(url) as client:
        election = client.election(name)
        assert asyncio.run(first()).value == "one"
        election.resign()


def test_observer_skips_reads_for_earlier_leaders(
    url: str, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    leading_holder, reads = election_module.leading_holder, []

    async def counted(*args: Any) -> holdfast.HolderInfo | None:
        reads.append(await leading_holder(*args))
        assert len(reads) == 1 or reads[-1].grant.id != reads[-2].grant.id
        return reads[-1]

    with connect(url) as client:
        election, cancel = client.election(name), holdfast.Cancel()
        observer = election_module.Observer(client._core, name)
        eventually(lambda: bool(observer._watcher._queue))
        for value in ("one", "two", "three"):
            election.resign()
            election.campaign(value)
        monkeypatch.setattr(election_module, "leading_holder", counted)
        assert run_blocking(observer.next(BlockingWait())).value == "three"
        threading.Timer(0.1, cancel.cancel).start()
        with pytest.raises(EndOfStream):
            run_blocking(observer.next(BlockingWait(), cancel))
        observer.close()
        election.resign()


def test_resign_withdraws_a_pending_campaign(client: Client, other: Client, name: str) -> None:
    """HF-11.38."""
    election = client.election(name)
    with other.lock(name):
        waiting = in_thread(election.campaign)
        eventually(lambda: waiters(other, name) == 1)
        election.resign()
        assert waiters(other, name) == 0
    with fails_with(Reason.CANCELLED):
        waiting()
    assert election.leader() is None
    assert election.campaign("again").held


@pytest.mark.parametrize("stage", ["not started", "queued", "granted"])
async def test_resign_overtakes_a_campaign_task(url: str, other: Client, name: str, stage: str) -> None:
    """HF-11.38. The blocking calls keep the task from seeing its grant."""
    async with connect_async(url) as client:
        election, blocker = client.election(name), other.lock(name).acquire()
        campaign = asyncio.create_task(election.campaign("late", min_hold=3600))
        while stage != "not started" and not (await client.get_lock(name)).waiters:
            assert not campaign.done()
        if stage == "granted":
            blocker.release()
            eventually(lambda: other.election(name).leader())
        await election.resign()
        blocker.release()
        with fails_with(Reason.CANCELLED):
            await campaign
        assert other.lock(name).try_acquire() is not None


def test_resign_waits_for_the_release_of_a_grant_that_crosses_it(
    client: Client, other: Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """HF-11.38. The client learns of the grant from its cancellation, and the release is slow."""
    on_outcome, send = OutcomeHandler.on_outcome, Batcher.send

    def ignore_events(self, op, result):
        if not isinstance(result, EventsResponse):
            on_outcome(self, op, result)

    def send_late(self, op, direct=False):
        def late():
            with self._session.lock:
                send(self, op)

        threading.Timer(0.1, late).start()

    monkeypatch.setattr(OutcomeHandler, "on_outcome", ignore_events)
    election = client.election(name)
    with other.lock(name):
        waiting = in_thread(lambda: election.campaign("late", min_hold=3600))
        eventually(lambda: waiters(other, name) == 1)
    assert election.leader().value == "late"
    with monkeypatch.context() as slow:
        slow.setattr(Batcher, "send", send_late)
        election.resign()
    assert other.election(name).leader() is None
    with fails_with(Reason.CANCELLED):
        waiting()


def test_observer_reports_values_and_vacancies(client: Client, other: Client, name: str) -> None:
    """HF-11.46."""
    election, seen = client.election(name), other.election(name).observe()
    lead = election.campaign("one")
    assert next(seen) == holdfast.Leader("one", lead.token, lead.session_id)
    election.proclaim("two")
    assert next(seen) == holdfast.Leader("two", lead.token, lead.session_id)
    election.resign()
    vacancy = next(seen)
    assert (bool(vacancy), vacancy.vacant, vacancy.value, vacancy.token) == (False, True, "", 0)
    election.campaign("three")
    assert next(seen).value == "three"
    seen.close()


def test_nested_holder_is_no_new_leader(client: Client, other: Client, name: str) -> None:
    election, seen = client.election(name), other.election(name).observe()
    lead = election.campaign("one")
    assert next(seen).value == "one"
    nested = client.lock(name).acquire(parent=lead, metadata="nested")
    following = in_thread(lambda: next(seen))
    election.resign()
    threading.Timer(0.1, nested.release).start()
    assert following().vacant
    seen.close()


def test_proclaim_needs_a_term(client: Client, name: str) -> None:
    election = client.election(name)
    with fails_with(Reason.NOT_HOLDER):
        election.proclaim("early")
    lead = election.campaign("one")
    for value in (7, "x" * 5000):
        with fails_with(Reason.INVALID_ARGUMENT):
            election.proclaim(value)
    election.proclaim("")
    assert election.leader().value == ""
    client.admin.revoke_grant(lead.ref)
    assert lead.lost.wait(120)
    with fails_with(Reason.LOST):
        election.proclaim("late")
    election.resign()
    with fails_with(Reason.NOT_HOLDER):
        election.proclaim("late")


def test_proclaim_fails_if_the_server_ignores_it(
    client: Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    on_result = OutcomeHandler.on_result

    def from_older_server(self: OutcomeHandler, op: Any, result: Any) -> None:
        result.metadata_set = False
        on_result(self, op, result)

    election = client.election(name)
    election.campaign("one")
    with monkeypatch.context() as patch, fails_with(Reason.INTERNAL, "cannot change"):
        patch.setattr(OutcomeHandler, "on_result", from_older_server)
        election.proclaim("two")
