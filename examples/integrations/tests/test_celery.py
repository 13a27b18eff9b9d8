"""Runs singleton tasks in a Celery worker with the prefork pool."""

import importlib
import os
import sys

import pytest

from conftest import EXAMPLES, TIMEOUT, Process, eventually, freeze
from holdfast import BusyError, LostError, UnavailableError
from holdfast.integrations.celery import current_handle, singleton


@pytest.fixture(scope="module")
def tasks(url, redis_url):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("REDIS_URL", redis_url)
        patch.setenv("HOLDFAST_ENDPOINTS", url)
        patch.setenv("PYTHONPATH", f"{EXAMPLES}/celery:{EXAMPLES}/tests", prepend=os.pathsep)
        patch.syspath_prepend(EXAMPLES / "celery")
        module = importlib.import_module("celery_tasks")
        with module.client, Process(sys.executable, "-m", "celery", "-A", "celery_tasks", "worker", "-c2"):
            yield module


def holder(client, name):
    return eventually(lambda: client.get_lock(name).holders)[0]


def test_example(tasks):
    with Process(sys.executable, EXAMPLES / "celery/tasks.py") as example:
        assert example.output() == ["report of monday", "skipped", "report of tuesday"]


def test_duplicate_is_skipped_only_while_task_runs(tasks, client, tmp_path):
    done = tmp_path / "done"
    first = tasks.block.delay("skip", str(done))
    info = holder(client, "skip")
    assert info.metadata == f"celery_tasks.block[{first.id}]"
    assert tasks.block.delay(name="skip", until=".").get(TIMEOUT) is None
    done.touch()
    assert first.get(TIMEOUT) == info.grant.token
    assert tasks.block.delay("skip", ".").get(TIMEOUT) > info.grant.token


def test_busy_task_is_retried(tasks, client):
    with client.lock("retry"):
        result = tasks.count_retries.delay("retry")
        eventually(lambda: result.state == "RETRY")
    assert result.get(TIMEOUT) >= 1


def test_retry_that_is_blocked_by_its_first_attempt_is_not_skipped(tasks):
    with pytest.raises(BusyError):
        tasks.retry_self.delay("self").get(TIMEOUT)


def test_error_of_another_lock_fails_task_and_releases(tasks, client):
    with client.lock("other"), pytest.raises(BusyError):
        tasks.take_other.delay("error", "other").get(TIMEOUT)
    assert not client.get_lock("error").holders


def test_suspended_task_fails_instead_of_being_skipped(tasks, url):
    freeze(url, "frozen")
    with pytest.raises(UnavailableError, match="migration"):
        tasks.block.delay("frozen", ".").get(TIMEOUT)


def test_lost_lock_fails_task(tasks, client):
    result = tasks.run_until_lost.delay("lost")
    client.admin.revoke_session(holder(client, "lost").session_id)
    with pytest.raises(LostError):
        result.get(TIMEOUT)


def test_lock_of_crashed_process_expires(tasks, tmp_path):
    tasks.crash.delay("crash", str(tmp_path / "started"))
    eventually((tmp_path / "started").exists)
    assert tasks.count_retries.delay("crash").get(TIMEOUT) is not None


def test_misuse_is_rejected(tasks, client):
    with pytest.raises(TypeError, match="must be below"):
        singleton(client, "x")(tasks.block)
    with pytest.raises(ValueError, match="on_busy"):
        singleton(client, "x", on_busy="wait")
    with pytest.raises(TypeError, match="until"):
        tasks.block.delay("x")
    assert tasks.block.run("direct", ".") > 0
    with pytest.raises(RuntimeError, match="outside"):
        current_handle()
