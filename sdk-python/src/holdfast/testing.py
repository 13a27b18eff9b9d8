"""Starts a real Holdfast server for application tests.

    with holdfast.testing.Server() as server, holdfast.Client(server.url) as client:
        client.lock("report").acquire(min_hold=300).release()
        server.advance(300)

This requires the `holdfast` executable. Tests can share one server if they use distinct lock names
or namespaces, and do not advance its time.

In pytest, the fixture `holdfast_server` is a new `Server` for each test, `holdfast_link` is a
`Link` to it, and `holdfast_client` is a `Client` that uses that link.
"""

import contextlib
import http.client
import os
import re
import secrets
import shutil
import signal
import subprocess
import threading
from types import TracebackType
from typing import Self
from urllib.parse import urlencode, urlsplit

from ._api.options import Seconds, to_seconds

CONTROL_TIMEOUT = 60.0  # seconds
STOP_TIMEOUT = 20.0  # seconds until SIGKILL; longer than `holdfast dev` waits for its nodes


class Server:
    """A `holdfast dev` cluster on 127.0.0.1 with temporary data. Use it as a context manager.

    The nodes also exit if this process is killed. The controls `advance`, `hold` and `link` require
    a single node. They block, are thread-safe, and raise `RuntimeError` if the server refuses.
    """

    url: str
    """Base URL of the first node, for `Client`."""
    urls: list[str]
    """Base URLs of all nodes."""
    pids: list[int]
    """The initial process IDs of the nodes. A killed node restarts after a second with a new ID."""

    def __init__(self, nodes: int = 1, *, binary: str | None = None) -> None:
        """Start 1, 3 or 5 nodes and wait until they are ready.

        The executable is `binary`, `$HOLDFAST_BIN` or `holdfast` on the `PATH`, in that order.
        Raises `FileNotFoundError` if there is none, and `RuntimeError` if it fails to start.
        """
        found = binary or os.environ.get("HOLDFAST_BIN") or shutil.which("holdfast")
        if not found:
            raise FileNotFoundError("holdfast executable not found; set HOLDFAST_BIN to its path")
        self._pid = os.getpid()
        self._secret = secrets.token_hex() if nodes == 1 else ""
        output = self._start(found, nodes)
        if len(self.urls) < nodes:
            self._terminate()
            raise RuntimeError(f"holdfast dev did not start:\n{output}")
        self.url = self.urls[0]
        self._reader = threading.Thread(target=self._drain, daemon=True)
        self._reader.start()

    def _start(self, binary: str, nodes: int) -> str:
        self.pids, self.urls = [], []
        flags = ["--temporary", "--client-port", "0", "--until-stdin-ends"]
        self._process = subprocess.Popen(
            [binary, "dev", *flags, "--nodes", str(nodes)],
            stdin=subprocess.PIPE,  # The pipe closes even if this process is killed.
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env={**os.environ, "HOLDFAST_DEV_CONTROLS": self._secret},
            start_new_session=True,  # Ctrl-C reaches only the tests, which then call stop().
        )
        assert self._process.stdout is not None
        output = ""
        for line in self._process.stdout:
            output += line
            row = re.match(r"n\d+\s+(\d+)\s+(http://\S+)", line)
            if row:
                self.pids.append(int(row[1]))
                self.urls.append(row[2])
            if len(self.urls) == nodes:
                break
        return output

    def _drain(self) -> None:
        assert self._process.stdout is not None
        for _ in self._process.stdout:
            pass

    def _terminate(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            self._process.send_signal(signal.SIGTERM)
        try:
            self._process.wait(STOP_TIMEOUT)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        assert self._process.stdin is not None
        self._process.stdin.close()

    def advance(self, duration: Seconds) -> None:
        """Move the server's time forward by a number of seconds or a `timedelta`.

        On return, the leases, minimum and maximum holds, wait limits and lock delays in that period
        have ended, in order. Clients learn of that moments later.

        Connected clients keep their sessions. A session whose client is cut off or has exited, and
        a detached grant, expire after their TTL. The clocks of clients do not move, so a handle's
        `remaining` can be too long afterwards.
        """
        self._control("advance", ms=f"{to_seconds(duration, 'duration') * 1000:.0f}")

    def hold(self, name: str, *, shared: bool = False, namespace: str = "") -> Hold:
        """Acquire a lock as another client. Fails if the lock is not free."""
        mode = "true" if shared else "false"
        return Hold(self, self._control("hold", name=name, shared=mode, namespace=namespace))

    def link(self) -> Link:
        """Return a new route to the server, which the test can cut."""
        link = Link(self)
        link.restore()  # Without the controls, this fails more clearly than a client would.
        return link

    def _control(self, control: str, /, **query: str) -> str:
        connection = http.client.HTTPConnection(urlsplit(self.url).netloc, timeout=CONTROL_TIMEOUT)
        with contextlib.closing(connection):
            headers = {"Authorization": f"Bearer {self._secret}"}
            connection.request("POST", f"/dev/{control}?{urlencode(query)}", headers=headers)
            response = connection.getresponse()
            text = response.read().decode().strip()
        if response.status == http.client.NOT_FOUND:
            raise RuntimeError(
                "the test controls require a single node, "
                "and a holdfast executable as new as this SDK"
            )
        if response.status != http.client.OK:
            raise RuntimeError(text)
        return text

    def stop(self) -> None:
        """Stop the cluster and delete its data. Does nothing in a forked child."""
        if self._pid != os.getpid():
            return
        self._terminate()
        self._reader.join()
        assert self._process.stdout is not None
        self._process.stdout.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.stop()


class Hold:
    """A lock that `Server.hold` has acquired. A `with` statement releases it."""

    def __init__(self, server: Server, session: str) -> None:
        """@private"""
        self._server, self._session = server, session

    def release(self) -> None:
        """Release the lock. This is idempotent."""
        self._server._control("release", session=self._session)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


class Link:
    """A route to the server that a test can cut. `Server.link` creates one."""

    url: str
    """Base URL for the clients that use this link."""

    def __init__(self, server: Server) -> None:
        """@private"""
        self._server, self._name = server, secrets.token_hex(8)
        self.url = f"{server.url}/links/{self._name}"

    def cut(self) -> None:
        """Delay all traffic of the link's clients until `restore` is called.

        Their handles are at risk after half the TTL in real time, and lost after the whole TTL in
        real or advanced time.
        """
        self._server._control("cut", link=self._name)

    def restore(self) -> None:
        """Reconnect the link's clients."""
        self._server._control("restore", link=self._name)


__all__ = ["Hold", "Link", "Server"]
