"""Partition groups: one member owns four partitions, and a second takes over two of them.

Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:

    python group/python/main.py
"""

import asyncio
import os

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")


async def main() -> None:
    started: asyncio.Queue[int] = asyncio.Queue()

    async def consume(partition: int, _handle: holdfast.AsyncHandle) -> None:
        started.put_nowait(partition)
        await asyncio.Event().wait()  # The partition's work goes here, until it is cancelled.

    async with holdfast.AsyncClient(*ENDPOINTS) as client:
        members = []  # Usually one for each process.
        for share in (4, 2):
            members.append(asyncio.create_task(client.group("consumers", 4).run(consume)))
            for _ in range(share):
                await started.get()
            print(f"a member joined and started {share} partitions")
        for member in members:
            member.cancel()
        await asyncio.wait(members)


if __name__ == "__main__":
    asyncio.run(main())
