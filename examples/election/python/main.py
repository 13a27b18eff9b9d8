"""Leader election: a leader changes its value and resigns, and an observer reports each change.

Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:

    python election/python/main.py
"""

import asyncio
import os

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")


async def main() -> None:
    async with holdfast.AsyncClient(*ENDPOINTS) as client:
        election = client.election("jobs/scheduler")
        seen = asyncio.Semaphore(0)  # The leader waits for the observer at each step.

        async def schedule(_handle: holdfast.AsyncHandle) -> None:
            await seen.acquire()
            await election.proclaim("host-1 (ready)")
            await seen.acquire()  # Returning resigns.

        leading = asyncio.create_task(election.lead("host-1 (starting)", schedule))
        async for leader in election.observe():
            if leader.vacant:
                break
            print("leader:", leader.value)
            seen.release()
        print("no leader")
        await leading


if __name__ == "__main__":
    asyncio.run(main())
