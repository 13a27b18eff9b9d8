"""The `Work` command, which runs one function through a group, an election or a borrowed grant."""

import asyncio
import contextlib
import threading
import time
from collections.abc import Callable
from typing import Any

from flavors import is_async, resolve, run_blocking
from gen.holdfast.conformance.v1 import driver_pb as pb
from reports import Failed, send_event
from rows import row
from state import Job, clients

import holdfast


async def work(job: Job, args: pb.Work) -> None:
    client, kind = clients[args.client], args.kind.name
    asynchronous = is_async(client)
    options = {} if asynchronous else {"cancel": job.cancel}

    def function(partition: int, handle: Any, stop: Any = None) -> Any:
        coroutine = perform(job, args, partition, handle, stop)
        return coroutine if asynchronous else run_blocking(coroutine)

    if kind == "GROUP":
        group = client.group(args.name, args.partitions, member=args.value or None)
        await resolve(group.run(function, **options))
    elif kind == "LEAD":
        job.election = client.election(args.name)
        await resolve(job.election.lead(args.value, lambda *rest: function(0, *rest), **options))
    elif asynchronous:
        async with client.under(args.name, cancel_on_loss=True) as grant:
            with contextlib.suppress(asyncio.CancelledError):
                await function(0, grant)
    else:
        with client.under(args.name) as grant:
            grant.on_lost(lambda _: job.cancel.cancel())
            function(0, grant, job.cancel)
    if job.cancel.cancelled:
        raise asyncio.CancelledError


async def perform(job: Job, args: pb.Work, partition: int, handle: Any, stop: Any) -> None:
    """The function of PROTOCOL.md. `stop` is None for the asyncio client."""

    def report(what: str, **cells: Any) -> None:
        cells.update(partition=partition, token=handle.token, time_ms=time.time_ns() // 10**6)
        send_event("ROW", command=job.command.id, row=row(what=what, **cells))

    report("started", inner=args.reenter and await reenter(clients[args.client], args.reenter))
    try:
        proceeded = await (await_proceed(job, args) if stop is None else block(job, args, stop))
    finally:
        report("stopped")
    if proceeded and job.fail:
        raise Failed


async def reenter(client: Any, name: str) -> int | str:
    try:
        inner = await resolve(client.rlock(name).acquire(wait=0))
    except holdfast.HoldfastError as e:
        return e.reason.value
    await resolve(inner.release())
    return int(inner.token)


async def block(job: Job, args: pb.Work, stop: holdfast.Cancel) -> bool:
    """Return True after `Proceed`, or linger and return False after the signal."""
    woken = threading.Event()

    def wake_after(wait: Callable[[], object]) -> None:
        wait()
        woken.set()

    for wait in (job.step.wait, stop.wait):
        threading.Thread(target=wake_after, args=(wait,), daemon=True).start()
    woken.wait()
    if job.step.is_set():
        return True
    time.sleep(args.linger_ms / 1000)  # noqa: ASYNC251 - this is a thread
    return False


async def await_proceed(job: Job, args: pb.Work) -> bool:
    """Return True after `Proceed`, or linger and pass a cancellation on."""
    try:
        return await job.async_step.wait()
    except asyncio.CancelledError:
        end = time.monotonic() + args.linger_ms / 1000
        while (left := end - time.monotonic()) > 0:
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(left)
        raise
