"""The blocking client under gevent. Patching is global, so each program has its own process."""

import pytest

from conftest import run_python

pytestmark = pytest.mark.realtime

PATCH = "from gevent import monkey; monkey.patch_all()\n"
SETUP = """
import asyncio, os, sys, time, warnings, gevent, gevent.event, holdfast
url, name = sys.argv[1].replace("127.0.0.1", "localhost"), sys.argv[2]
client = holdfast.Client(url, ttl=15 if "renewal" in sys.argv[3:] else 600, call_timeout=60)
lock = client.lock(name)
lock.acquire().release()
"""
COUNTER = """
count = 0
def increment():
    global count
    with lock, client.rlock(name):
        seen = count
        gevent.sleep(0.01)
        count = seen + 1
gevent.joinall([gevent.spawn(increment) for _ in range(10)], raise_error=True)
assert count == 10, count
"""
PROGRAMS = {
    "a nested plain block is refused": """
def nested():
    with lock:
        try:
            with lock:
                return "entered"
        except holdfast.HoldfastError as e:
            return e.reason
assert gevent.spawn(nested).get(timeout=60) is holdfast.Reason.SELF_DEADLOCK
""",
    "several clients": """
def use_another():
    with holdfast.Client(url, namespace="other") as other, other.lock(name):
        pass
with lock:
    use_another()
    before = len(os.listdir("/dev/fd"))
    for _ in range(10):
        use_another()
    assert len(os.listdir("/dev/fd")) < before + 10
""",
    "cached lock": """
holdfast._session.cache.REUSE_PERIOD, holdfast._api.cached.MAX_LOCAL_WAIT = 600 * 10**9, 600
with holdfast.Client(url, ttl=1200) as caching:
    cached, users, tokens = caching.lock(name, cached=True), [], set()
    def use():
        with cached as handle:
            users.append(handle)
            gevent.sleep(0.001)
            assert users == [handle]
            tokens.add(users.pop().token)
    gevent.joinall([gevent.spawn(use) for _ in range(10)], raise_error=True)
    assert len(tokens) == 1, tokens
    other = gevent.spawn(lambda: None)
    for _ in range(100):
        cached.acquire().release()
    assert other.dead, "a loop of hits must yield"
""",
    "no event loop is visible": """
assert asyncio._get_running_loop() is None  # Django refuses database calls if there is one
""",
    "fork": """
warnings.simplefilter("ignore")
handle = lock.acquire()
if (pid := os.fork()) == 0:
    assert not handle.held and lock.try_acquire() is None
    with client.lock(name + "-child", wait=60):
        sys.exit()
assert os.waitpid(pid, 0)[1] == 0
assert client.get_lock(name).holders and not client.get_lock(name + "-child").holders
""",
    "renewal while a greenlet blocks": """
with lock as handle:
    renewed = handle._state.hold.session.renewed_at
    while handle._state.hold.session.renewed_at == renewed:
        monkey.get_original("time", "sleep")(0.01)
        handle.check()
""",
    "kill cancels a wait": """
with lock:
    waiter = gevent.spawn(lock.acquire, background=True)
    while not client.get_lock(name).waiters:
        assert not waiter.dead
    waiter.kill()
    while client.get_lock(name).waiters:
        pass
""",
    "a timeout cancels a wait": """
handle = lock.acquire()
with gevent.Timeout(0.1, False):
    lock.acquire()
    raise AssertionError
while client.get_lock(name).waiters:
    pass
handle.release()
lock.acquire(wait=60).release()
""",
    "a group runs its functions as greenlets": """
holdfast._api.group_member.QUIET_PERIOD = 0.05
both, running = gevent.event.Event(), set()
def consume(partition, handle, stop):
    running.add(gevent.getcurrent())
    if len(running) == 2:
        both.set()
    stop.wait()
    running.remove(gevent.getcurrent())
member = gevent.spawn(client.group(name + "-group", 2).run, consume)
assert both.wait(60) and all(g.parent is gevent.get_hub() for g in running)
member.kill()
assert not running and not client.get_lock(name + "-group").holders
""",
    "on_lost can kill a greenlet": """
handle, worker = lock.acquire(), gevent.spawn(time.sleep, 60)
handle.on_lost(lambda reason: worker.kill())
client.admin.revoke_grant(handle.ref)
assert isinstance(worker.get(timeout=60), gevent.GreenletExit)
""",
}
LATE_PATCH = "warnings.simplefilter('ignore')\n" + PATCH


@pytest.mark.parametrize(
    "setup",
    [PATCH + SETUP, SETUP + LATE_PATCH, SETUP],
    ids=["patched", "patched late", "unpatched"],
)
def test_greenlets_exclude_each_other(url: str, name: str, setup: str) -> None:
    run_python(setup + COUNTER, url, name)


@pytest.mark.parametrize("case", PROGRAMS)
def test_patched(url: str, name: str, case: str) -> None:
    run_python(PATCH + SETUP + PROGRAMS[case], url, name, *case.split())
