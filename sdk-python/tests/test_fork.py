"""A forked child never renews or relies on its parent's locks, but can acquire its own."""

import asyncio
import multiprocessing
import os
import subprocess
import sys
import threading
from multiprocessing.connection import Connection
from pathlib import Path

import pytest

import holdfast
from conftest import connect, connect_async, eventually, fails_with, in_child, run_python
from holdfast import Client, LostReason, Reason
from holdfast.testing import Server

pytestmark = [
    pytest.mark.realtime,
    pytest.mark.filterwarnings("ignore:.*multi-threaded.*:DeprecationWarning"),
]


def test_child_does_not_inherit_locks(url: str, name: str) -> None:
    with connect(url) as client, client.lock(name) as handle:

        def child() -> None:
            assert threading.active_count() == 1  # no engine thread
            assert not handle.held
            assert handle.lost
            assert handle.lost_reason is LostReason.FORKED
            with pytest.raises(holdfast.LostError):
                handle.check()
            assert handle.remaining == 0
            handle.release()  # releases nothing
            assert client.lock(name).try_acquire() is None  # The child has its own session.
            assert client.session_id() != handle.session_id
            client.close()

        assert in_child(child) == "ok"
        assert handle.held
        handle.check()
        assert client.get_lock(name).holders[0].grant.token == handle.token


def test_child_reports_its_own_pid(client: Client, name: str) -> None:
    """HF-11.19."""

    def check() -> None:
        with client.lock(name):
            holder = client.get_lock(name).holders[0]
            assert holder.session_metadata.endswith(f", pid {os.getpid()}")

    check()
    assert in_child(check) == "ok"


def test_parent_keeps_renewing_while_children_use_new_clients(url: str, name: str) -> None:
    with connect(url, ttl=15) as client, client.lock(name) as handle:
        for i in range(20):
            client.lock(f"other/{name}/{i}").acquire().release()
            assert in_child(lambda: lock_with_new_client(url, f"forked/{name}")) == "ok"
        handle.check()
        started = client._core._session_attempt
        assert started is not None
        session = started.job.outcome()
        renewed = session.renewed_at
        eventually(lambda: session.renewed_at > renewed)
        handle.check()


def lock_with_new_client(url: str, name: str) -> None:
    with connect(url) as own, own.lock(name) as mine:
        assert mine.held


def test_fork_while_threads_use_the_client(url: str, name: str) -> None:
    """The child must not hang on a mutex that another thread held during the fork."""
    with connect(url) as client:
        stop = threading.Event()

        def work(i: int) -> None:
            while not stop.is_set():
                with client.lock(f"{name}/{i}") as handle:
                    handle.check()

        threads = [threading.Thread(target=work, args=(i,)) for i in range(4)]
        for t in threads:
            t.start()
        try:
            for _ in range(20):

                def child() -> None:
                    with client.lock(f"{name}/child"):
                        pass
                    client.close()

                assert in_child(child) == "ok"
        finally:
            stop.set()
            for t in threads:
                t.join()
        with client.lock(name):
            pass


def test_block_exit_in_child_does_not_release(url: str, name: str) -> None:
    with connect(url) as client:

        def child() -> None:
            with pytest.raises(holdfast.LostError):
                holding.__exit__(None, None, None)

        holding = client.lock(name).acquire()
        assert in_child(child) == "ok"
        assert holding.held
        assert client.get_lock(name).holders_total == 1
        holding.release()


