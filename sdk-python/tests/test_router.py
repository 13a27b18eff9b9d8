"""Redirects between clusters. The conformance suite covers sessions and watches."""

import json
import os
import ssl
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from test_vectors import vectors

from conftest import TTL, connect, eventually, fails_with
from holdfast import Client, InvalidArgumentError, Reason, TLSFiles
from holdfast._transport.credentials import Credentials
from holdfast._transport.trust import RedirectPolicy

VECTORS = vectors("redirects.json")


@pytest.mark.parametrize("case", VECTORS["cases"], ids=lambda c: c["name"])
def test_redirect_vectors(case: dict[str, Any]) -> None:
    """HF-11.32"""
    credentials = Credentials("token" if "token" in case else "", insecure="insecure" in case)
    tls = TLSFiles("ca" if "ca" in case else None, "cert" if "certificate" in case else None)
    policy = RedirectPolicy([case["endpoint"]], case.get("trusted", ()), credentials, tls)
    targets, from_tls = case["allowed"] + case["refused"], case["endpoint"].startswith("https:")
    assert [url for url in targets if not policy.refusal(url, from_tls)] == case["allowed"]


@pytest.mark.parametrize("host", VECTORS["malformed_hosts"])
def test_malformed_trusted_host(host: str) -> None:
    with pytest.raises(InvalidArgumentError, match="trusted_hosts"):
        Client("n1:1", trusted_hosts=[host])


def test_ssl_context_needs_trusted_hosts(monkeypatch: pytest.MonkeyPatch) -> None:
    arguments = ["https://a"], (), Credentials(), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    assert RedirectPolicy(*arguments).refusal("https://b", True)
    monkeypatch.setenv("HOLDFAST_TRUSTED_HOSTS", "c, b")
    assert not RedirectPolicy(*arguments).refusal("https://b", True)


@pytest.fixture
def directory() -> Iterator[str]:
    flags = "dev --clusters 2 --temporary --client-port 0 --until-stdin-ends -o json"
    command = [os.environ["HOLDFAST_BIN"], *flags.split()]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as dev:
        assert dev.stdout is not None
        yield json.loads(dev.stdout.readline())["clusters"]["c1"][0]
        dev.communicate()


@pytest.mark.realtime
def test_sessionless_calls_follow_a_move(directory: str) -> None:
    """HF-11.30, HF-11.31"""
    with ThreadPoolExecutor() as pool, connect(directory, namespace="shop") as client:
        cluster_id = client.admin.status().cluster_id
        client.admin.freeze("a", "test")
        waiting = pool.submit(client.acquire_detached, "a", ttl=TTL)
        eventually(lambda: bool(client.get_lock("a").waiters))
        move = f"namespace move shop --to c2 --endpoints {directory}"
        subprocess.run([os.environ["HOLDFAST_BIN"], *move.split()], check=True)
        client.admin.thaw("a")
        ref = waiting.result(120).ref
        client.release_detached(ref)
        assert client.admin.status().cluster_id == cluster_id
    # A redirect is not an attempt that may have released the grant.
    with connect(directory, namespace="shop") as client, fails_with(Reason.SESSION_EXPIRED):
        client.release_detached(ref)
