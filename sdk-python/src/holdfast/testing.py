"""Starts a real Holdfast server for application tests.

    @pytest.fixture(scope="session")
    def holdfast_url():
        with holdfast.testing.Server() as server:
            yield server.url

This requires the `holdfast` executable. Tests can share one server if they use distinct lock names
or namespaces.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import signal
import subprocess
import threading
from types import TracebackType

from typing_extensions import Self

STOP_TIMEOUT = 20.0  # seconds until SIGKILL; longer than `holdfast dev` waits for its nodes


class Server:
    """A `holdfast dev` cluster on 127.0.0.1 with temporary data. Use it as a context manager.

    The nodes also exit if this process is killed.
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


__all__ = ["Server"]