def test_normal_child_exit_does_not_affect_parent(url: str, name: str) -> None:
    """The child's destructors must not touch the file descriptors shared with the parent."""
    program = """
import os, sys, time, holdfast
with holdfast.Client(sys.argv[1], ttl=15) as c, c.lock(sys.argv[2]) as h:
    for _ in range(5):
        pid = os.fork()
        if pid == 0:
            raise SystemExit(0)
        assert os.waitpid(pid, 0)[1] == 0
        with c.rlock(sys.argv[2] + "/x"):
            h.check()
    session = c._core._session_attempt.job.outcome()
    renewed = session.renewed_at
    while session.renewed_at == renewed:
        time.sleep(0.01)
        h.check()
print("parent ok")
"""
    done = subprocess.run(
        [sys.executable, "-W", "ignore", "-c", program, url, name],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.stdout == "parent ok\n", done.stderr


MASTER = r"""
import os, signal, sys
import holdfast

url, name, path = sys.argv[1:]
client = holdfast.Client(url, ttl=600)  # created before the fork, as in a preloaded application
boot = client.lock(name + "/boot").acquire()

def worker(rounds):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    assert not boot.held
    for _ in range(rounds):
        with client.lock(name + "/count"):
            with open(path) as f:
                n = int(f.read())
            with open(path, "w") as f:
                f.write(str(n + 1))
    if not rounds:
        print("ready", flush=True)
        client.lock(name + "/boot").acquire()  # blocks until SIGTERM

def spawn(rounds):
    pid = os.fork()
    if pid == 0:
        worker(rounds)
        sys.exit(0)  # unwinds the master's frames, as a prefork server does
    return pid

workers = [spawn(10) for _ in range(3)]
stuck = spawn(0)
assert sys.stdin.readline() == "go\n"
os.kill(stuck, signal.SIGTERM)
workers += [stuck, spawn(10)]  # replace the terminated worker
for pid in workers:
    _, status = os.waitpid(pid, 0)
    assert status == 0, status
boot.check()
print("master", open(path).read())
"""


def test_prefork_server(url: str, name: str, tmp_path: Path) -> None:
    """Workers share a preloaded client, as in gunicorn. One is terminated while it waits."""
    count = tmp_path / "count"
    count.write_text("0")
    with subprocess.Popen(
        [sys.executable, "-W", "ignore", "-c", MASTER, url, name, str(count)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as master:
        assert master.stdout is not None
        ready = master.stdout.readline()
        output, stderr = master.communicate("go\n", timeout=60)
    assert (ready, output) == ("ready\n", "master 40\n"), stderr


def test_fork_in_a_thread(url: str, name: str) -> None:
    with connect(url) as client, client.lock(name) as handle:
        output: list[str] = []

        def child() -> None:
            assert not handle.held
            with client.lock(f"child/{name}"):
                pass
            client.close()

        thread = threading.Thread(target=lambda: output.append(in_child(child)))
        thread.start()
        thread.join()
        assert output == ["ok"]
        handle.check()


def test_watch_is_closed_in_child(url: str, name: str) -> None:
    with connect(url) as client:
        events = client.watch(name)
        assert next(events).kind == "PROGRESS"

        def child() -> None:
            with fails_with(Reason.CLOSED):
                next(events)

        assert in_child(child) == "ok"
        events.close()


def mp_child(pipe: Connection, url: str, name: str) -> None:
    async def main() -> int:
        async with connect_async(url) as client, client.lock(name) as handle:
            return handle.token

    pipe.send(asyncio.run(main()))


@pytest.mark.parametrize("method", ["fork", "spawn", "forkserver"])
def test_multiprocessing(url: str, name: str, method: str) -> None:
    async def main() -> None:
        async with connect_async(url) as client, client.lock(f"{name}/parent") as handle:
            context = multiprocessing.get_context(method)
            ours, theirs = context.Pipe()
            process = context.Process(target=mp_child, args=(theirs, url, f"{name}/child"))
            process.start()
            assert await asyncio.to_thread(ours.poll, 120)
            assert ours.recv() > handle.token
            await asyncio.to_thread(process.join, 120)
            assert process.exitcode == 0
            handle.check()

    asyncio.run(main())


WITHOUT_HOOKS = """
import ctypes, os, sys, threading, time, holdfast
from holdfast._api.core import Core
url, name = sys.argv[1:]
client = holdfast.Client(url, call_timeout=60)
handle = client.lock(name).acquire()
# The engine must wait in a system call, as it does when idle, and not for the GIL or a lock. CPython
# keeps the record of a lock's waiter on its stack, which a thread of the child would overwrite.
parked, (pipe, resume) = threading.Event(), os.pipe()
client._core._engine.call_soon(lambda: (parked.set(), os.read(pipe, 1)))
parked.wait()
time.sleep(0.05)
if pid := ctypes.PyDLL(None).fork():
    os.write(resume, b"x")
    sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))

def slow_reset(core, reset=Core._reset):
    resets.append(core)
    time.sleep(0.05)
    reset(core)

def request(n):
    with client.lock(f"{name}-{n}") as own:
        sessions.append(own.session_id)

Core._reset, resets, sessions = slow_reset, [], []
threads = [threading.Thread(target=request, args=(n,)) for n in range(4)]
[thread.start() for thread in threads]
[thread.join() for thread in threads]
assert sessions == [client.session_id()] * 4 and client.session_id() != handle.session_id
assert handle.lost_reason is holdfast.LostReason.FORKED and len(resets) == 1
client.close()
os._exit(0)
"""


def test_threads_detect_a_fork_without_hooks_together(url: str, name: str) -> None:
    """uWSGI forks without running Python's hooks, and then starts several threads."""
    run_python(WITHOUT_HOOKS, url, name)


def test_unused_client_works_in_child(url: str, name: str) -> None:
    client = connect(url)

    def child() -> None:
        with client.lock(name):
            pass
        client.close()

    assert in_child(child) == "ok"
    client.close()


def test_handle_cannot_be_pickled(url: str, name: str) -> None:
    import pickle

    with (
        connect(url) as client,
        client.lock(name) as handle,
        pytest.raises(TypeError, match="belongs to"),
    ):
        pickle.dumps(handle)


def test_server_stop_does_nothing_in_child() -> None:
    with Server() as server:
        assert in_child(server.stop) == "ok"
        with connect(server.url) as client, client.lock("a") as handle:
            handle.check()
