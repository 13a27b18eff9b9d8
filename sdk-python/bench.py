"""Generates the Python SDK's load for `make bench`.

For each input line "CALLERS MILLISECONDS", it prints the number of acquires and releases completed.
"""

from __future__ import annotations

import asyncio
import os
import sys
import time

import holdfast


async def loop(client: holdfast.AsyncClient, name: str, end: float) -> int:
    """Acquire and release a lock until `end`, and return the number of operations."""
    operations = 0
    while time.monotonic() < end:
        await (await client.lock(name).acquire()).release()
        operations += 2
    return operations


async def main() -> None:
    """Run one measurement for each input line."""
    async with holdfast.AsyncClient(*os.environ["HOLDFAST_ENDPOINTS"].split(",")) as client:
        while line := await asyncio.to_thread(sys.stdin.readline):
            callers, milliseconds = map(int, line.split())
            end = time.monotonic() + milliseconds / 1000
            loops = (loop(client, f"bench/python-{i}", end) for i in range(callers))
            sys.stdout.write(f"{sum(await asyncio.gather(*loops))}\n")
            sys.stdout.flush()


if __name__ == "__main__":
    asyncio.run(main())
