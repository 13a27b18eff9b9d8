"""HF-11.7: the failover monitor works after a fork and under gevent, and ends with its client."""

from __future__ import annotations

import asyncio
import subprocess
import sys

import pytest

from holdfast._gen.holdfast.v1 import cluster_pb, lock_pb, types_pb
from nodes import TransportHarness, hang, proto

PROGRAM = """
import os, sys
import holdfast
from holdfast._transport import call

object.__setattr__(call.READ, "timeout", 0)  # only the monitor can end an attempt
with holdfast.Client(*sys.argv[1:]) as client:
    client.get_lock("answered")  # a node that has never responded causes no poll
    client.get_lock("a")
    if os.fork() == 0:
        client.get_lock("answered")  # the child starts at the first endpoint again
        client.get_lock("a")
        print("child", flush=True)
        os._exit(0)
    os.wait()
print("parent")
"""


@pytest.mark.parametrize("prelude", ["", "from gevent import monkey; monkey.patch_all()"])
async def test_parent_and_child_leave_a_frozen_endpoint(
    env: TransportHarness, prelude: str
) -> None:
    answer = proto(lock_pb.GetLockResponse(cluster=types_pb.ClusterRef(term=1)))
    elected = proto(cluster_pb.AwaitLeaderResponse(cluster=types_pb.ClusterRef(term=2)))
    frozen, leader = env.nodes[:2]
    frozen.handler = lambda body: (answer if b"answered" in body else hang)(body)
    leader.handler = lambda body: (elected if b"AwaitLeader" in leader.last_header else answer)(body)
    command = [sys.executable, "-Wignore::DeprecationWarning", "-c", prelude + PROGRAM, *env.urls[:2]]
    done = await asyncio.to_thread(
        subprocess.run, command, capture_output=True, text=True, timeout=60, check=False
    )
    assert (done.stdout.split(), done.stderr) == (["child", "parent"], "")
