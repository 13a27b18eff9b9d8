"""Fixtures for the targets in tools/make/integrations.mk."""

import atexit
import gc
import os
import queue
import random
import re
import secrets
import shutil
import signal
import socket
import subprocess
import threading
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from holdfast import Client
from holdfast.testing import Server

EXAMPLES = Path(__file__).resolve().parents[1]
ROOT = EXAMPLES.parents[1]
BINARY = os.environ.setdefault("HOLDFAST_BIN", str(ROOT / "bin/holdfast"))
TIMEOUT = 120  # seconds; reached only by a test that fails


@pytest.fixture(scope="session")
def url():
    with Server() as server:
        yield server.url


@pytest.fixture
def client(url):
    c = Client(url)
    yield c
    c.close(release=True)


@pytest.fixture(scope="module")
def redis_url(tmp_path_factory):
    """A real server. Celery uses it too: its filesystem transport can read a half-written message."""
    assert shutil.which("redis-server"), "install Redis (Debian: redis-server)"
    port, password = free_port(), secrets.token_hex()
    flags = ["--bind", "127.0.0.1", "--port", str(port), "--requirepass", password, "--save", ""]
    with Process("redis-server", *flags, cwd=tmp_path_factory.mktemp("redis")) as redis:
        assert any("Ready to accept" in line for line in iter(redis.readline, None))
        yield f"redis://:{password}@127.0.0.1:{port}"
        gc.collect()  # The finalizer of an AsyncResult uses the connection.


def freeze(url, prefix):
    subprocess.run([BINARY, "freeze", prefix, "--reason=migration", f"--endpoints={url}"], check=True)


def eventually(condition):
    """Poll until `condition` returns a true value, and return that."""
    deadline = time.monotonic() + TIMEOUT
    while not (value := condition()):
        assert time.monotonic() < deadline, "timed out waiting for the condition"
        time.sleep(0.05)
    return value


def free_port():
    """Reserve a port until the tests end, by the convention of the server's `ports` package.

    A port that was found by binding port 0 can be handed out again before a server has bound it.
    """
    for port in random.sample(range(10_000, 32_000), 200):
        reservation = socket.socket(type=socket.SOCK_DGRAM)
        try:
            reservation.bind(("127.0.0.1", port))
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            reservation.close()
            continue
        atexit.register(reservation.close)
        return port
    raise RuntimeError("no free port found")


class Process:
    """A child process with line-based input and output. Its `with` block ends it with `stop`."""

    def __init__(self, *command, env=None, stop=signal.SIGKILL, **options):
        self.child = subprocess.Popen(
            command,
            env={**os.environ, **(env or {})},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
            **options,
        )
        self._stop, self._lines = stop, queue.SimpleQueue()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        with self.child.stdout as output:
            for line in output:
                self._lines.put(line.rstrip())
        self._lines.put(None)

    def readline(self):
        """Return the next line, or None at the end of the output."""
        return self._lines.get(timeout=TIMEOUT)

    def output(self):
        """Return the remaining lines of a process that must succeed."""
        self.child.stdin.close()
        lines = list(iter(self.readline, None))
        assert self.child.wait(TIMEOUT) == 0, "\n".join(lines)
        return lines

    def send(self, line):
        print(line, file=self.child.stdin, flush=True)

    def ask(self, line):
        self.send(line)
        return self.readline()

    def pause(self):
        self.child.send_signal(signal.SIGSTOP)
        assert os.WIFSTOPPED(os.waitpid(self.child.pid, os.WUNTRACED)[1])

    def resume(self):
        self.child.send_signal(signal.SIGCONT)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.child.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(self.child.pid, self._stop)
        self.child.wait(TIMEOUT)
        self.child.stdin.close()


@contextmanager
def node(directory, *options):
    """Run one node on a data directory, and yield its URL."""
    flags = ["--dir", directory, "--client-port", "0", "--until-stdin-ends"]
    with Process(BINARY, "dev", *flags, *options) as process:
        rows = (re.match(r"n1\s+\d+\s+(https?://\S+)", line) for line in iter(process.readline, None))
        yield next(filter(None, rows))[1]
        process.output()
