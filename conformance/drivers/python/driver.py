"""The conformance driver for the Python SDK. See conformance/PROTOCOL.md.

This module reads commands and schedules them. Each command is a coroutine that uses only the SDK's
public API. Commands for the blocking client never suspend and run on threads. Commands for the
asyncio client share one event loop.
"""

import asyncio
import contextlib
import gc
import os
import queue
import socket
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

from client_extras import CLIENT_EXTRAS
from commands import handle_name, run_job
from flavors import is_async, run_blocking
from gen.holdfast.conformance.v1 import driver_pb as pb
from reports import UNSUPPORTED, send_report
from state import Job, clients, handles, jobs, loop, unhandled

INLINE_COMMANDS = ("hello", "open", "cancel", "proceed", "fence", "extra", "check")
workers: dict[str, Callable[[Job], None]] = {}
running: set[asyncio.Task[Any]] = set()


def in_thread(job: Job) -> None:
    threading.Thread(target=lambda: run_blocking(run_job(job)), daemon=True).start()


def thread_worker() -> Callable[[Job], None]:
    todo: queue.Queue[Job] = queue.Queue()

    def work() -> None:
        while True:
            run_blocking(run_job(todo.get()))

    threading.Thread(target=work, daemon=True).start()
    return todo.put


def in_task(job: Job) -> None:
    def begin() -> None:
        job.task = loop.create_task(run_job(job))
        running.add(job.task)
        job.task.add_done_callback(running.discard)

    loop.call_soon_threadsafe(begin)


def task_worker() -> Callable[[Job], None]:
    todo: asyncio.Queue[Job] = asyncio.Queue()

    async def work() -> None:
        while True:
            job = await todo.get()
            job.task = asyncio.current_task()
            await run_job(job)

    loop.call_soon_threadsafe(lambda: running.add(loop.create_task(work())))
    return lambda job: loop.call_soon_threadsafe(todo.put_nowait, job) and None


def dispatch(job: Job) -> None:
    command = job.command
    if command.action is None:
        send_report(result=pb.Result(command=command.id, reason=UNSUPPORTED))
        return
    jobs[command.id] = job
    waits = command.action.field == "extra" and command.action.value.name in CLIENT_EXTRAS
    if command.action.field in INLINE_COMMANDS and not command.line and not waits:
        run_blocking(run_job(job))
        return
    client = clients.get(getattr(command.action.value, "client", ""))
    held = handles.get(handle_name(command))
    asynchronous = is_async(client) or (held is not None and is_async(held.handle))
    if command.action.field == "proclaim" and command.action.value.command in jobs:
        asynchronous = is_async(jobs[command.action.value.command].election)
    if not command.line:
        (in_task if asynchronous else in_thread)(job)
        return
    if command.line not in workers:
        workers[command.line] = task_worker() if asynchronous else thread_worker()
    workers[command.line](job)


async def close_all() -> None:
    for job in list(jobs.values()):
        job.stop()
    for client in list(clients.values()):
        with contextlib.suppress(Exception):
            if is_async(client):
                await client.close(release=True)
            else:
                await asyncio.to_thread(client.close, release=True)


def resolve_from(hosts_file: Path) -> None:
    """Resolve names below `.test` from a file in hosts format, which is read at every lookup."""
    system = socket.getaddrinfo

    def getaddrinfo(host: Any, *args: Any, **kwargs: Any) -> list[Any]:
        if not (isinstance(host, str) and host.endswith(".test")):
            return system(host, *args, **kwargs)
        lines = [line.partition("#")[0].split() for line in hosts_file.read_text().splitlines()]
        addresses = [words[0] for words in lines if host in words[1:]]
        if not addresses:
            raise socket.gaierror(socket.EAI_NONAME, f"{host} is not in the hosts file")
        return [found for address in addresses for found in system(address, *args, **kwargs)]

    socket.getaddrinfo = getaddrinfo


def start() -> None:
    threading.excepthook = unhandled.append
    loop.set_exception_handler(lambda _, context: unhandled.append(context))
    threading.Thread(target=loop.run_forever, daemon=True).start()


def main() -> None:
    if hosts_file := os.environ.get("CONFORMANCE_HOSTS_FILE"):
        resolve_from(Path(hosts_file))
    start()
    stdin = sys.stdin.buffer
    while header := stdin.read(4):
        dispatch(Job(pb.Command.from_binary(stdin.read(int.from_bytes(header, "big")))))
    asyncio.run_coroutine_threadsafe(close_all(), loop).result(4)
    gc.freeze()  # Skip the final garbage collection, which can take seconds.


if __name__ == "__main__":
    main()
