"""Each address of a host name is an endpoint (HF-11.39)."""

import asyncio
import socket
import threading
from collections.abc import AsyncIterator, Iterator
from typing import Any
from urllib.parse import urlsplit

import pytest

from conftest import connect
from holdfast import Client, UnavailableError
from holdfast._transport import resolver
from holdfast._transport.call import CallPolicy
from holdfast._transport.endpoint import Endpoint
from network import Network
from nodes import FakeNode, TransportHarness, hang, ok
from simulation import Simulation

ONE, TWO = "127.0.0.1", "127.0.0.2"
SHUFFLED = resolver._shuffled


class DNS:
    """Resolves every name to `addresses`, in that order, once `answering` is set."""

    def __init__(self) -> None:
        self.addresses = [ONE]
        self.answering = threading.Event()
        self.answering.set()
        self.lookups = 0

    def __call__(self, host: str, port: int, *_: Any, **__: Any) -> list[Any]:
        self.lookups += 1
        self.answering.wait()
        if not self.addresses:
            raise socket.gaierror(socket.EAI_AGAIN, "the resolver is down")
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (a, port)) for a in self.addresses]


@pytest.fixture
def dns(monkeypatch: pytest.MonkeyPatch) -> Iterator[DNS]:
    fake = DNS()
    monkeypatch.setattr(socket, "getaddrinfo", fake)
    monkeypatch.setattr(resolver, "_shuffled", lambda addresses: addresses)
    yield fake
    fake.answering.set()


@pytest.fixture
async def env(network: Network, dns: DNS) -> AsyncIterator[TransportHarness]:
    """A transport for one name, and a node on each of the addresses ONE and TWO."""
    nodes = [FakeNode(network, address, 7480) for address in (ONE, TWO)]
    harness = TransportHarness(nodes, ["http://locks.test:7480"])
    yield harness
    harness.transport.close()


async def look_up(env: TransportHarness, dns: DNS, *addresses: str) -> list[Endpoint]:
    """Change the name's addresses, and return its endpoints once the transport has seen that."""
    dns.addresses = list(addresses)
    env.transport.endpoints.configured[0].refresh_addresses()
    await asyncio.sleep(resolver.MIN_LOOKUP_INTERVAL + 0.001)
    return env.transport.endpoints.configured


def test_addresses_are_shuffled_within_family() -> None:
    orders = {tuple(SHUFFLED(["10.0.0.1", "fd00::1", "10.0.0.2"])) for _ in range(100)}
    assert orders == {("10.0.0.1", "10.0.0.2", "fd00::1"), ("10.0.0.2", "10.0.0.1", "fd00::1")}
    assert SHUFFLED(["::1", ONE]) == [ONE, "::1"]


async def test_silent_address_costs_one_attempt(env: TransportHarness, dns: DNS) -> None:
    dns.addresses, env.nodes[0].handler = [ONE, TWO], hang
    env.nodes[1].handler = ok(leader=env.urls[0])  # The shared name must not lead back.
    with pytest.raises(UnavailableError):
        await env.get(CallPolicy(timeout=0.2))
    for control in (False, True, False):
        await env.get(CallPolicy(control=control))
    assert env.nodes[1].calls == 3
    assert f"host: {urlsplit(env.urls[0]).netloc}".encode() in env.nodes[1].last_header.lower()


async def test_refusing_address_costs_no_attempt(env: TransportHarness, dns: DNS) -> None:
    dns.addresses = ["127.0.0.3", TWO]
    await env.get()
    assert env.nodes[1].calls == 1


async def test_leader_hint_selects_an_address(env: TransportHarness, dns: DNS) -> None:
    dns.addresses = [ONE, TWO]
    env.nodes[0].handler = ok(leader=env.urls[0].replace("locks.test", TWO))
    for _ in range(3):
        await env.get()
    assert [node.calls for node in env.nodes] == [1, 2]


async def test_changed_address_is_followed(env: TransportHarness, dns: DNS) -> None:
    renewal = CallPolicy(control=True, sticky=True)
    await env.get(renewal)
    await look_up(env, dns, TWO)
    await env.get(renewal)
    assert [node.calls for node in env.nodes] == [1, 1]
    assert [endpoint.address for endpoint in await look_up(env, dns, TWO)] == [TWO]


async def test_wrong_answer_does_not_cut_off_a_working_address(env: TransportHarness, dns: DNS) -> None:
    await env.get()
    await look_up(env, dns, "127.0.0.3")
    await env.get()
    await look_up(env, dns, "127.0.0.3")
    await env.get()
    assert env.nodes[0].calls == 3


async def test_failures_cause_one_lookup_per_interval(env: TransportHarness, dns: DNS) -> None:
    dns.addresses = []
    for _ in range(3):
        with pytest.raises(UnavailableError, match=r"cannot resolve locks\.test"):
            await env.get()
    assert dns.lookups == 1


@pytest.mark.parametrize("outage", ["fails", "hangs"])
def test_calls_need_no_resolver(
    simulation: Simulation, url: str, other: Client, name: str, dns: DNS, outage: str
) -> None:
    with connect(url.replace(ONE, "localhost"), ttl=120, follow_leader=False) as client:
        handle, before = client.lock(name).acquire(), dns.lookups
        dns.addresses = []
        if outage == "hangs":
            dns.answering.clear()
        simulation.advance(120 / 3)
        assert dns.lookups > before  # Names are also resolved while nothing fails.
        engine, router = client._core.start()
        engine.call_soon(router.seed.endpoints.configured[0].drain)  # Each call must connect.
        handle.release()
        assert not other.get_lock(name).holders
        client.lock(name).acquire().release()
