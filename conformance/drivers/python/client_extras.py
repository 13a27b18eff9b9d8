"""The actions of the `Extra` command that need only a client. Each returns the cells of its row."""

import asyncio
import gc
import threading
from collections.abc import Iterator
from typing import Any

from flavors import is_async, resolve

import holdfast

RESIGN_AFTER = 1.0  # seconds


async def abandon(client: Any) -> dict[str, str]:
    held = (await resolve(client.lock("abandoned").acquire())).held
    gc.collect()
    return {"acquired": str(held).lower()}


async def withdraw(client: Any) -> dict[str, str]:
    election = client.election("scheduler")

    async def resign_later() -> None:
        await asyncio.sleep(RESIGN_AFTER)
        await election.resign()

    try:
        if is_async(client):
            await asyncio.gather(election.campaign(), resign_later())
        else:
            threading.Timer(RESIGN_AFTER, election.resign).start()
            election.campaign()
    except holdfast.HoldfastError as e:
        return {"campaign": e.reason.value}
    return {"campaign": "granted"}


async def lazy(client: Any) -> dict[str, str]:
    def items() -> Iterator[int]:
        return (n for n in range(3))

    async def async_items() -> Iterator[int]:
        return items()

    try:
        await resolve(client.locked("lazy")(async_items if is_async(client) else items)())
    except TypeError:
        return {"refused": "true"}
    return {"refused": "false"}


CLIENT_EXTRAS = {"abandon": abandon, "withdraw": withdraw, "lazy": lazy}
