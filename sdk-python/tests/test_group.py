"""Partition groups (HF-11.42 to HF-11.44)."""

import asyncio
import threading
import time
from collections.abc import Callable
from typing import Any

import pytest

from conftest import connect_async, eventually, fails_with, in_thread, run_python
from holdfast import AsyncHandle, Cancel, Client, Handle, Reason
from holdfast._api import group_member

pytestmark = pytest.mark.realtime


@pytest.fixture(autouse=True)
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(group_member, "QUIET_PERIOD", 0.05)
    monkeypatch.setattr(group_member, "POLL_INTERVAL", 0.05)


class Consumer:
    """A member on its own thread. All consumers of a test share `owners`, to check exclusion."""

    def __init__(self, client: Client, name: str, partitions: int, owners: dict[int, Any]) -> None:
        self.handles: dict[int, Handle] = {}
        self.starts, self.overlaps = [], []
        self._owners, self._cancel = owners, Cancel()
        group = client.group(name, partitions, member="me")
        self.result = in_thread(lambda: group.run(self._consume, cancel=self._cancel))

    def _consume(self, partition: int, handle: Handle, stop: Cancel) -> None:
        if self._owners.setdefault(partition, handle) is not handle:
            self.overlaps.append(partition)
        self.starts.append(partition)
        self.handles[partition] = handle
        stop.wait()
        time.sleep(0.05)
        del self.handles[partition], self._owners[partition]

    def leave(self) -> None:
        self._cancel.cancel()
        assert (self.result(), self.handles, self.overlaps) == (None, {}, [])


def owning(*consumers: Consumer) -> list[int]:
    return [len(consumer.handles) for consumer in consumers]


def test_joins_and_departures(client: Client, other: Client, name: str) -> None:
    owners: dict[int, Any] = {}
    first = Consumer(client, name, 7, owners)
    eventually(lambda: owning(first) == [7])
    assert client.get_lock(f"{name}/parts/6").holders[0].metadata == "me"
    second = Consumer(other, name, 7, owners)
    eventually(lambda: owning(first, second) == [4, 3])
    assert len(first.starts) == 7
    with fails_with(Reason.PERMITS_MISMATCH):
        other.group(name, 8).run(print)
    first.leave()
    eventually(lambda: owning(second) == [7])
    assert len(second.starts) == 7
    second.leave()
    assert not client.get_lock(name).holders


@pytest.mark.parametrize("action", ["revoke_grant", "request_release"])
@pytest.mark.parametrize("lock", ["parts/0", "members"])
def test_member_recovers(client: Client, name: str, action: str, lock: str) -> None:
    consumer = Consumer(client, name, 2, {})
    eventually(lambda: owning(consumer) == [2])
    (holder,) = client.get_lock(f"{name}/{lock}").holders
    getattr(client.admin, action)(f"{holder.grant.id}-{holder.session_id}")
    starts = 4 if lock == "members" else 3
    eventually(lambda: (len(consumer.starts), owning(consumer)) == (starts, [2]))
    consumer.leave()


def test_frozen_partition_is_taken_after_the_thaw(client: Client, name: str) -> None:
    client.admin.freeze(f"{name}/parts/1", "maintenance")
    consumer = Consumer(client, name, 2, {})
    eventually(lambda: consumer.starts == [0])
    client.admin.thaw(f"{name}/parts/1")
    eventually(lambda: consumer.starts == [0, 1])
    consumer.leave()


@pytest.mark.parametrize("reason", [Reason.COMPACTED, Reason.UNAVAILABLE])
def test_failed_watch_and_reads_are_repeated(
    client: Client, name: str, monkeypatch: pytest.MonkeyPatch, reason: Reason
) -> None:
    def fail_once(target: Any, attribute: str, failure: Reason) -> None:
        original = getattr(target, attribute)

        def fail(*_: Any, **__: Any) -> None:
            monkeypatch.setattr(target, attribute, original)
            raise group_member.HoldfastError("injected", failure)

        monkeypatch.setattr(target, attribute, fail)

    fail_once(group_member.Watcher, "poll", reason)
    fail_once(group_member, "get_lock", Reason.UNAVAILABLE)
    fail_once(group_member, "acquire", Reason.QUOTA_EXCEEDED)
    consumer = Consumer(client, name, 2, {})
    eventually(lambda: owning(consumer) == [2])
    consumer.leave()


