"""Runs tooz's own test suite, and tests what it does not cover."""

import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
import tooz
from tooz import coordination
from tooz.tests import test_coordination

from conftest import EXAMPLES, TIMEOUT, Process, eventually, freeze, node


@pytest.fixture
def tooz_url(url):
    return url.replace("http", "holdfast")


@contextmanager
def started(url):
    coordinator = coordination.get_coordinator(url, b"member")
    coordinator.start(start_heart=True)
    try:
        yield coordinator
    finally:
        coordinator.stop()


def test_upstream_suite(tooz_url, monkeypatch):
    monkeypatch.setenv("TOOZ_TEST_URL", tooz_url)
    suite = unittest.defaultTestLoader.loadTestsFromModule(test_coordination)
    result = unittest.TextTestRunner(verbosity=2).run(suite)
    assert result.wasSuccessful()
    lines = (EXAMPLES / "tooz/skipped.txt").read_text().splitlines()
    skipped = {test.id().rpartition(".")[2] for test, _ in result.skipped}
    assert skipped == {line for line in lines if line.startswith("test_")}
    assert result.testsRun == 83


def test_example(tooz_url):
    with Process(sys.executable, EXAMPLES / "tooz/main.py", env={"TOOZ_URL": tooz_url}) as example:
        assert example.output() == ["acquired volume-7", "second acquire: False"]


def test_names_are_flat_and_stop_releases_them(tooz_url, client):
    with started(f"{tooz_url}/flat") as coordinator:
        for name in (b"a", b"a/b", b"\xff", "\xff", b"x" * 5000):
            assert coordinator.get_lock(name).acquire(blocking=False)
        assert client.get_lock("flat/a%2Fb").holders
    assert not client.get_lock("flat").holders


def test_suspended_request_raises(tooz_url, url):
    freeze(url, "tooz/frozen")
    with started(tooz_url) as coordinator, pytest.raises(coordination.ToozConnectionError):
        coordinator.get_lock(b"frozen").acquire(blocking=False)


def test_wait_times_out(tooz_url):
    with started(tooz_url) as coordinator, coordinator.get_lock(b"busy") as lock:
        assert not lock.acquire(blocking=0.1)
        assert not lock.acquire(timeout=0.1)
        assert not lock.acquire(shared=True, timeout=0.1)


def test_former_holder_does_not_release_its_successor(tooz_url):
    with ThreadPoolExecutor(1) as other, started(tooz_url) as coordinator:
        lock = coordinator.get_lock(b"lost")
        assert lock.acquire()
        assert lock.break_()
        assert other.submit(lock.acquire).result(TIMEOUT)
        eventually(lambda: not lock.is_still_owner())
        assert not lock.release()
        assert other.submit(lock.is_still_owner).result()
        assert lock.release()  # Any thread may release a lock.
        assert not lock.break_()


def test_reader_reenters_ahead_of_waiting_writer(tooz_url, client):
    with ThreadPoolExecutor(1) as other, started(tooz_url) as coordinator:
        lock = coordinator.get_lock(b"readers")
        with lock(shared=True):
            writer = other.submit(lock.acquire)
            eventually(lambda: client.get_lock("tooz/readers").waiters_total)
            assert lock.acquire(blocking=False, shared=True)
            assert lock.release()
        assert writer.result(TIMEOUT)


def test_url_options(tmp_path):
    with node(tmp_path, "--secure") as address:
        url = f"holdfast+https://127.0.0.1:1?fallback={address.removeprefix('https://')}"
        url += f"&ca={tmp_path}/ca.pem&auth_token_file={tmp_path}/admin.token&timeout=600"
        with started(url) as one, started(f"{url}&namespace=other") as two, one.get_lock(b"x") as lock:
            assert 30 < lock.handle.remaining <= 600
            assert two.get_lock(b"x").acquire(blocking=False)


@pytest.mark.parametrize("value", ["soon", "0.01"])
def test_invalid_ttl_is_named(tooz_url, value):
    with pytest.raises(tooz.ToozError, match="ttl"):
        coordination.get_coordinator(f"{tooz_url}?ttl={value}", b"member").start()
