"""Leader election: three candidates lead in sequence while an observer watches.

Connects to $HOLDFAST_ENDPOINTS (default: http://127.0.0.1:7480). Run it with:

    python election/python/main.py
"""

import asyncio
import os

import holdfast

ENDPOINTS = os.environ.get("HOLDFAST_ENDPOINTS", "http://127.0.0.1:7480").split(",")
ELECTION = "jobs/scheduler"
CANDIDATES = 3


async def main() -> None:
    # Each leader resigns after the observer has seen it.
    seen = {f"candidate-{i}": asyncio.Event() for i in range(CANDIDATES)}
    async with holdfast.AsyncClient(*ENDPOINTS) as client:
        campaigns = [asyncio.create_task(campaign(name, event)) for name, event in seen.items()]
        count = 0
        async for leader in client.election(ELECTION).observe():
            count += 1
            print(f"leader {count} of {CANDIDATES}")
            seen[leader.value].set()
            if count == CANDIDATES:
                break
        await asyncio.gather(*campaigns)
    print("all candidates have served as leader")


async def campaign(name: str, done: asyncio.Event) -> None:
    """Become the leader, and resign when the work is done."""
    async with holdfast.AsyncClient(*ENDPOINTS) as client:
        election = client.election(ELECTION)
        async with await election.campaign(name) as handle:
            # Stop working if leadership is lost.
            waits = [asyncio.create_task(done.wait()), asyncio.create_task(handle.lost.wait())]
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            for wait in waits:
                wait.cancel()


if __name__ == "__main__":
    asyncio.run(main())
