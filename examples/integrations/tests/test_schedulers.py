"""Runs two replicas of the APScheduler example, and two of the NestJS example."""

import signal
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from conftest import BINARY, EXAMPLES, TIMEOUT, Process, freeze
from holdfast.testing import Server

PROGRAMS = {
    "apscheduler": [sys.executable, "-m", "apscheduler_replica"],
    "nestjs": ["node", EXAMPLES / "tests/nestjs_replica.mjs"],
}
LOCK = "cron/report"
RAN, SKIPPED = ["report sent"], []

each_scheduler = pytest.mark.parametrize("replicas", PROGRAMS, indirect=True)
nestjs = pytest.mark.parametrize("replicas", ["nestjs"], indirect=True)


@pytest.fixture
def url():
    """A server for each test, because the examples have one lock name."""
    with Server() as server:
        yield server.url


@pytest.fixture
def replicas(request, url, monkeypatch):
    monkeypatch.setenv("HOLDFAST_ENDPOINTS", url)
    monkeypatch.setenv("PYTHONPATH", f"{EXAMPLES}/apscheduler:{EXAMPLES}/tests", prepend=":")
    with ExitStack() as stack:
        processes = [stack.enter_context(Process(*PROGRAMS[request.param])) for _ in range(2)]
        assert [p.readline() for p in processes] == ["ready", "ready"]
        yield processes


def tick(*replicas):
    """Fire the job in all replicas at once, and return the output of each."""
    for replica in replicas:
        replica.send("tick")
    return [until_tick_ends(replica) for replica in replicas]


def until_tick_ends(replica):
    lines = []
    while (line := replica.readline()) != "tick ended":
        assert line is not None, f"the replica exited after {lines}"
        lines.append(line)
    return lines


def end_minimum_hold():
    subprocess.run([BINARY, "clear", LOCK], check=True)


@each_scheduler
def test_each_tick_runs_on_one_replica(replicas):
    for _ in range(10):
        assert sorted(tick(*replicas)) == [SKIPPED, RAN]
        end_minimum_hold()


@each_scheduler
def test_late_replica_does_not_repeat_finished_job(replicas, client):
    for early, late in (replicas, reversed(replicas)):
        assert tick(early) == [RAN]
        assert not client.get_lock(LOCK).holders
        assert tick(late) == [SKIPPED]
        end_minimum_hold()


@each_scheduler
def test_suspended_job_fails_instead_of_being_skipped(replicas, url):
    freeze(url, "cron")
    for [line] in tick(*replicas):
        assert line.startswith("failed: ")
        assert "migration" in line


@nestjs
def test_lost_lock_fails_job(replicas, client):
    assert replicas[0].ask("run until lost") == "started"
    client.admin.revoke_session(client.get_lock(LOCK).holders[0].session_id)
    [line] = until_tick_ends(replicas[0])
    assert line.startswith("failed: ")
    assert "lost" in line


@nestjs
def test_shutdown_waits_for_job_and_closes_session(replicas, client):
    stopping, other = replicas
    assert stopping.ask("outlast SIGTERM") == "started"
    session_id = client.get_lock(LOCK).holders[0].session_id
    stopping.child.terminate()
    assert stopping.readline() == "finished"
    assert stopping.child.wait(TIMEOUT) == -signal.SIGTERM
    assert session_id not in [session.id for session in client.list_sessions()]
    assert tick(other) == [SKIPPED]


@pytest.mark.parametrize("replicas", ["apscheduler"], indirect=True)
def test_long_job_keeps_lock_after_sigterm(replicas, client):
    stopping = replicas[0]
    assert stopping.ask("outlast the close timeout") == "started"
    for _ in range(2):
        stopping.child.terminate()
        time.sleep(1)  # so that the signals are handled separately
    assert until_tick_ends(stopping) == ["finished"]
    assert stopping.child.wait(TIMEOUT) == 0
    assert not client.get_lock(LOCK).holders
