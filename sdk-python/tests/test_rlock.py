"""The reentrant lock as a replacement for threading.RLock."""

import asyncio
import importlib.util
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

import holdfast
from conftest import eventually, run_python
from holdfast import Client

# Runs in its own process, because the suite counts threads and reaps child processes.
SUITE = """
import importlib, logging, sys, unittest, uuid, holdfast
# Some of its tests drop a lock that they hold.
logging.getLogger("holdfast").addFilter(lambda record: "garbage collected" not in record.msg)
client = holdfast.Client(sys.argv[1], ttl=600, call_timeout=120)
client.session_id()

class Tests(importlib.import_module(sys.argv[2]).RLockTests):
    def locktype(self):
        return client.rlock(uuid.uuid4().hex)

result = unittest.TextTestRunner(sys.stdout).run(unittest.TestLoader().loadTestsFromTestCase(Tests))
assert result.wasSuccessful() and result.testsRun >= 10 and not result.skipped
"""
# Some distributions ship Python without its test suite. gevent includes an older copy of the module.
HAS_SUITE = importlib.util.find_spec("test") and importlib.util.find_spec("test.lock_tests")


@pytest.mark.realtime
@pytest.mark.parametrize("module", ["test.lock_tests" if HAS_SUITE else "gevent.tests.lock_tests"])
def test_cpython_lock_tests(url: str, module: str) -> None:
    run_python(SUITE, url, module)


def test_condition_releases_and_restores_every_level(client: Client, name: str) -> None:
    lock = client.rlock(name)
    condition = threading.Condition(lock)

    def notify() -> None:
        with condition:
            condition.notify()

    with ThreadPoolExecutor() as pool, condition, condition:
        pool.submit(notify)
        assert condition.wait(120)
        assert lock.locked()
    assert not lock.locked()


def test_locked_sees_a_held_ancestor(client: Client, name: str) -> None:
    child = client.rlock(f"{name}/child")
    with client.rlock(f"{name}/sibling"):
        assert not child.locked()
    with client.rlock(name):
        assert child.locked()


def test_loss_is_reported(client: Client, name: str) -> None:
    lock = client.rlock(name)
    lock.acquire()
    client.admin.revoke_grant(lock.handle.ref)
    assert lock.handle.lost.wait(120)
    for call in (lock.acquire, lock.release):
        with pytest.raises(holdfast.LostError):
            call()
    assert lock.acquire(timeout=timedelta(seconds=120))


async def test_other_tasks_and_threads_wait(client: Client, name: str) -> None:
    lock = client.rlock(name)

    async def attempt() -> bool:
        return lock.acquire(False)

    assert lock.acquire().token == lock.acquire().token
    for _ in range(2):
        assert not await asyncio.create_task(attempt())
        assert not await asyncio.to_thread(lock.acquire, False)
        lock.release()
    assert not lock.locked()


def test_lock_can_be_released_for_a_while_inside_its_block(client: Client, name: str) -> None:
    lock = client.rlock(name)
    with lock:
        lock.release()
        assert not lock.locked()
        lock.acquire()
    assert not lock.locked()


def test_deadlock_victim(client: Client, name: str) -> None:
    left, right = client.rlock(f"{name}/left"), client.rlock(f"{name}/right")
    with ThreadPoolExecutor(1) as pool, left:
        pool.submit(right.acquire).result()
        pool.submit(left.acquire, priority=1)
        eventually(lambda: client.get_lock(f"{name}/left").waiters)
        assert not right.acquire(timeout=120)
        with pytest.raises(holdfast.DeadlockVictimError):
            right.acquire()
