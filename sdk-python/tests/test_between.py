"""Proxies that stand between a client and its nodes, and nodes that are newer than the client."""

from __future__ import annotations

import logging
import time

import pytest

import holdfast
from holdfast._convert import name_in
from holdfast._gen.holdfast.v1 import lock_pb, types_pb
from holdfast._node import Clients
from holdfast._transport import Kind, Transport
from nodes import Node, ok


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("status", [401, 403, 404])
async def test_calls_leave_an_endpoint_that_refuses(status: int, stream: bool) -> None:
    """HF-11.7: a proxy in front of one node may reject calls that other nodes accept."""

    async def refuses(body: bytes) -> tuple[int, str, bytes]:
        return status, "text/html", b"not this way"

    async def ask(n: Clients) -> object:
        return await n.lock.get_lock(lock_pb.GetLockRequest(name="a"))

    nodes = [Node(), Node()]
    nodes[0].answer = refuses
    urls = [await n.begin() for n in nodes]
    nodes[1].answer = ok(leader=urls[0])  # The leader hint points back to the first node.
    log = logging.getLogger("test")
    transport = Transport(urls, clock=time.monotonic_ns, log=log, follow=True, tls=None)
    try:
        renewal = Kind(control=True, bypass=True)
        watch = transport.stream(lambda n: n.lock.watch_locks(lock_pb.WatchLocksRequest()))
        with pytest.raises(holdfast.HoldfastError):
            await (anext(watch) if stream else transport.once(renewal, ask))
        for _ in range(2):
            await transport.once(renewal, ask)
    finally:
        transport.close()
        for n in nodes:
            await n.end()


def test_acquire_that_no_node_takes_is_not_sent(url: str, name: str) -> None:
    """A proxy's rejection could look like a transient failure and be retried forever."""
    with holdfast.Client(url) as c, pytest.raises(holdfast.InvalidArgumentError, match="be sent"):
        c.lock(name).acquire(metadata="x" * 2**20)


def test_value_of_a_newer_contract_is_its_number() -> None:
    assert name_in(types_pb.EndReason(99)) == "99"
