"""Conversions, loss and callbacks of handles, against a real server."""

import asyncio
import sys
from collections.abc import Iterator

import pytest

import holdfast
from conftest import connect, connect_async, eventually, fails_with
from holdfast import Client, Mode, Reason
from simulation import Simulation


def revoked(client: Client, handle: holdfast.Handle) -> holdfast.Handle:
    client.admin.revoke_grant(handle.ref)
    assert handle.lost.wait(120)
    return handle


def test_entering_lost_or_released_handle_raises(client: Client, name: str) -> None:
    """HF-11.3"""
    handle = revoked(client, client.lock(name).acquire())
    with pytest.raises(holdfast.LostError), handle:
        pytest.fail("the block must not be entered")
    with fails_with(Reason.RELEASED), handle:
        pytest.fail("the block must not be entered")


async def test_locked_function_does_not_start_after_loss(
    simulation: Simulation, url: str, client: Client, name: str
) -> None:
    """HF-11.3: the event loop is blocked until the lease has expired."""
    began = []
    async with connect_async(url) as c:

        @c.locked(name, lease=120)
        async def work() -> None:
            began.append(True)

        first = client.lock(name).acquire()
        task = asyncio.ensure_future(work())
        await asyncio.to_thread(eventually, lambda: client.get_lock(name).waiters)
        first.release()
        eventually(lambda: any(session.holds for session in c._core.sessions))
        simulation.suspend(120)
        with pytest.raises(holdfast.LostError):
            await task
    assert not began


def test_no_op_conversion_of_lost_handle_raises(client: Client, name: str) -> None:
    """HF-11.2."""
    with pytest.raises(holdfast.LostError):
        revoked(client, client.lock(name).acquire()).upgrade()


def test_released_handle_is_not_notified_of_later_loss(client: Client, name: str) -> None:
    seen: list[str] = []
    outer = client.lock(name).acquire()
    with client.lock(name, owner=outer.owner) as inner:
        inner.on_lost(lambda _: seen.append("inner"))
    outer.on_lost(lambda _: seen.append("outer"))
    revoked(client, outer)
    eventually(lambda: "outer" in seen)
    assert seen == ["outer"]
    assert not inner.lost


def test_system_exit_in_callback_does_not_stop_engine(
    client: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    first, second = client.lock(f"{name}/1").acquire(), client.lock(f"{name}/2").acquire()
    first.on_lost(lambda _: sys.exit(1))
    revoked(client, first)
    eventually(lambda: "SystemExit" in caplog.text)
    revoked(client, second)


def test_convert(client: Client, other: Client, name: str) -> None:
    with client.lock(name).shared() as handle:
        token = handle.token
        handle.upgrade()
        assert handle.token > token
        assert other.lock(name).shared().try_acquire() is None
        handle.downgrade()
        with other.lock(name).shared():
            with fails_with(Reason.WAIT_LIMIT_REACHED):
                handle.upgrade(wait=0.01)
            assert handle.claims[0].mode is Mode.SHARED
        handle.convert(name, Mode.EXCLUSIVE)
        assert handle.claims[0].mode is Mode.EXCLUSIVE


def test_with_block_raises_after_loss(client: Client, name: str) -> None:
    seen: list[holdfast.LostReason] = []
    with pytest.raises(holdfast.LostError) as lost, client.lock(name) as handle:
        handle.on_lost(seen.append)
        client.admin.revoke_grant(handle.ref, "maintenance")
        assert handle.lost.wait(120)
        assert not handle.held
    assert lost.value.lost_reason is holdfast.LostReason.REVOKED
    assert "maintenance" in lost.value.detail
    eventually(lambda: seen == [holdfast.LostReason.REVOKED])


def test_block_exception_takes_precedence_over_loss(client: Client, name: str) -> None:
    with pytest.raises(KeyError), client.lock(name) as handle:
        client.admin.revoke_grant(handle.ref)
        assert handle.lost.wait(120)
        raise KeyError("own")


def test_blocking_call_in_callback_raises(
    url: str, other: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    """Callbacks run on the engine thread, so waiting for the engine would deadlock."""
    with connect(url) as client, client.lock(f"{name}/kept") as kept:
        handle = client.lock(f"{name}/lost").acquire()
        handle.on_lost(lambda reason: client.lock(f"{name}/more").acquire())
        handle.on_lost(lambda reason: kept.release())
        other.admin.revoke_grant(handle.ref)
        message = "blocking calls are not allowed in a callback"
        eventually(lambda: [message in str(r.exc_info) for r in caplog.records] == [True, True])
        # The release was still sent.
        eventually(lambda: other.get_lock(f"{name}/kept").holders_total == 0)
        eventually(lambda: other.get_lock(f"{name}/more").holders_total == 0)
        with client.lock(name):
            pass


def test_on_lost_runs_after_close(url: str, name: str) -> None:
    seen: list[holdfast.LostReason] = []
    client = connect(url)
    handle = client.lock(name).acquire()
    client.close(release=True)
    handle.on_lost(seen.append)
    assert seen == [holdfast.LostReason.CLOSED]


def test_check_raises_a_new_error_each_time(url: str, other: Client, name: str) -> None:
    """A shared exception object would accumulate the tracebacks of all callers."""
    with connect(url) as client:
        handle = client.lock(name).acquire()
        other.admin.revoke_grant(handle.ref)
        assert handle.lost.wait(120)
        errors = []
        for _ in range(3):
            with pytest.raises(holdfast.LostError) as lost:
                handle.check()
            errors.append(lost.value)
        assert len({id(e) for e in errors}) == 3
        depths = [len(list(traceback_entries(e))) for e in errors]
        assert len(set(depths)) == 1
        assert len({str(e) for e in errors}) == 1


def traceback_entries(e: BaseException) -> Iterator[object]:
    traceback = e.__traceback__
    while traceback is not None:
        yield traceback
        traceback = traceback.tb_next
