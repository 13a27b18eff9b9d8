"""A forked child never renews or relies on its parent's locks, but can acquire its own."""

from __future__ import annotations

import asyncio
import multiprocessing
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from multiprocessing.connection import Connection
from pathlib import Path

import pytest

import holdfast
from conftest import eventually
from holdfast import AsyncClient, Client, LostReason
from holdfast.testing import Server

pytestmark = pytest.mark.filterwarnings("ignore:.*multi-threaded.*:DeprecationWarning")


def in_child(f: Callable[[], object]) -> str:
    """Run a function in a forked child. Returns "ok" or a description of the failure."""
    read, write = os.pipe()
    pid = os.fork()
    if pid == 0:
        signal.alarm(30)  # Kill the child if it hangs.
        try:
            f()
            said = "ok"
        except BaseException as e:
            said = f"{type(e).__name__}: {e}"
        os.write(write, said.encode())
        os._exit(0)
    os.close(write)
    with os.fdopen(read) as pipe:
        said = pipe.read()
    os.waitpid(pid, 0)
    return said or "it hung"


def test_child_holds_nothing_of_its_parents(url: str, name: str) -> None:
    with Client(url) as c, c.lock(name).hold() as h:

        def child() -> None:
            assert threading.active_count() == 1  # no engine thread
            assert not h.held
            assert h.lost
            assert h.lost_reason is LostReason.FORKED
            with pytest.raises(holdfast.LostError):
                h.check()
            assert h.remaining == 0
            h.release()  # releases nothing
            assert c.lock(name).try_acquire() is None  # The child has its own session.
            assert c.session_id() != h.session_id
            c.close()

        assert in_child(child) == "ok"
        assert h.held
        h.check()
        assert c.get_lock(name).holders[0].grant.token == h.token


def test_own_client_in_children_one_after_the_other(url: str, name: str) -> None:
    with Client(url, ttl=2.0) as c, c.lock(name).hold() as h:
        for i in range(20):
            c.lock(f"other/{name}/{i}").acquire().release()
            assert in_child(lambda: child_of(url, f"forked/{name}")) == "ok"
        h.check()
        started = c._core._opening
        assert started is not None
        session = started.job.outcome()
        renewed = session.renewed
        eventually(lambda: session.renewed > renewed)
        h.check()


def child_of(url: str, name: str) -> None:
    with Client(url) as own, own.lock(name).hold() as mine:
        assert mine.held


def test_fork_while_threads_use_the_client(url: str, name: str) -> None:
    """The child must not hang on a mutex that another thread held during the fork."""
    with Client(url) as c:
        stop = threading.Event()

        def work(i: int) -> None:
            while not stop.is_set():
                with c.lock(f"{name}/{i}").hold() as h:
                    h.check()

        threads = [threading.Thread(target=work, args=(i,)) for i in range(4)]
        for t in threads:
            t.start()
        try:
            for _ in range(20):

                def child() -> None:
                    with c.lock(f"{name}/child").hold():
                        pass
                    c.close()

                assert in_child(child) == "ok"
        finally:
            stop.set()
            for t in threads:
                t.join()
        with c.lock(name).hold():
            pass


def test_child_does_not_release_what_a_with_block_holds(url: str, name: str) -> None:
    with Client(url) as c:

        def child() -> None:
            with pytest.raises(holdfast.LostError):
                holding.__exit__(None, None, None)

        holding = c.lock(name).acquire()
        assert in_child(child) == "ok"
        assert holding.held
        assert c.get_lock(name).holders_total == 1
        holding.release()


def test_child_that_ends_in_the_usual_way_disturbs_nobody(url: str, name: str) -> None:
    """The child's destructors must not touch the file descriptors shared with the parent."""
    program = """
import os, sys, time, holdfast
with holdfast.Client(sys.argv[1], ttl=2.0) as c, c.lock(sys.argv[2]).hold() as h:
    for _ in range(5):
        pid = os.fork()
        if pid == 0:
            raise SystemExit(0)
        assert os.waitpid(pid, 0)[1] == 0
        with c.lock(sys.argv[2] + "/x").hold():
            h.check()
    session = c._core._opening.job.outcome()
    renewed = session.renewed
    while session.renewed == renewed:
        time.sleep(0.01)
        h.check()
print("parent ok")
"""
    done = subprocess.run(
        [sys.executable, "-W", "ignore", "-c", program, url, name],
        capture_output=True, text=True, timeout=60, check=False,
    )
    assert done.stdout == "parent ok\n", done.stderr


