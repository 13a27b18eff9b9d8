"""Concurrent requests to real web servers increment a counter under one shared Lock object."""

import contextlib
import http.client
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from conftest import connect, eventually
from holdfast import Client

pytestmark = pytest.mark.realtime

REQUESTS = 24
COMMON = """
import os, pathlib, time, holdfast
name = os.environ["LOCK_NAME"]
client = holdfast.Client(os.environ["HOLDFAST_ENDPOINTS"], ttl=120)
lock = client.lock(name + "/counter", wait=120)

def increment():
    path = pathlib.Path("counter")
    count = int(path.read_text()) + 1
    time.sleep(0.01)
    path.write_text(str(count))
    return count
"""
APP = """
def app(environ, start_response):
    with lock, client.rlock(name + "/counter"):
        count = increment()
    start_response("200 OK", [])
    return [str(count).encode()]
"""
WSGI = COMMON + 'startup = client.lock(name + "/startup").shared().acquire()' + APP
# A uWSGI worker hangs if it is forked while a thread holds the GIL, so no call may leave one running.
UWSGI = (
    COMMON
    + """
import threading, uwsgi

def migrate():
    with client.lock(name + "/startup") as handle:
        assert client.lock(name + "/startup").try_acquire() is None
        handle.check()

def detached():
    grant = client.acquire_detached(name + "/startup")
    assert client.lock(name + "/startup").try_acquire() is None
    assert uwsgi.worker_id() or threading.active_count() == 1
    client.release_detached(grant.ref)

for call in migrate, detached, client.session_id, lambda: client.get_lock(name):
    call()
    assert uwsgi.worker_id() or threading.active_count() == 1, call
"""
    + APP
)
FASTAPI = (
    COMMON
    + """
from fastapi import Depends, FastAPI
app = FastAPI()

def locked():
    with lock as handle:
        yield handle

@app.get("/")
def endpoint(handle=Depends(locked)):
    count = increment()
    with client.lock(name + "/counter", parent=handle):
        handle.check()
    return count
"""
)


@contextlib.contextmanager
def serve(directory: Path, source: str, command: str, url: str, name: str) -> Iterator[int]:
    (directory / "app.py").write_text(source)
    (directory / "counter").write_text("0")
    log = directory / "log"
    with socket.create_server(("127.0.0.1", 0)) as listener, log.open("w") as output:
        port, fd = listener.getsockname()[1], listener.fileno()
        program, *arguments = command.format(fd=fd).split()
        process = subprocess.Popen(
            [Path(sys.executable).with_name(program), *arguments, "app:app"],
            env={
                **os.environ,
                "HOLDFAST_ENDPOINTS": url,
                "LOCK_NAME": name,
                "HOME": str(directory),
            },
            cwd=directory,
            pass_fds=[fd],
            stdout=output,
            stderr=output,
        )
    try:
        yield port
    finally:
        process.terminate()
        try:
            process.wait(60)
        finally:
            process.kill()
            sys.stderr.write(log.read_text())
    assert "Traceback" not in log.read_text()


def assert_requests_exclude_each_other(port: int, first: int = 1) -> None:
    def get(_: int) -> int:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as c:
            c.request("GET", "/")
            return int(c.getresponse().read())

    with ThreadPoolExecutor(8) as pool:
        assert sorted(pool.map(get, range(REQUESTS))) == list(range(first, first + REQUESTS))


@pytest.mark.parametrize("preload", ["", "--preload"])
@pytest.mark.parametrize("worker", ["sync", "gthread --threads 4", "gevent"])
def test_gunicorn(
    url: str, client: Client, name: str, tmp_path: Path, worker: str, preload: str
) -> None:
    command = f"gunicorn --bind fd://{{fd}} --workers 2 --worker-class {worker} {preload}"
    with serve(tmp_path, WSGI, command, url, name) as port:
        assert_requests_exclude_each_other(port)
        assert client.get_lock(f"{name}/startup").holders
    assert not client.get_lock(f"{name}/counter").holders
    # At exit, a greenlet may still be using a handle, so its lock is left to expire.
    assert bool(client.get_lock(f"{name}/startup").holders) == (worker == "gevent")


@pytest.mark.parametrize("lazy", ["", "--lazy-apps"])
def test_uwsgi(url: str, client: Client, name: str, tmp_path: Path, lazy: str) -> None:
    """The first requests, a recycled worker, a reload and a graceful stop.

    There is one worker, because uWSGI does not reload a worker that is still loading its application.
    """
    command = (
        f"pyuwsgi --master --threads 4 {lazy} --http-socket fd://{{fd}} --pidfile pid "
        f"--binary-path {sys.executable} "  # which a reload executes
        "--max-requests 16 --min-worker-lifetime 0 --die-on-term --need-app --module"
    )

    def log() -> str:
        return (tmp_path / "log").read_text()

    with serve(tmp_path, UWSGI, command, url, name) as port:
        assert_requests_exclude_each_other(port)
        eventually(lambda: "Respawned uWSGI worker" in log())
        os.kill(int((tmp_path / "pid").read_text()), signal.SIGHUP)
        eventually(lambda: "binary reloading uWSGI" in log())
        assert_requests_exclude_each_other(port, first=REQUESTS + 1)
    assert "a new worker may hang" not in log()
    assert "NO MERCY" not in log()
    assert "Segmentation Fault" not in log()
    assert not client.get_lock(f"{name}/counter").holders


def test_uwsgi_master_that_holds_a_lock(url: str, name: str, tmp_path: Path) -> None:
    """It keeps the lock, and warns. The worker may hang, so it gets little time to stop."""
    command = "pyuwsgi --master --enable-threads --http-socket fd://{fd} --worker-reload-mercy 1"
    with serve(tmp_path, WSGI, f"{command} --die-on-term --module", url, name):
        eventually(lambda: "a new worker may hang" in (tmp_path / "log").read_text())
        with connect(url) as client:
            assert client.get_lock(f"{name}/startup").holders


def test_fastapi_sync_dependency(url: str, client: Client, name: str, tmp_path: Path) -> None:
    with serve(tmp_path, FASTAPI, "uvicorn --fd {fd}", url, name) as port:
        assert_requests_exclude_each_other(port)
    assert not client.get_lock(name).holders
