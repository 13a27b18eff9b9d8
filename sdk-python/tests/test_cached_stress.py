"""Seeded random uses of cached locks, with their real time limits. No two uses may conflict."""

import asyncio
import contextlib
import random
import threading
from collections.abc import Iterator
from typing import Any

import pytest

from conftest import connect, connect_async, eventually
from holdfast import AsyncClient, BusyError, Client

pytestmark = pytest.mark.realtime

ROUNDS = 80


class Resource:
    """Records the uses of one lock name."""

    def __init__(self) -> None:
        self._mutex = threading.Lock()
        self._users: list[bool] = []  # whether each is shared
        self._token = 0
        self.tokens: list[int] = []

    @contextlib.contextmanager
    def use(self, token: int, *, shared: bool = False) -> Iterator[None]:
        with self._mutex:
            assert not self._users or (shared and all(self._users)), "two uses overlap"
            assert token >= self._token, "a use has an older token than a previous writer"
            self._users.append(shared)
            self._token = self._token if shared else token
            self.tokens.append(token)
        try:
            yield
        finally:
            with self._mutex:
                self._users.remove(shared)


def draw(rng: random.Random) -> tuple[int, bool, dict[str, Any], float]:
    """Return the key, whether it is shared, the options and the length of a use."""
    wait = rng.choices([None, 0, 0.002], [30, 1, 1])[0]
    options = {"cached": rng.random() < 0.98, "wait": wait}
    return (
        rng.randrange(3),
        rng.random() < 0.03,
        options,
        rng.choices([0, 0.001, 0.015], [80, 19, 1])[0],
    )


def run_thread(client: Client, name: str, resources: list[Resource], seed: str) -> None:
    rng = random.Random(seed)
    for _ in range(ROUNDS):
        key, shared, options, length = draw(rng)
        lock = client.lock(f"{name}/{key}", **options)
        with (
            contextlib.suppress(BusyError),
            lock.shared() if shared else lock as handle,
            resources[key].use(handle.token, shared=shared),
        ):
            threading.Event().wait(length)


async def run_task(client: AsyncClient, name: str, resources: list[Resource], seed: str) -> None:
    rng = random.Random(seed)

    async def child(key: int, inside: Resource) -> None:
        async with client.rlock(f"{name}/{key}", cached=True) as handle:
            with inside.use(handle.token):
                await asyncio.sleep(0)

    for _ in range(ROUNDS):
        key, shared, options, length = draw(rng)
        children = 0 if shared else rng.choices([0, 1, 3], [16, 3, 1])[0]
        timeout = rng.choices([None, 0.001], [19, 1])[0]
        lock = client.lock(f"{name}/{key}", **options)
        with contextlib.suppress(BusyError, TimeoutError):
            async with asyncio.timeout(timeout), lock.shared() if shared else lock as handle:
                with resources[key].use(handle.token, shared=shared):
                    inside = Resource()
                    async with asyncio.TaskGroup() as group:
                        for _ in range(children):
                            group.create_task(child(key, inside))
                    await asyncio.sleep(length)


@pytest.mark.usefixtures("patient_recalls")
@pytest.mark.parametrize("seed", range(3))
async def test_uses_exclude_each_other(url: str, other: Client, name: str, seed: int) -> None:
    resources = [Resource() for _ in range(3)]
    with connect(url) as blocking:
        async with connect_async(url) as client:
            async with asyncio.TaskGroup() as group:
                for i in range(4):
                    args = name, resources
                    thread = asyncio.to_thread(run_thread, blocking, *args, f"{seed} thread {i}")
                    group.create_task(thread)
                    group.create_task(run_task(client, *args, f"{seed} task {i}"))
            # The clients are still open, so only the cache can have released everything.
            eventually(lambda: not list(other.list_locks(name)))
            for c in (blocking, client):
                eventually(lambda c=c: not any(s.cache._keys for s in c._core.sessions))
    assert sum(len(resource.tokens) for resource in resources) > 4 * ROUNDS


@pytest.fixture
def patient_recalls(monkeypatch: pytest.MonkeyPatch) -> None:
    """A holder on a slow machine may take over 2 seconds to respond."""
    monkeypatch.setattr("holdfast._api.recall.RECALL_TIMEOUT", 600)
