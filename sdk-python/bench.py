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
MIN_SPEEDUP = 5.0  # required throughput of LOOPS tasks relative to one
HELD = 5000
MIN_RELATIVE_RATE = 0.5


async def batching(endpoints: list[str], seconds: float) -> bool:
    """Compare 1 and 64 tasks. Rounds alternate, so that background load affects both equally."""
    rates: dict[int, list[float]] = {1: [], LOOPS: []}
    async with holdfast.AsyncClient(*endpoints) as client:
        await measure(client, LOOPS, seconds / 10)  # warm-up
        for _ in range(ROUNDS):
            for loops, samples in rates.items():
                samples.append(await measure(client, loops, seconds / ROUNDS / 2))
    for loops, samples in rates.items():
        low, median, high = min(samples), statistics.median(samples), max(samples)
        sys.stdout.write(f"{loops:3} loops: {median:7.0f} ops/s ({low:.0f} to {high:.0f})\n")
    speedup = statistics.median(rates[LOOPS]) / statistics.median(rates[1])
    sys.stdout.write(f"speedup: {speedup:.1f}x (required: {MIN_SPEEDUP:.0f}x)\n")
    return speedup >= MIN_SPEEDUP


async def many_leases(endpoints: list[str], seconds: float) -> bool:
    """Compare a client that holds many leases with one that holds none."""
    async with holdfast.AsyncClient(*endpoints) as empty, holdfast.AsyncClient(*endpoints) as full:
        for i in range(HELD):
            await full.lock(f"bench/held/{i}").acquire(lease=3600)
        duration = seconds / ROUNDS / 2
        ratio = statistics.median(
            [
                await serial_rate(full, duration) / await serial_rate(empty, duration)
                for _ in range(ROUNDS)
            ]
        )
    sys.stdout.write(f"holding {HELD} leases: {ratio:.2f}x (required: {MIN_RELATIVE_RATE}x)\n")
    return ratio >= MIN_RELATIVE_RATE


async def serial_rate(client: holdfast.AsyncClient, seconds: float) -> float:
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
        configured = os.environ.get("HOLDFAST_ENDPOINTS")
        urls = configured.split(",") if configured else stack.enter_context(Server()).urls
        duration = float(sys.argv[1]) if len(sys.argv) > 1 else 10.0
        passed = [asyncio.run(benchmark(urls, duration)) for benchmark in (batching, many_leases)]
    sys.exit(0 if all(passed) else 1)
