"""Numbered permits and pools (HF-11.41)."""

import asyncio
from dataclasses import replace
from typing import Any

import pytest

from conftest import TTL, connect_async, eventually, fails_with
from holdfast import Client, LostError, Reason, _protoconv
from holdfast._api import detached
from holdfast._session import requests


def test_slots_are_preferred_and_then_lowest(client: Client, name: str) -> None:
    with client.semaphore(name, 5, take=2, numbered=True, prefer_slots=[3]) as handle:
        assert handle.slots == (0, 3)
        with client.semaphore(name, 5) as plain:
            assert plain.slots == ()
        grant = client.acquire_detached(client.semaphore(name, 5, numbered=True), ttl=TTL)
        assert grant.slots == (1,)
        client.release_detached(grant.ref)


def test_pool_gives_each_item_once_and_prefers_its_last(client: Client, name: str) -> None:
    items = ["red", "green"]
    first, second = client.pool(name, items), client.pool(name, items)
    items.clear()
    with first as (red, _):
        green, handle = second.acquire()
        assert (red, green, handle.slots) == ("red", "green", (1,))
        assert second.try_acquire() is None
        handle.release()
    with client.declare(second), second as (item, _):
        assert item == "green"
    with client.lock_all(name + "-lock", second) as both:
        assert second.items[both.slots[0]] == "green"


def test_items_need_not_be_hashable(client: Client, name: str) -> None:
    with client.pool(name, [{"serial": 1}, {"serial": 2}]) as (item, _):
        assert item == {"serial": 1}


def test_bad_arguments(client: Client) -> None:
    for items in ([], ["a", "b", "a"], "ab", b"ab", {"a", "b"}, 2, None):
        with fails_with(Reason.INVALID_ARGUMENT, "items"):
            client.pool("a", items)
    for slots in (1, [-1], "1", [1.0]):
        with fails_with(Reason.INVALID_ARGUMENT, "prefer_slots"):
            client.semaphore("a", 2, numbered=True, prefer_slots=slots)
    with fails_with(Reason.INVALID_ARGUMENT, "numbered"):
        client.semaphore("a", 2, prefer_slots=[1])


@pytest.mark.parametrize(
    ("change", "reason", "text"),
    [
        ({"numbered": False}, Reason.INTERNAL, "does not support numbered"),
        ({"permits": 9, "slots": (8,)}, Reason.PERMITS_MISMATCH, "slot 8"),
    ],
    ids=["older server", "slot outside the list"],
)
def test_unusable_grant_is_released(
    client: Client, name: str, monkeypatch: pytest.MonkeyPatch, change: Any, reason: Reason, text: str
) -> None:
    def changed(claims: Any) -> Any:
        return _protoconv.claims_to_proto([replace(claim, **change) for claim in claims])

    monkeypatch.setattr(requests, "claims_to_proto", changed)
    monkeypatch.setattr(detached, "claims_to_proto", changed)
    pool = client.pool(name, ["red"])
    for acquire in (pool.acquire, pool.__enter__):
        with fails_with(reason, text):
            acquire()
        eventually(lambda: not client.get_lock(name).holders)
    if reason is Reason.INTERNAL:
        with fails_with(reason, text):
            client.acquire_detached(pool)
        assert not client.get_lock(name).holders


async def test_tasks_share_a_pool(url: str, name: str) -> None:
    in_use: set[str] = set()

    async def use() -> None:
        async with pool as (item, _):
            assert item not in in_use
            in_use.add(item)
            await asyncio.sleep(0.01)
            in_use.remove(item)

    async with connect_async(url) as client:
        pool = client.pool(name, ["a", "b", "c"], cancel_on_loss=True)
        await asyncio.gather(*(use() for _ in range(12)))
        _, handle = await pool.try_acquire()
        await handle.release()
        with pytest.raises(LostError):
            async with pool as (_, handle):
                await client.admin.revoke_grant(handle.ref)
                await asyncio.sleep(20)
                pytest.fail("the task was not cancelled")
