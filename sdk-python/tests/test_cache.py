"""The deadlines and bounds of the cache, on a virtual clock (HF-32.9 to HF-32.13)."""

import pytest

import fakes
from fakes import MS, SessionHarness, released_grants, respond_with, run_ready_tasks
from holdfast import Claim, LostReason
from holdfast._gen.holdfast.v1 import types_pb
from holdfast._session import cache
from holdfast._session.cache import Step, Ticket
from holdfast._session.cached_hold import Key
from holdfast._session.requests import RequestOptions, acquire_op
from holdfast._session.state import HandleState, Op

CONTENTION = types_pb.ReleaseNotice(cause=types_pb.ReleaseCause.CONTENTION)


def key_of(name: str) -> Key:
    return Key(((name, "X"),), "")


def arrive(env: SessionHarness, name: str = "a") -> tuple[Step, HandleState]:
    state = HandleState()
    state.ticket = Ticket(env.session.cache, key_of(name))
    return resume(env, state), state


def resume(env: SessionHarness, state: HandleState) -> Step:
    assert isinstance(state.ticket, Ticket)
    return env.session.cache.next_step(state.ticket, state, may_wait=True)


def send(env: SessionHarness, name: str = "a") -> Op:
    step, state = arrive(env, name)
    assert step is Step.SEND_CACHED
    owner = env.session.new_owner()
    op = state.op = acquire_op(owner, (Claim(name),), RequestOptions(), state, cached=True)
    op.created_at = env.now
    env.session.batcher.submit(op)
    return op


async def grant(
    env: SessionHarness, op: Op, grant_id: int = 1, *, marked: bool = True, **fields: int
) -> HandleState:
    response = fakes.granted(grant_id, **fields)
    assert response.grant is not None
    assert op.state is not None
    response.grant.cached = marked
    await respond_with(env, ("acquire", response))
    return op.state


async def at(env: SessionHarness, seconds: float) -> None:
    env.set_time(seconds)
    env.session.check_deadlines_once()
    await run_ready_tasks()


def sent(env: SessionHarness) -> list[str]:
    return [o.operation.field for b in env.transport.batches for o in b.operations if o.operation]


async def test_reuse_ends_one_second_after_the_request_without_a_timer() -> None:
    env = SessionHarness()
    op = send(env)
    env.set_time(0.6)
    (await grant(env, op)).dispose()
    env.set_time(0.999)
    step, state = arrive(env)
    assert step is Step.HIT
    state.dispose()
    env.set_time(1)
    assert arrive(env)[0] is Step.WAIT  # for the response to the release
    await run_ready_tasks()
    assert released_grants(env) == [1]


async def test_reuse_ends_when_the_session_is_at_risk() -> None:
    env = SessionHarness(ttl=1)
    (await grant(env, send(env), session_ms=2000)).dispose()
    env.set_time(0.5)
    assert arrive(env)[0] is not Step.HIT


async def test_timer_releases_an_idle_grant() -> None:
    env = SessionHarness()
    (await grant(env, send(env))).dispose()
    await at(env, 0.999)
    assert sent(env) == ["acquire"]
    await at(env, 1)
    await respond_with(env, ("release", fakes.lock_pb.ReleaseResponse()))
    await at(env, 2)
    state = env.session.cache
    assert sent(env) == ["acquire", "release"]
    assert not any([state._keys, state._idle, state._timers, env.session.holds])


@pytest.mark.parametrize("retired_at", [0, 1], ids=["recall", "deadline"])
async def test_use_is_confirmed_once(retired_at: int) -> None:
    env = SessionHarness()
    state = await grant(env, send(env))
    fakes.restart_stream(env, 20)
    if retired_at == 0:
        state.hold.request_release(CONTENTION)
    await at(env, retired_at + 0.009)
    assert sent(env) == ["acquire"]
    for seconds in (retired_at + 0.011, 3):
        await at(env, seconds)
        assert sent(env) == ["acquire", "renew"]
    assert not state.release_requested.is_set()


