"""Benchmarks the speedup from batching, and the cost of holding many leases.

    python bench.py [seconds]

Uses $HOLDFAST_ENDPOINTS, or else starts a temporary server.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import statistics
import sys
import time

import holdfast
from holdfast.testing import Server

LOOPS = 64
ROUNDS = 5
LEAST = 5.0  # required throughput of LOOPS tasks relative to one
HELD = 5000
LEFT_LEAST = 0.5


async def batching(endpoints: list[str], seconds: float) -> bool:
    """Compare 1 and 64 tasks. Rounds alternate, so that background load affects both equally."""
    rates: dict[int, list[float]] = {1: [], LOOPS: []}
    async with holdfast.AsyncClient(*endpoints) as client:
        await measure(client, LOOPS, seconds / 10)  # warm-up
        for _ in range(ROUNDS):
            for loops, found in rates.items():
                found.append(await measure(client, loops, seconds / ROUNDS / 2))
    for loops, found in rates.items():
        least, middle, most = min(found), statistics.median(found), max(found)
        sys.stdout.write(
            f"{loops:3} loops: {middle:7.0f} operations a second ({least:.0f} to {most:.0f})\n"
        )
    times = statistics.median(rates[LOOPS]) / statistics.median(rates[1])
    sys.stdout.write(f"{times:.1f} times as many; at least {LEAST:.0f} are wanted\n")
    return times >= LEAST


async def growth(endpoints: list[str], seconds: float) -> bool:
    """Compare a client that holds many leases with one that holds none."""
    async with holdfast.AsyncClient(*endpoints) as bare, holdfast.AsyncClient(*endpoints) as full:
        for i in range(HELD):
            await full.lock(f"bench/held/{i}").acquire(lease=3600)
        turn = seconds / ROUNDS / 2
        left = statistics.median(
            [await alone(full, turn) / await alone(bare, turn) for _ in range(ROUNDS)]
        )
    sys.stdout.write(f"holding {HELD} leases: {left:.2f} of it; at least {LEFT_LEAST} are wanted\n")
    return left >= LEFT_LEAST


async def alone(client: holdfast.AsyncClient, seconds: float) -> float:
    """Return one task's acquires per second. Each grant has the session's earliest deadline."""
    locks = 0
    started = time.monotonic()
    while time.monotonic() < started + seconds:
        await (await client.lock("bench/alone").acquire(max_hold=0.9)).release()
        locks += 1
    return locks / (time.monotonic() - started)


async def measure(client: holdfast.AsyncClient, loops: int, seconds: float) -> float:
    """Return operations per second, counting acquires and releases separately."""
    operations = 0
    started = time.monotonic()

    async def loop(i: int) -> None:
        nonlocal operations
        while time.monotonic() < started + seconds:
            async with client.lock(f"bench/{i}").hold():
                pass
            operations += 2

    await asyncio.gather(*(loop(i) for i in range(loops)))
    return operations / (time.monotonic() - started)


if __name__ == "__main__":
    with contextlib.ExitStack() as stack:
        given = os.environ.get("HOLDFAST_ENDPOINTS")
        urls = given.split(",") if given else stack.enter_context(Server()).urls
        each = float(sys.argv[1]) if len(sys.argv) > 1 else 10.0
        enough = [asyncio.run(part(urls, each)) for part in (batching, growth)]
    sys.exit(0 if all(enough) else 1)
