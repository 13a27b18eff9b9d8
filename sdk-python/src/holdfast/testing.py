"""A real server for the tests of your code, ready in a fraction of a second.

    @pytest.fixture(scope="session")
    def holdfast_url():
        with holdfast.testing.Server() as server:
            yield server.url

It needs the `holdfast` executable. Give every test names or a namespace of its own, and one server
serves them all.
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

STOP_MOST = 20.0  # seconds until a server is killed: longer than it waits for its nodes


class Server:
    """`holdfast dev`: one node or several on 127.0.0.1, with data that goes away at the end.

    If this process is killed, the nodes end too.
    """

    url: str
    """Base URL of the first node, for `Client`."""
    urls: list[str]
    """Base URLs of all nodes."""
    pids: list[int]
    """Process ids of the nodes. One that is killed is started again after a second, as another."""

    def __init__(self, nodes: int = 1, *, binary: str | None = None) -> None:
        """Start 1, 3 or 5 nodes, and wait until they serve.

        The executable is `binary`, or that named by `HOLDFAST_BIN`, or `holdfast` on the `PATH`.
        """
        found = binary or os.environ.get("HOLDFAST_BIN") or shutil.which("holdfast")
        if not found:
            raise FileNotFoundError("holdfast: no executable; set HOLDFAST_BIN to where it is")
        self._pid = os.getpid()
        said = self._start(found, nodes)
        if len(self.urls) < nodes:
            self._end()
            raise RuntimeError(f"holdfast dev did not start:\n{said}")
        self.url = self.urls[0]
        self._reader = threading.Thread(target=self._drain, daemon=True)
        self._reader.start()

    def _start(self, binary: str, nodes: int) -> str:
        self.pids, self.urls = [], []
        own = ["--temporary", "--client-port", "0", "--until-stdin-ends"]
        self._process = subprocess.Popen(
            [binary, "dev", *own, "--nodes", str(nodes)],
            stdin=subprocess.PIPE,  # ends with this process, however that ends
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,  # Ctrl-C is for the tests, which then stop it
        )
        assert self._process.stdout is not None
        said = ""
        for line in self._process.stdout:
            said += line
            row = re.match(r"n\d+\s+(\d+)\s+(http://\S+)", line)
            if row:
                self.pids.append(int(row[1]))
                self.urls.append(row[2])
            if len(self.urls) == nodes:
                break
        return said

    def _drain(self) -> None:
        assert self._process.stdout is not None
        for _ in self._process.stdout:
            pass

    def _end(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            self._process.send_signal(signal.SIGTERM)
        try:
            self._process.wait(STOP_MOST)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        assert self._process.stdin is not None
        self._process.stdin.close()

    def stop(self) -> None:
        """Stop it, and remove its data. In the child of a fork it does nothing."""
        if self._pid != os.getpid():
            return
        self._end()
        self._reader.join()
        assert self._process.stdout is not None
        self._process.stdout.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        e: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.stop()


__all__ = ["Server"]
