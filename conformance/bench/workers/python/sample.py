"""A request and its measurement."""

import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager

PERMITS = 1000
FILLERS = 32  # callers that acquire the locks of a close


class Sample:
    def __init__(self, line: str) -> None:
        self.operation, size, milliseconds, self.name = line.split()
        self.size = int(size)
        self.window = int(milliseconds) / 1000
        self.children = [f"{self.name}/{i}" for i in range(self.size)]
        self.steps = self._elapsed = self._cpu = 0

    @contextmanager
    def timed(self) -> Iterator[float]:
        """Measure a block, and yield the monotonic time at which the window ends."""
        cpu, start = time.process_time_ns(), time.perf_counter_ns()
        yield time.monotonic() + self.window
        self._elapsed, self._cpu = time.perf_counter_ns() - start, time.process_time_ns() - cpu

    def check_listed(self, locks: int) -> None:
        if locks != self.size:
            raise RuntimeError(f"listed {locks} locks, want {self.size}")

    def reply(self) -> None:
        sys.stdout.write(f"{self.steps} {self._elapsed} {self._cpu}\n")
        sys.stdout.flush()
