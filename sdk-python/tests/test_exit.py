"""Which locks are released when the interpreter exits."""

import asyncio
import contextlib
import subprocess
import sys
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from conftest import connect, run_python
from holdfast import Client

pytestmark = pytest.mark.realtime

# On a slow machine, an exit would give up, or last long enough for the warning about a dropped handle.
PATIENT = """
import holdfast
holdfast._api.exit.EXIT_TIMEOUT = holdfast._session.session.SETTLE_TIMEOUT = 60
holdfast._api.abandoned.WARNING_DELAY = 60
"""
SETUP = """
import asyncio, gc, multiprocessing.util, os, signal, sys, threading, time
import holdfast

url, name = sys.argv[1:]
client = holdfast.Client(url, ttl=600, call_timeout=60)
main = client.lock(name + "/main").acquire()
main._state.loss.add(lambda: os._exit(3))  # `on_lost` would keep the handle reachable

def daemon(step):
    done = threading.Event()
    threading.Thread(target=lambda: (step(), done.set(), time.sleep(600)), daemon=True).start()
    done.wait()

def daemon_waiting_for_main():
    threading.Thread(target=client.lock(main.name).acquire, daemon=True).start()
    while not client.get_lock(main.name).waiters:
        pass

def work():
    time.sleep(0.3)
    assert client.get_lock(main.name).holders
    with client.lock(name + "/work"):
        pass
"""
IN_BLOCK = "daemon(client.lock(name + '/daemon').__enter__)"
GEVENT = "from gevent import monkey; monkey.patch_all()"

# The end of the program, and the locks that must still be held afterwards.
CASES = {
    "end of script": ("", []),
    "collected client": ("del client, main; gc.collect()", []),
    "async client": (
        "asyncio.run(holdfast.AsyncClient(url, ttl=600, call_timeout=60).lock(name + '/a').acquire())",
        [],
    ),
    "non-daemon thread": ("threading.Thread(target=work).start()", []),
    "non-daemon process": (
        "import warnings; warnings.simplefilter('ignore')\n"
        "multiprocessing.get_context('fork').Process(target=work).start()",
        [],
    ),
    "daemon thread of a queue": ("queue = multiprocessing.Queue(); queue.put(1)", []),
    "atexit handler": ("import atexit; atexit.register(work)", []),
    "daemon that may use the handle": ("daemon(lambda: None)", ["main"]),
    "waiting daemon": ("daemon_waiting_for_main()", ["main"]),
    "daemon in a block": (IN_BLOCK + "; daemon_waiting_for_main()", ["daemon", "main"]),
    "foreign thread in a block": (
        "import _thread; done = threading.Event(); block = client.lock(name + '/daemon')\n"
        "_thread.start_new_thread(lambda: (block.__enter__(), done.set(), time.sleep(600)), ())\n"
        "done.wait()",
        ["daemon", "main"],
    ),
    "forked child": (
        "import warnings; warnings.simplefilter('ignore')\n"
        "if os.fork(): os._exit(os.waitstatus_to_exitcode(os.wait()[1]))\n"
        "client.lock(name + '/child').acquire()",
        ["main"],
    ),
    "gevent: non-daemon thread": ("threading.Thread(target=work).start()", ["main"]),
    "gevent: greenlet in a block": (IN_BLOCK + "; daemon_waiting_for_main()", ["daemon", "main"]),
}


@pytest.mark.parametrize("case", CASES)
def test_exit(url: str, client: Client, name: str, case: str) -> None:
    ending, held = CASES[case]
    prelude = GEVENT if case.startswith("gevent") else ""
    run_python(prelude + PATIENT + SETUP + ending, url, name)
    left = [lock.name for lock in client.list_locks(name) if lock.name != name]
    assert left == [f"{name}/{suffix}" for suffix in held]


WORKERS = """
import concurrent.futures, multiprocessing, os, sys, threading, time
import holdfast

url, name, method = sys.argv[1:]
client = holdfast.Client(url, ttl=600, namespace=method)
held = [client.lock(f"{name}/import/{os.getpid()}").acquire()]

def hold():
    held.append(client.lock(f"{name}/{os.getpid()}").acquire())

def outlive_main():
    time.sleep(0.2)
    assert client.get_lock(held[-1].name).holders

def hold_with_threads():
    hold()
    threading.Thread(target=outlive_main).start()
    held.insert(0, concurrent.futures.ThreadPoolExecutor())
    held[0].submit(int)

if __name__ == "__main__":
    context = multiprocessing.get_context(method)
    pool = context.Pool(1)
    pool.apply(hold)
    pool.close()
    pool.join()
    with concurrent.futures.ProcessPoolExecutor(1, context) as executor:
        executor.submit(hold_with_threads).result()
"""