MASTER = r"""
import os, signal, sys
import holdfast

url, name, path = sys.argv[1:]
client = holdfast.Client(url, ttl=5.0)  # created before the fork, as in a preloaded application
boot = client.lock(name + "/boot").acquire()

def worker(rounds):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    assert not boot.held
    for _ in range(rounds):
        with client.lock(name + "/count").hold():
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
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
    ) as master:
        assert master.stdout is not None
        ready = master.stdout.readline()
        said, wrong = master.communicate("go\n", timeout=60)
    assert (ready, said) == ("ready\n", "master 40\n"), wrong


def test_fork_in_a_thread(url: str, name: str) -> None:
    with Client(url) as c, c.lock(name).hold() as h:
        said: list[str] = []

        def child() -> None:
            assert not h.held
            with c.lock(f"child/{name}").hold():
                pass
            c.close()

        thread = threading.Thread(target=lambda: said.append(in_child(child)))
        thread.start()
        thread.join()
        assert said == ["ok"]
        h.check()


def test_watch_does_not_go_on_in_the_child(url: str, name: str) -> None:
    with Client(url) as c:
        events = c.watch(name)
        assert next(events).kind == "PROGRESS"

        def child() -> None:
            with pytest.raises(holdfast.ClosedError):
                next(events)

        assert in_child(child) == "ok"
        events.close()


def mp_child(pipe: Connection, url: str, name: str) -> None:
    async def main() -> int:
        async with AsyncClient(url) as c, c.lock(name).hold() as h:
            return h.token

    pipe.send(asyncio.run(main()))


@pytest.mark.parametrize("method", ["fork", "spawn", "forkserver"])
def test_multiprocessing(url: str, name: str, method: str) -> None:
    async def main() -> None:
        async with AsyncClient(url) as c, c.lock(f"{name}/parent").hold() as h:
            context = multiprocessing.get_context(method)
            ours, theirs = context.Pipe()
            process = context.Process(target=mp_child, args=(theirs, url, f"{name}/child"))  # type: ignore[attr-defined]
            process.start()
            assert await asyncio.to_thread(ours.poll, 30)
            assert ours.recv() > h.token
            await asyncio.to_thread(process.join, 30)
            assert process.exitcode == 0
            h.check()

    asyncio.run(main())


def test_fork_that_python_was_not_told_of(url: str, name: str, monkeypatch) -> None:
    """A C extension can fork without running Python's hooks."""
    with Client(url) as c:
        h = c.lock(name).acquire()
        real = os.getpid()
        monkeypatch.setattr(os, "getpid", lambda: real + 1)
        engine = c._core._engine
        assert not h.held
        assert h.lost_reason is LostReason.FORKED
        monkeypatch.undo()
        c._core._pid = os.getpid()
        assert engine is not None
        engine._left = False  # There was no real fork, so stop the engine.
        engine.stop()
        engine.join()


def test_unused_client_goes_on_in_the_child(url: str, name: str) -> None:
    c = Client(url)

    def child() -> None:
        with c.lock(name).hold():
            pass
        c.close()

    assert in_child(child) == "ok"
    c.close()


def test_handles_do_not_travel(url: str, name: str) -> None:
    import pickle

    with Client(url) as c, c.lock(name).hold() as h, pytest.raises(TypeError, match="belongs to"):
        pickle.dumps(h)



def test_child_leaves_the_server_of_its_parents_tests_alone() -> None:
    with Server() as server:
        assert in_child(server.stop) == "ok"
        with Client(server.url) as c, c.lock("a").hold() as h:
            h.check()
