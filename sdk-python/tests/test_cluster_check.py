"""HF-11.13: endpoints of different clusters are reported although each of them works."""

import re

import pytest

from conftest import fails_with
from holdfast import AsyncClient, Reason
from network import Network
from nodes import FakeNode, ok


async def test_the_error_names_endpoints_and_clusters(
    network: Network, caplog: pytest.LogCaptureFixture
) -> None:
    a, b = FakeNode(network), FakeNode(network)
    a.handler, b.handler = ok(cluster="c-a"), ok(cluster="c-b")
    message = f"endpoints belong to different clusters: {a.url} is in c-a, {b.url} is in c-b"
    async with AsyncClient(a.url, b.url) as client:
        with fails_with(Reason.FORKED, match=re.escape(message)):
            await client.acquire_detached("a")
    assert message in caplog.text
