"""Leader discovery and failover on a real three-node cluster."""

import asyncio
import os
import signal
import subprocess
import threading

from conftest import eventually
from holdfast import AsyncClient, Client
from holdfast.testing import Server


def url_of(cluster: Server, node_id: str) -> str:
    """The IDs have the form n1-SUFFIX."""
    return cluster.urls[int(node_id[1]) - 1]


def get_leader(cluster: Server, client: Client) -> str:
    return url_of(cluster, client.admin.status().leader_id)


def pid_of(cluster: Server, url: str) -> int:
    return cluster.pids[cluster.urls.index(url)]


def test_locks_and_waits_survive_leader_crash(cluster: Server) -> None:
    with Client(*cluster.urls) as client, Client(*cluster.urls) as other:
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
        thread.join(30)
        assert not thread.is_alive()
        assert results[0] > handle.token


def test_client_discovers_leader_through_follower(cluster: Server) -> None:
    with Client(*cluster.urls) as client:
        lead = get_leader(cluster, client)
        (follower, *_) = [u for u in cluster.urls if u != lead]
        with Client(follower) as one:
            with one.lock("x") as handle:
                assert handle.held
            transport = one._core._router.seed
            assert transport is not None
            eventually(lambda: transport._leader is not None and transport._leader.base == lead)
        transfer = [os.environ["HOLDFAST_BIN"], "cluster", "transfer", "--endpoints", lead]
        subprocess.run(transfer, check=True, capture_output=True)
        with client.lock("x"):
            pass


async def test_acquires_execute_exactly_once_across_failover(cluster: Server) -> None:
    """Retries must neither duplicate a grant nor leak one."""
    async with AsyncClient(*cluster.urls) as client:
        tokens: list[int] = []

        async def loop(i: int) -> None:
            for _ in range(10):
                async with client.lock(f"n/{i % 8}") as handle:
                    handle.check()
                    tokens.append(handle.token)

        tasks = [asyncio.create_task(loop(i)) for i in range(32)]
        status = await client.admin.status()
        url = url_of(cluster, status.leader_id)
        os.kill(pid_of(cluster, url), signal.SIGKILL)
        await asyncio.gather(*tasks)
        assert len(set(tokens)) == 320
        assert [x async for x in client.list_locks("n")] == []
