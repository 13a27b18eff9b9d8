"""The default session metadata (HF-11.19)."""

import os
import socket
import sys
from types import SimpleNamespace

import pytest

from conftest import TTL, connect
from holdfast._api.metadata import client_metadata


@pytest.mark.parametrize(
    ("main", "program"),
    [
        ({"__file__": "/srv/billing.py"}, "billing.py"),
        ({"__file__": "/srv/billing.pyz/__main__.py"}, "billing.pyz"),
        ({"__spec__": SimpleNamespace(name="shop.billing.__main__")}, "shop.billing"),
        ({"__file__": "\udcff" + "🔒" * 100}, "?" + "🔒" * 63),
        ({}, "python"),
    ],
)
def test_default_names_the_program(monkeypatch, main, program) -> None:
    monkeypatch.setitem(sys.modules, "__main__", SimpleNamespace(**main))
    monkeypatch.setattr(sys, "argv", ["secret"])
    monkeypatch.setattr(socket, "gethostname", lambda: "app-1")
    assert client_metadata(None) == f"{program}, app-1, pid {os.getpid()}"


@pytest.mark.parametrize("options", [{}, {"metadata": ""}, {"metadata": "mine"}])
def test_sessions_and_detached_grants_carry_the_metadata(url: str, name: str, options) -> None:
    expected = options.get("metadata", client_metadata(None))
    with connect(url, **options) as client:
        with client.lock(name):
            assert client.get_lock(name).holders[0].session_metadata == expected
        for nonce, metadata in [("", expected), (name, "")]:
            grant = client.acquire_detached(name, nonce=nonce, ttl=TTL)
            assert client.get_lock(name).holders[0].metadata == metadata
            client.release_detached(grant.ref)
