"""The pytest fixtures of Holdfast. See `holdfast.testing`.

pytest loads this module in every run. It is outside the `holdfast` package, and imports that only
when a test uses a fixture, so that it neither slows other runs nor precedes their coverage tools.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from holdfast import Client
    from holdfast.testing import Link, Server


@pytest.fixture
def holdfast_server() -> Iterator[Server]:
    """A new Holdfast server, which can hold locks and advance time."""
    from holdfast.testing import Server

    with Server() as server:
        yield server


@pytest.fixture
def holdfast_link(holdfast_server: Server) -> Link:
    """A route to holdfast_server that the test can cut and restore."""
    return holdfast_server.link()


@pytest.fixture
def holdfast_client(holdfast_link: Link) -> Iterator[Client]:
    """A client that reaches holdfast_server through holdfast_link."""
    from holdfast import Client

    client = Client(holdfast_link.url)
    yield client
    try:
        holdfast_link.restore()
    finally:
        client.close(release=True)
