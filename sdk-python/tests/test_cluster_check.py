"""HF-11.13: endpoints of different clusters are reported although each of them works."""

import contextlib
import re

import pytest

from conftest import eventually, fails_with
from holdfast import Client, HoldfastError, Reason
from holdfast.testing import Server


def test_the_error_names_endpoints_and_clusters(caplog: pytest.LogCaptureFixture) -> None:
    with Server() as a, Server() as b, Client(a.url, b.url) as client:
        with contextlib.suppress(HoldfastError):  # on a busy machine the second response may be late
            client.acquire_detached("first")
        eventually(lambda: "endpoints belong to different clusters" in caplog.text)
        for server in (a, b):
            with fails_with(Reason.FORKED, match=re.escape(server.url) + r" is in c-\w+"):
                client.acquire_detached("a")