@pytest.mark.parametrize(
    ("fail", "expected"), [(lambda: 1 / 0, ZeroDivisionError), (lambda: map(str, []), TypeError)]
)
def test_failure_ends_the_member(
    client: Client, name: str, fail: Callable[[], object], expected: type[Exception]
) -> None:
    def consume(partition: int, handle: Handle, stop: Cancel) -> object:
        return fail() if partition == 1 else stop.wait()

    with pytest.raises(expected):
        client.group(name, 3).run(consume)
    assert not client.get_lock(name).holders


def test_bad_arguments(client: Client) -> None:
    for partitions in (0, 4097, 2.0, "2"):
        with fails_with(Reason.INVALID_ARGUMENT, "partitions"):
            client.group("a", partitions)
    with fails_with(Reason.INVALID_NAME):
        client.group("", 1).run(print)


@pytest.mark.parametrize("signal", ["SIGINT", "SIGTERM"])
def test_signal_stops_the_functions_and_leaves(url: str, other: Client, name: str, signal: str) -> None:
    program = """
import signal, sys, threading, time, holdfast
holdfast._api.group_member.QUIET_PERIOD = 0.05
client, held = holdfast.Client(sys.argv[1]), []
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGTERM, lambda *_: client.close(60))
def consume(partition, handle, stop):
    time.sleep(0.1)
    signal.pthread_kill(threading.main_thread().ident, getattr(signal, sys.argv[3]))
    stop.wait()
    time.sleep(0.1)
    held.append(handle.held)
try:
    client.group(sys.argv[2], 1).run(consume)
except (KeyboardInterrupt, holdfast.HoldfastError) as e:
    assert held == [True] and getattr(e, "reason", "CLOSED") == "CLOSED", (held, e)
else:
    sys.exit("it returned")
"""
    run_python(program, url, name, signal)
    assert not other.get_lock(name).holders


async def test_async_member_shares_with_a_blocking_one(url: str, other: Client, name: str) -> None:
    started: asyncio.Queue[AsyncHandle] = asyncio.Queue()
    held_at_end = []

    async def consume(partition: int, handle: AsyncHandle) -> None:
        async with client.rlock(handle.name):
            started.put_nowait(handle)
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0.05)
            held_at_end.append(handle.held)

    async with connect_async(url) as client:
        member = asyncio.create_task(client.group(name, 2).run(consume))
        handles = [await started.get(), await started.get()]
        blocking = Consumer(other, name, 2, {})
        await asyncio.to_thread(eventually, lambda: owning(blocking) == [1])
        member.cancel()
        with pytest.raises(asyncio.CancelledError):
            await member
        assert (held_at_end, [h.released for h in handles]) == ([True, True], [True, True])
    blocking.leave()


def test_close_in_a_function_waits_only_for_the_other_partitions(
    client: Client, other: Client, name: str
) -> None:
    both = threading.Barrier(2)

    def consume(partition: int, handle: Handle, stop: Cancel) -> None:
        both.wait()
        if partition == 0:
            client.close(600)
        stop.wait()

    with fails_with(Reason.CLOSED):
        in_thread(lambda: client.group(name, 2).run(consume))()
    locks = ("members", "parts/0", "parts/1")
    assert [other.get_lock(f"{name}/{lock}").holders_total for lock in locks] == [1, 1, 0]


async def test_close_that_cancels_its_own_function_leaves(url: str, other: Client, name: str) -> None:
    held_at_end = []

    async def consume(partition: int, handle: AsyncHandle) -> None:
        try:
            await client.close(600)
        finally:
            await asyncio.sleep(0.05)
            held_at_end.append(handle.held)

    async with connect_async(url) as client:
        with fails_with(Reason.CLOSED):
            await client.group(name, 1).run(consume)
    assert (held_at_end, other.get_lock(name).holders_total) == ([True], 0)


async def test_close_in_a_cancelled_function_does_not_wait_for_the_permit(url: str, name: str) -> None:
    leave = Cancel()

    async def consume(partition: int, handle: AsyncHandle) -> None:
        try:
            leave.cancel()
            await asyncio.Event().wait()
        finally:
            await client.close(600)

    client = connect_async(url)
    member = asyncio.create_task(client.group(name, 1).run(consume, cancel=leave))
    done, _ = await asyncio.wait([member], timeout=120)
    await client.close(release=True)
    assert [task.result() for task in done] == [None]
