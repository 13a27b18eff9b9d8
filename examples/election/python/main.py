"""Leader election: three candidates lead in sequence while an observer watches.

    python election/python/main.py     against http://127.0.0.1:7480, or $HOLDFAST_ENDPOINTS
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
        led = 0
        async for leader in client.election(ELECTION).observe():
            led += 1
            print(f"leader {led} of {CANDIDATES}")
            seen[leader.value].set()
            if led == CANDIDATES:
                break
        await asyncio.gather(*campaigns)
    print("every candidate has led")


async def campaign(name: str, done: asyncio.Event) -> None:
    """Become the leader, and resign when the work is done."""
    async with holdfast.AsyncClient(*ENDPOINTS) as client:
        election = client.election(ELECTION)
        async with await election.campaign(name) as lead:
            ends = [asyncio.create_task(done.wait()), asyncio.create_task(lead.lost.wait())]
            await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)  # Also stop on a loss.
            for end in ends:
                end.cancel()


if __name__ == "__main__":
    asyncio.run(main())
