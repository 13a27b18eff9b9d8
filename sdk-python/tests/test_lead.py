"""`Election.lead` (HF-11.45)."""

import asyncio
import os
from typing import Any

import pytest

from conftest import connect_async, eventually, fails_with, in_thread, run_python, waiters
from holdfast import AsyncHandle, Cancel, Client, Handle, Reason
from holdfast._api import terms
from holdfast._errors import error


def test_campaigns_again_after_a_loss(client: Client, name: str) -> None:
    election, tokens = client.election(name), []

    def serve(handle: Handle, stop: Cancel) -> str:
        tokens.append(handle.token)
        with client.rlock(name) as inner:
            assert inner.token == handle.token
        if len(tokens) < 3:
            client.admin.revoke_grant(handle.ref)
            assert stop.wait(120)
        if len(tokens) == 2:
            raise ValueError("only logged")
        return election.leader().value

    assert election.lead("me", serve) == "me"
    assert len(tokens) == 3
    assert tokens == sorted(set(tokens))
    assert election.leader() is None


def test_proclaim_during_a_term(client: Client, name: str) -> None:
    election = client.election(name)
    assert election.lead("a", lambda *_: election.proclaim("b") or election.leader().value) == "b"


@pytest.mark.parametrize("failure", [ValueError, KeyboardInterrupt])
def test_failure_resigns(client: Client, name: str, failure: type[BaseException]) -> None:
    def serve(*_: object) -> None:
        raise failure

    with pytest.raises(failure):
        client.election(name).lead("me", serve)
    assert client.election(name).leader() is None


def test_only_transient_failures_are_retried(
    client: Client, other: Client, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    acquire, reasons = terms.acquire, [Reason.UNAVAILABLE, Reason.QUOTA_EXCEEDED]

    async def failing(*args: Any) -> Any:
        if reasons:
            raise error(reasons.pop())
        return await acquire(*args)

    monkeypatch.setattr(terms, "acquire", failing)
    assert client.election(name).lead("me", lambda *_: reasons) == []
    with fails_with(Reason.INVALID_NAME):
        client.election("a//b").lead("me", print)
    with other.lock(name), fails_with(Reason.HELD):
        client.election(name).lead("me", print, wait=0)


def test_cancel_and_close(client: Client, other: Client, name: str) -> None:
    cancel = Cancel()
    leading = in_thread(lambda: other.election(name).lead("a", lambda h, stop: stop.wait() and h.held))
    eventually(client.election(name).leader)
    waiting = in_thread(lambda: client.election(name).lead("b", print, cancel=cancel))
    eventually(lambda: waiters(client, name) == 1)
    cancel.cancel()
    with fails_with(Reason.CANCELLED):
        waiting()
    other.close()
    assert leading() is True


def test_lazy_work_is_refused(client: Client, name: str) -> None:
    def generator(*_: object) -> Any:
        yield

    async def coroutine(*_: object) -> None:
        pass

    for fn in (generator, coroutine, lambda *_: generator(), None):
        with pytest.raises(TypeError):
            client.election(name).lead("me", fn)
    assert client.election(name).leader() is None


@pytest.mark.realtime
@pytest.mark.filterwarnings("ignore:.*multi-threaded.*:DeprecationWarning")
def test_forked_child_does_not_campaign(client: Client, name: str) -> None:
    parent, status = os.getpid(), 1

    def serve(*_: object) -> int:
        child = os.fork()
        return child and os.waitpid(child, 0)[1]

    try:
        assert client.election(name).lead("me", serve, wait=120) == 0
    except Exception as e:
        if os.getpid() == parent:
            raise
        status = int(getattr(e, "reason", None) is not Reason.CLOSED)
    finally:
        if os.getpid() != parent:
            os._exit(status)


@pytest.mark.parametrize("end", ["cancel", "close"])
async def test_task_finishes_before_the_release(url: str, name: str, end: str) -> None:
    started: asyncio.Queue[AsyncHandle] = asyncio.Queue()
    held_at_end = []

    async def serve(handle: AsyncHandle) -> None:
        started.put_nowait(handle)
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0.05)
            held_at_end.append(handle.held)

    async with connect_async(url) as client:
        lead = asyncio.create_task(client.election(name).lead("me", serve))
        await client.admin.revoke_grant((await started.get()).ref)
        second = await started.get()
        if end == "cancel":
            lead.cancel()
            with pytest.raises(asyncio.CancelledError):
                await lead
        else:
            await client.close()
            with fails_with(Reason.CLOSED):
                await lead
        assert (held_at_end, second.released) == ([False, True], True)


@pytest.mark.realtime
def test_end_of_asyncio_run_lets_the_cleanup_finish(url: str, other: Client, name: str) -> None:
    program = """
import asyncio, sys, holdfast
client, started, held = holdfast.AsyncClient(sys.argv[1]), asyncio.Queue(), []
async def serve(*args):
    started.put_nowait(None)
    try:
        await asyncio.Event().wait()
    finally:
        for _ in range(20):  # A second cancellation would arrive within a few iterations.
            await asyncio.sleep(0)
        held.append(args[-1].held)
async def main():
    calls = client.election(sys.argv[2] + "/e").lead("me", serve), client.group(sys.argv[2], 1).run(serve)
    for task in [asyncio.create_task(call) for call in calls]:
        await started.get()
asyncio.run(main())
assert held == [True, True], held
"""
    run_python(program, url, name)
    assert not other.get_lock(name).holders


async def test_stop_is_not_lost_in_a_timeout_of_the_function(url: str, name: str) -> None:
    timed_out = asyncio.Event()

    async def serve(_: AsyncHandle) -> None:
        async with asyncio.timeout(0):
            try:
                await asyncio.Event().wait()
            finally:
                timed_out.set()
                await asyncio.Event().wait()

    async with connect_async(url) as client:
        lead = asyncio.create_task(client.election(name).lead("me", serve))
        await timed_out.wait()
        lead.cancel()
        await asyncio.wait([lead], timeout=20)
        assert lead.cancelled()


@pytest.mark.parametrize("fails", [False, True])
def test_close_in_the_function_announces_no_campaign(
    client: Client, name: str, fails: bool, caplog: pytest.LogCaptureFixture
) -> None:
    def serve(*_: object) -> None:
        client.close()
        if fails:
            raise ValueError("only logged")

    with fails_with(Reason.CLOSED):
        client.election(name).lead("me", serve)
    assert "acquired again" not in caplog.text
    assert ("only logged" in caplog.text) == fails


@pytest.mark.realtime
def test_signal_handler_resigns_with_cancel(url: str, other: Client, name: str) -> None:
    program = """
import signal, sys, holdfast
leave = holdfast.Cancel()
signal.signal(signal.SIGTERM, lambda *_: leave.cancel())
def serve(handle, stop):
    signal.raise_signal(signal.SIGTERM)
    return stop.wait() and handle.held
with holdfast.Client(sys.argv[1]) as client:
    assert client.election(sys.argv[2]).lead("me", serve, cancel=leave)
"""
    run_python(program, url, name)
    assert other.election(name).leader() is None
