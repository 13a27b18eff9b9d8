"""HF-11.7: when the failover monitor leaves a node, also after a fork and under gevent."""

import asyncio
import logging
import subprocess
import sys

import pytest

from holdfast._gen.holdfast.v1 import cluster_pb, lock_pb, types_pb
from holdfast._transport.credentials import Credentials
from holdfast._transport.failover import OpenStream
from holdfast._transport.transport import Transport
from nodes import FakeNode, hang, proto

PROGRAM = """
import os, sys
import holdfast
from holdfast._transport import call

object.__setattr__(call.READ, "timeout", 0)  # only the monitor can end an attempt
with holdfast.Client(*sys.argv[1:], call_timeout=60) as client:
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


@pytest.mark.realtime
@pytest.mark.parametrize("prelude", ["", "from gevent import monkey; monkey.patch_all()"])
async def test_parent_and_child_leave_a_frozen_endpoint(prelude: str) -> None:
    answer = proto(lock_pb.GetLockResponse(cluster=types_pb.ClusterRef(term=1)))
    elected = proto(cluster_pb.AwaitLeaderResponse(cluster=types_pb.ClusterRef(term=2)))
    frozen, leader = FakeNode(None), FakeNode(None)
    frozen.handler = lambda body: (answer if b"answered" in body else hang)(body)
    leader.handler = lambda body: (elected if b"AwaitLeader" in leader.last_header else answer)(body)
    servers = [await asyncio.start_server(node.serve, "127.0.0.1", 0) for node in (frozen, leader)]
    urls = [f"127.0.0.1:{server.sockets[0].getsockname()[1]}" for server in servers]
    command = [sys.executable, "-Wignore::DeprecationWarning", "-c", prelude + PROGRAM, *urls]
    done = await asyncio.to_thread(
        subprocess.run, command, capture_output=True, text=True, timeout=120, check=False
    )
    for server in servers:
        server.close()
    assert (done.stdout.split(), done.stderr) == (["child", "parent"], "")


async def elect(
    *,
    call_at: float = 0.0,
    prompt: bool = True,
    led: bool = True,
    slow: bool = False,
    confirms: bool = False,
    follow: bool = True,
) -> dict[str, int]:
    """Report an election at 850 ms. Return the ms at which a call and the event stream end."""
    loop = asyncio.get_running_loop()
    started = loop.time()
    transport = Transport(
        ["http://127.0.0.1:1", "http://127.0.0.1:2"],
        clock=lambda: 0,
        log=logging.getLogger("test"),
        follow=follow,
        credentials=Credentials(),
    )
    node, witness = transport.endpoints.configured
    node.observe(1, leads=led)
    transport._timeout.scale = 2 if slow else 1
    times: dict[str, int] = {}

    def record(event: str) -> None:
        times.setdefault(event, round((loop.time() - started) * 1000))

    async def poll(endpoint: object, after: int, limit: float) -> types_pb.ClusterRef | None:
        if endpoint is witness:
            await asyncio.sleep(started + 0.85 - loop.time() if after == 1 else limit)
            return types_pb.ClusterRef(term=2, leader=witness.base)
        record("polled")
        if confirms:
            node.observe(2, leads=False)
        return None

    transport._failover._poll = poll
    transport._events = OpenStream(node, loop.create_future(), lambda: True)
    transport._events.moved.add_done_callback(lambda _: record("moved"))
    transport._failover.track(node)
    await asyncio.sleep(call_at)
    transport._failover.track(node, prompt=prompt).add_done_callback(lambda _: record("aborted"))
    await asyncio.sleep(3)
    transport.close()
    await asyncio.sleep(1)
    return times


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, {"aborted": 850}),
        ({"call_at": 0.4}, {"moved": 850, "polled": 850, "aborted": 900}),
        ({"prompt": False}, {"moved": 850, "polled": 850, "aborted": 1350}),
        ({"prompt": False, "follow": False}, {"polled": 850, "aborted": 1350}),
        ({"prompt": False, "confirms": True}, {"moved": 850, "polled": 850}),
        ({"led": False}, {"polled": 850, "aborted": 1350}),
        ({"slow": True}, {"polled": 850, "aborted": 1350}),
    ],
    ids=str,
)
async def test_only_a_deposed_leader_is_left_early(options: dict, expected: dict[str, int]) -> None:
    assert await elect(**options) == expected
