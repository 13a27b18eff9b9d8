"""HF-11.7: the failover monitor works after a fork and under gevent, and ends with its client."""

from __future__ import annotations

import socket
import subprocess
import sys

import pytest

PROGRAM = """
import os, sys
import holdfast
from holdfast._transport import transport as transport_module

object.__setattr__(transport_module.READ, "timeout", 0)  # only the monitor can end an attempt
with holdfast.Client(*sys.argv[1:]) as client:
    client.get_lock("a")
    if os.fork() == 0:
        client.get_lock("a")  # the child starts at the first endpoint again
        print("child", flush=True)
        os._exit(0)
    os.wait()
print("parent")
"""


@pytest.mark.parametrize("prelude", ["", "from gevent import monkey; monkey.patch_all()"])
def test_parent_and_child_leave_a_frozen_endpoint(url: str, prelude: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        endpoints = [f"127.0.0.1:{frozen.getsockname()[1]}", url]
        command = [sys.executable, "-Wignore::DeprecationWarning", "-c", prelude + PROGRAM]
        done = subprocess.run(
            [*command, *endpoints], capture_output=True, text=True, timeout=60, check=False
        )
    assert (done.stdout.split(), done.stderr) == (["child", "parent"], "")