@pytest.mark.parametrize("method", ["fork", "forkserver", "spawn"])
def test_pool_workers_release_their_locks(url: str, name: str, method: str, tmp_path: Path) -> None:
    """HF-11.9."""
    script = tmp_path / "workers.py"
    script.write_text(PATIENT + WORKERS)
    command = [sys.executable, "-Wignore::DeprecationWarning", script, url, name, method]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    with connect(url, namespace=method) as client:
        assert (list(client.list_locks()), list(client.list_sessions())) == ([], [])


async def test_exit_waives_minimum_hold_of_unused_grant(url: str, client: Client, name: str) -> None:
    """HF-11.26. Responses are delayed, so that the program ends before its grant arrives."""
    program = """
import asyncio, sys, holdfast
delayed, direct, name = sys.argv[1:]
async def main():
    lock = holdfast.AsyncClient(delayed, follow_leader=False).lock(name)
    async with lock:
        pass
    task = asyncio.create_task(lock.acquire(min_hold=3600))
    await asyncio.sleep(0)
    with holdfast.Client(direct) as observer:
        while not observer.get_lock(name).holders:  # blocks the loop, and so the task
            pass
asyncio.run(main())
"""

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay: float) -> None:
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            while data := await reader.read(65536):
                await asyncio.sleep(delay)
                writer.write(data)

    async def proxy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        responses, requests = await asyncio.open_connection("127.0.0.1", urlsplit(url).port)
        await asyncio.gather(copy(reader, requests, 0), copy(responses, writer, 0.1))

    async with await asyncio.start_server(proxy, "127.0.0.1", 0) as server:
        delayed = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        await asyncio.to_thread(run_python, PATIENT + program, delayed, url, name)
    assert list(client.list_locks(name)) == []


@pytest.mark.parametrize(
    "start_close",
    ["del client, handle; gc.collect()", "asyncio.create_task(client.close(60))"],
    ids=["collected", "cancelled"],
)
async def test_exit_releases_during_a_close(
    url: str, client: Client, name: str, start_close: str
) -> None:
    """The exit's request is slow, so the close that was waiting for the handle finishes first."""
    program = f"""
import asyncio, gc, sys, holdfast
async def main():
    global handle
    client = holdfast.AsyncClient(sys.argv[1], ttl=600, follow_leader=False)
    handle = await client.lock(sys.argv[2]).acquire()
    {start_close}
    await asyncio.sleep(0.05)
asyncio.run(main())
"""

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            while data := await reader.read(65536):
                if b"/CloseSession" in data:
                    await asyncio.sleep(0.3)
                    if reader.at_eof():
                        return
                writer.write(data)

    async def proxy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        responses, requests = await asyncio.open_connection("127.0.0.1", urlsplit(url).port)
        await asyncio.gather(forward(reader, requests), forward(responses, writer))

    async with await asyncio.start_server(proxy, "127.0.0.1", 0) as server:
        slow = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        await asyncio.to_thread(run_python, PATIENT + program, slow, name)
    assert list(client.list_locks(name)) == []


def test_exit_does_not_hang_without_a_server() -> None:
    run_python("""
import holdfast.testing
with holdfast.testing.Server() as server:
    handle = holdfast.Client(server.url, call_timeout=600).lock("x").acquire()
""")


EXITS = {
    "blocking": """
import sys, threading, holdfast
c = holdfast.Client(sys.argv[1], ttl=600, call_timeout=60)
h = c.lock(sys.argv[2]).acquire()
threading.Thread(target=c.lock(sys.argv[2]).acquire, daemon=True).start()
while c.get_lock(sys.argv[2]).waiters_total == 0:
    pass
events = c.watch()
next(events)
""",
    "asyncio": """
import asyncio, sys, holdfast
async def main():
    c = holdfast.AsyncClient(sys.argv[1], ttl=600, call_timeout=60)
    h = await c.lock(sys.argv[2]).acquire()
    asyncio.create_task(c.lock(sys.argv[2]).acquire())
    while (await c.get_lock(sys.argv[2])).waiters_total == 0:
        pass
    async for _ in c.watch():
        break
asyncio.run(main())
""",
    "an error": """
import sys, holdfast
c = holdfast.Client(sys.argv[1], ttl=600, call_timeout=60)
with c.lock(sys.argv[2]):
    raise SystemExit(0)
""",
}


@pytest.mark.parametrize("kind", EXITS)
def test_exit_without_close_is_silent(url: str, name: str, kind: str) -> None:
    done = subprocess.run(
        [sys.executable, "-c", PATIENT + EXITS[kind], url, name],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