async def test_recall_that_overtakes_the_grant_retires_it() -> None:
    env = SessionHarness()
    op = send(env)
    await run_ready_tasks()
    event = fakes.lost_event(1)
    event.kind = fakes.EventKind.RELEASE_REQUESTED
    event.grant = types_pb.Grant(id=1, release_requested=CONTENTION)
    env.session.listener._handle_event(event, restarted=False)
    state = await grant(env, op)
    assert (state.active, released_grants(env)) == (True, [])
    assert state.dispose() is not None


async def test_new_acquires_pass_the_first_waiter_for_one_millisecond() -> None:
    env = SessionHarness()
    state = await grant(env, send(env))
    step, waiter = arrive(env)
    assert step is Step.WAIT
    for elapsed, expected in ((MS - 1, Step.HIT), (1, Step.WAIT)):
        state.dispose()
        env.now += elapsed
        step, state = arrive(env)
        assert step is expected
    assert (resume(env, state), resume(env, waiter)) == (Step.WAIT, Step.HIT)


async def test_failed_acquire_lets_only_the_first_waiter_go() -> None:
    env = SessionHarness()
    op = send(env)
    first, second = arrive(env)[1], arrive(env)[1]
    assert op.state is not None
    op.state.dispose()
    assert (resume(env, second), resume(env, first)) == (Step.WAIT, Step.SEND_CACHED)


@pytest.mark.parametrize("way", ["on arrival", "after QUEUED", "event before QUEUED"])
async def test_unmarked_grant_cools_the_key_off_unless_it_was_queued(way: str) -> None:
    env = SessionHarness()
    op = send(env)
    await run_ready_tasks()
    if way == "on arrival":
        await grant(env, op, marked=False)
    else:
        if way == "after QUEUED":
            await respond_with(env, ("acquire", fakes.queued()))
        fakes.deliver_outcome(op, fakes.granted(1))
    assert arrive(env)[0] is (Step.SEND_ORDINARY if way == "on arrival" else Step.WAIT)
    assert op.state is not None
    assert op.state.dispose() is not None


async def test_cooling_off_doubles_until_a_hit() -> None:
    env = SessionHarness(ttl=600)
    state, key = env.session.cache, key_of("a")

    def period_ms() -> int:
        started = env.now
        state.cool_off(key)
        while state.is_cooling(key):
            state.cool_off(key)  # ignored
            env.now += 100 * MS
        return (env.now - started) // MS

    assert [period_ms() for _ in range(11)] == [100 * 2**i for i in range(9)] + [30000] * 2
    (await grant(env, send(env))).dispose()
    assert arrive(env)[0] is Step.HIT
    assert period_ms() == 100


async def test_oldest_cooling_key_is_forgotten() -> None:
    state = SessionHarness().session.cache
    keys = [key_of(str(i)) for i in range(cache.MAX_COOLING_KEYS + 1)]
    for key in keys:
        state.cool_off(key)
    assert [key for key in keys if not state.is_cooling(key)] == keys[:1]


async def test_grant_that_was_idle_longest_is_evicted() -> None:
    env = SessionHarness()
    for i in range(1, cache.MAX_IDLE_GRANTS + 1):
        (await grant(env, send(env, str(i)), i)).dispose()
    arrive(env, "1")[1].dispose()
    assert released_grants(env) == []
    (await grant(env, send(env, "last"), 1000)).dispose()
    await run_ready_tasks()
    assert released_grants(env) == [2]


async def test_session_with_only_idle_grants_loses_nothing() -> None:
    env = SessionHarness()
    (await grant(env, send(env))).dispose()
    env.session.mark_lost(LostReason.EXPIRED, "", notify_server=False)
    await run_ready_tasks()
    assert (env.lost, env.session.ended_with_locks) == ([], False)
    assert arrive(env)[0] is Step.SEND_ORDINARY
