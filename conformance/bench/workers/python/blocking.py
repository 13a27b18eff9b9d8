"""The operations, on threads."""

import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from clients import Client
from sample import FILLERS, Sample

_threads = ThreadPoolExecutor(max_workers=1024)


def serve(connect: Callable[[], Client]) -> None:
    client = connect()
    for line in sys.stdin:
        s = Sample(line)
        if s.operation == "reconnect":
            client.close()
            client = connect()
        else:
            with ExitStack() as cleanups:
                _run(s, client, connect, cleanups)
        s.reply()
    client.close()


def _run(s: Sample, client: Client, connect: Callable[[], Client], cleanups: ExitStack) -> None:
    def cycle(client: Client, name: str) -> None:
        with client.lock(s, name):
            pass

    def another() -> Client:
        other = cleanups.enter_context(closing(connect()))
        cycle(other, s.name)
        return other

    def notify(watches: list[Callable[[], object]]) -> None:
        with client.lock(s, s.name):
            for next_grant in watches:
                next_grant()

    match s.operation:
        case "lock":
            _repeat(s, s.size, lambda i: cycle(client, s.children[i]))
        case "hot":
            _repeat(s, s.size, lambda _: cycle(client, s.name))
        case "handoff" | "election":
            others = [another() for _ in range(s.size)]
            _repeat(s, s.size, lambda i: cycle(others[i], s.name))
        case "reentry":
            for _ in range(s.size):
                cleanups.enter_context(client.lock(s, s.name))
            _repeat(s, 1, lambda _: cycle(client, s.name))
        case "shared" | "semaphore":
            other = another()
            for _ in range(s.size):
                other.keep(s, s.name)
            _repeat(s, 1, lambda _: cycle(client, s.name))
        case "multi":
            _repeat(s, 1, lambda _: cycle(client, s.name))
        case "watch":
            watches = [cleanups.enter_context(client.watch(s.name)) for _ in range(s.size)]
            _repeat(s, 1, lambda _: notify(watches))
        case "list":
            _repeat(s, 1, lambda _: s.check_listed(client.count(s.name)))
        case "close":
            other = connect()
            with ThreadPoolExecutor(FILLERS) as fillers:
                list(fillers.map(lambda name: other.keep(s, name), s.children))
                with s.timed():
                    other.close()
            s.steps = 1
        case _:
            raise ValueError(f"unknown operation {s.operation}")


def _repeat(s: Sample, callers: int, step: Callable[[int], None]) -> None:
    def loop(caller: int) -> int:
        steps = 0
        while steps == 0 or time.monotonic() < end:
            step(caller)
            steps += 1
        return steps

    with s.timed() as end:
        s.steps = loop(0) if callers == 1 else sum(_threads.map(loop, range(callers)))
