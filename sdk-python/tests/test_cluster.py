"""Failover on a three-node test server."""

import os
import signal
import threading

import pytest

from conftest import connect, eventually
from holdfast import Client
from holdfast.testing import Server

pytestmark = pytest.mark.realtime


def url_of(cluster: Server, node_id: str) -> str:
    """The IDs have the form n1-SUFFIX."""
    return cluster.urls[int(node_id[1]) - 1]


def get_leader(cluster: Server, client: Client) -> str:
    return url_of(cluster, client.admin.status().leader_id)


def pid_of(cluster: Server, url: str) -> int:
    return cluster.pids[cluster.urls.index(url)]


def test_locks_and_waits_survive_leader_crash(cluster: Server) -> None:
    with connect(*cluster.urls) as client, connect(*cluster.urls) as other:
        with client.lock("a") as handle:
            results: list[int] = []

            def wait() -> None:
                with other.lock("a") as granted:
                    results.append(granted.token)

            thread = threading.Thread(target=wait)
            thread.start()
            eventually(lambda: client.get_lock("a").waiters_total == 1)
            os.kill(pid_of(cluster, get_leader(cluster, client)), signal.SIGKILL)
            for i in range(20):
                with client.lock(f"b/{i}"):
                    handle.check()
            assert handle.held
            assert client.get_lock("a").holders[0].grant.token == handle.token
            assert client.get_lock("a").waiters_total == 1
        thread.join(120)
        assert not thread.is_alive()
        assert results[0] > handle.token
