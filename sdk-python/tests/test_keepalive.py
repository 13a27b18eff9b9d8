"""The timing of session renewals, on a virtual clock."""

import asyncio

from fakes import SessionHarness, acquire_hold, run_ready_tasks
from holdfast._gen.holdfast.v1 import session_pb


async def test_renewal_is_due_after_a_third_of_ttl() -> None:
    """HF-11.1: TTL/3 with 10% jitter, and at most TTL/10 after a failure."""
    env = SessionHarness()
    session = env.session
    samples = [session.keepalive.next_delay(0) for _ in range(500)]
    assert 9.0 <= min(samples) < 9.2
    assert 10.8 < max(samples) <= 11.0
    env.set_time(4)
    await acquire_hold(env)  # Any command renews the session.
    assert 9.0 <= session.keepalive.next_delay(0) <= 11.0
    assert max(session.keepalive.next_delay(9) for _ in range(500)) <= 3.0 * 1.0


async def test_renewal_is_on_time_after_suspend() -> None:
    """HF-11.1: timers stop during a suspend, so the clock is polled every second."""
    env = SessionHarness(ttl=3600)
    await acquire_hold(env)
    env.submit("b")  # gets no response, so the renewal acknowledges only request 1
    loop = asyncio.get_running_loop()
    delays: list[float] = []
    call_later = loop.call_later
    loop.call_later = lambda delay, f, *args, **kwargs: (
        delays.append(delay) or call_later(0, f, *args, **kwargs)
    )
    task = asyncio.ensure_future(env.session.keepalive.run())
    for _ in range(5):
        await run_ready_tasks()
    assert env.transport.renewals == []
    assert set(delays) == {1.0}
    env.set_time(1081)  # just after the earliest possible renewal, at 0.9 * TTL/3
    env.session.renewed_at = env.now  # Another command renews the session.
    for _ in range(5):
        await run_ready_tasks()
    assert env.transport.renewals == []
    env.set_time(1081 + 1321)
    for _ in range(5):
        await run_ready_tasks()
    assert env.transport.renewals == [
        session_pb.RenewSessionRequest(session_id=7, acked=1, known_deadline_ms=3_601_000)
    ]
    task.cancel()
    del loop.call_later
