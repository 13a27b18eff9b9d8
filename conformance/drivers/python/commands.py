"""Executes the commands of the driver protocol and reports their results."""

import asyncio
import contextlib
import contextvars
import os
import ssl
import sys
import tempfile
import threading
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

from client_extras import CLIENT_EXTRAS
from flavors import is_async, resolve, run_blocking
from gen.holdfast.conformance.v1 import driver_pb as pb
from reports import Unsupported, send_event, send_report, set_error
from rows import handle_to_proto, row, rows_of
from state import (
    HandleEntry,
    Job,
    clients,
    declarations,
    handles,
    handles_by_client,
    jobs,
    loop,
    owners,
    pools,
    unhandled,
)
from work import work

import holdfast
from holdfast import DeadlockAction, Mode, fence

FEATURES = [
    "deadline",
    "election",
    "pool",
    "group",
    "under",
    "cached",
    "explain",
    "run",
    "fence",
    "tls",
    "auth",
    "fork",
    "fork-exit",
    "unhandled",
    *CLIENT_EXTRAS,
]
CLOSED_CLIENT_RETENTION = 30  # seconds for which a case may still query a closed client

guard = fence.Guard()
blocks_lock = threading.Lock()


async def iterate(items: Any) -> AsyncIterator[Any]:
    """Iterate over a blocking or asynchronous iterator."""
    if hasattr(items, "__anext__"):
        async with contextlib.aclosing(items):
            async for item in items:
                yield item
    else:
        for item in items:
            yield item


def options_from(message: Any, **names: str) -> dict[str, Any]:
    """Map the fields that are set in a command to SDK options, converting ms to seconds."""
    result = {}
    for field, name in names.items():
        value = getattr(message, field)
        if message.has_field(field):
            result[name] = value / 1000 if field.endswith("_ms") else value
    return result


def open_client(args: pb.Open) -> None:
    options = options_from(
        args,
        ttl_ms="ttl",
        call_timeout_ms="call_timeout",
        safety_margin_ms="safety_margin",
        trusted_hosts="trusted_hosts",
        follow_leader="follow_leader",
        auth_token="auth_token",
        auth_token_file="auth_token_file",
    )
    if args.authority:
        options["tls"] = tls_context(args)
    if args.ca_file:
        options["tls"] = holdfast.TLSFiles(args.ca_file, args.cert_file, args.key_file)
    if args.auth_callback_file:
        options["auth_token"] = token_callback(args)
    client_class = holdfast.AsyncClient if args.flavor == "async" else holdfast.Client
    clients[args.client] = client_class(
        *args.endpoints, namespace=args.namespace, metadata=args.metadata or None, **options
    )


def token_callback(args: pb.Open) -> Any:
    contents = Path(args.auth_callback_file).read_text

    async def read(sleep: Any) -> tuple[str, float | None]:
        token, expiry_ms = contents().split()
        if token == "hang":
            await resolve(sleep(60))
        return token, int(expiry_ms) / 1000 or None

    if args.flavor == "async":
        return lambda: read(asyncio.sleep)
    return lambda: asyncio.run(read(time.sleep))


def forget(client: str) -> None:
    """Drop a closed client. Keeping them all would cause GC pauses of several seconds."""
    clients.pop(client, None)
    owners.pop(client, None)
    declarations.pop(client, None)
    pools.pop(client, None)
    for handle in handles_by_client.pop(client, []):
        handles.pop(handle, None)


def tls_context(args: pb.Open) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=args.authority)
    if args.identity:
        with tempfile.NamedTemporaryFile("w") as file:
            print(args.identity, file=file, flush=True)
            context.load_cert_chain(file.name)
    return context


def build_lock(client: Any, claims: Any, reentrant: bool = False) -> Any:
    lock = client.rlock if reentrant else client.lock
    locks = [
        client.semaphore(
            claim.name,
            claim.permits or None,
            take=claim.take,
            numbered=claim.numbered,
            prefer_slots=claim.prefer_slots,
        )
        if claim.take
        else lock(claim.name).mode(Mode(claim.mode))
        for claim in claims
    ]
    return locks[0] if len(locks) == 1 else client.lock_all(*locks)


def declaration_of(args: pb.Acquire) -> contextlib.AbstractContextManager[Any]:
    if not args.job:
        return contextlib.nullcontext()
    client, by_job = clients[args.client], declarations.setdefault(args.client, {})
    if args.job not in by_job:
        by_job[args.job] = client.declare(build_lock(client, args.declared))
    return by_job[args.job]


@contextlib.asynccontextmanager
async def caller_deadline(args: Any, job: Job, asynchronous: bool) -> AsyncIterator[None]:
    """Apply the command's deadline as an application would."""
    if not args.has_field("deadline_ms"):
        yield
    elif asynchronous:
        async with asyncio.timeout(args.deadline_ms / 1000):
            yield
    else:
        timer = threading.Timer(args.deadline_ms / 1000, job.cancel.cancel)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()


async def acquire_inside(job: Job, args: pb.Acquire) -> str:
    """Acquire in a task or context that has inherited the block of another handle."""
    outer = handles[args.inside]
    with blocks_lock:
        if outer.block is None:
            outer.block = contextvars.Context()
            if outer.handle.held:
                outer.block.run(open_block, outer.handle)
        context = outer.block.copy()
    if is_async(outer.handle):
        return await asyncio.create_task(acquire(job, args), context=context)
    return str(context.run(run_blocking, acquire(job, args)))


def open_block(handle: Any) -> None:
    """Enter a block that lasts until the handle is released."""
    run_blocking(handle.__aenter__()) if is_async(handle) else handle.__enter__()


async def acquire(job: Job, args: pb.Acquire) -> str:
    with declaration_of(args):
        return await acquire_handle(job, args)


async def acquire_handle(job: Job, args: pb.Acquire) -> str:
    client = clients[args.client]
    options = options_from(
        args,
        wait_ms="wait",
        priority="priority",
        lease_ms="lease",
        max_hold_ms="max_hold",
        min_hold_ms="min_hold",
        notify_contention="notify_contention",
        lock_delay_ms="lock_delay",
    )
    if args.release_owner:
        options["on_deadlock"] = DeadlockAction.RELEASE_OWNER
    if args.background and not args.campaign:
        options["background"] = True
    if args.cached and not args.campaign:
        options["cached"] = True
    if args.parent:
        options["parent"] = handles[args.parent].handle
    if args.owner:
        options["owner"] = owners.setdefault(args.client, {}).setdefault(
            args.owner, holdfast.Owner()
        )
    if args.metadata and not args.campaign:
        options["metadata"] = args.metadata
    if not is_async(client):
        options["cancel"] = job.cancel
    held, lock = HandleEntry(None), build_lock(client, args.claims, args.reentrant)
    if args.items:
        name, by_name = args.claims[0].name, pools.setdefault(args.client, {})
        lock = by_name.setdefault(name, client.pool(name, args.items))
    async with caller_deadline(args, job, is_async(client)):
        if args.campaign:
            held.election = client.election(args.claims[0].name)
            held.handle = await resolve(held.election.campaign(args.metadata, **options))
        elif args.try_:
            held.handle = await resolve(lock.try_acquire(**options))
        else:
            held.handle = await resolve(lock.acquire(**options))
    if held.handle is None:
        raise holdfast.BusyError("held")
    if args.items:
        held.item, held.handle = held.handle
    handles[args.handle] = held
    handles_by_client.setdefault(args.client, []).append(args.handle)
    held.handle.on_lost(lambda reason: send_event("LOST", handle=args.handle, lost=reason.value))
    held.handle.on_at_risk(lambda: send_event("AT_RISK", handle=args.handle))
    held.handle.on_release_requested(lambda _: send_event("RELEASE_REQUESTED", handle=args.handle))
    return args.handle


async def release(job: Job, args: pb.Release) -> str:
    held = handles[args.handle]
    do_release = held.election.resign if args.resign else held.handle.release
    if is_async(held.handle) and args.has_field("deadline_ms"):
        await release_while_cancelled(do_release)
    else:
        await resolve(do_release())
    return args.handle


async def release_while_cancelled(do_release: Any) -> None:
    """Release from the `finally` block of a cancelled task."""
    started = asyncio.Event()

    async def work() -> None:
        try:
            started.set()
            await asyncio.Event().wait()
        finally:
            await do_release()

    task = asyncio.create_task(work())
    await started.wait()
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task


async def convert(job: Job, args: pb.Convert) -> str:
    handle = handles[args.handle].handle
    options = options_from(args, wait_ms="wait", priority="priority")
    if not is_async(handle):
        options["cancel"] = job.cancel
    await resolve(
        handle.convert(args.name, Mode(args.mode), **options)
        if args.mode
        else handle.drop(args.name)
    )
    return args.handle


async def query(args: pb.Look) -> list[pb.Row]:
    client = clients[args.client]
    paging = {"stale": args.stale, **options_from(args, page_size="page_size")}
    kind = args.kind.name
    if kind == "LOCKS":
        return [
            r
            async for lock in iterate(client.list_locks(args.name, **paging))
            for r in rows_of(lock)
        ]
    if kind == "SESSIONS":
        return [r async for s in iterate(client.list_sessions(**paging)) for r in rows_of(s)]
    if kind == "SESSION":
        return [row(what="session", session=await resolve(client.session_id()))]
    if kind == "LEADER":
        leader = await resolve(client.election(args.name).leader(stale=args.stale))
        return [] if leader is None else rows_of(leader)
    if kind == "CANDIDATES":
        values = await resolve(client.election(args.name).candidates(stale=args.stale))
        return [row(what="candidate", value=v, position=i) for i, v in enumerate(values, 1)]
    read = client.get_lock if kind == "LOCK" else client.explain_lock
    return rows_of(await resolve(read(args.name, stale=args.stale)))


async def watch(job: Job, args: pb.Watch) -> None:
    client = clients[args.client]
    if args.kind.name == "LEADERS":
        items = client.election(args.name).observe(cancel=job.cancel)
    else:
        items = client.watch(args.name, cursor=args.cursor, cancel=job.cancel)
    try:
        async for item in iterate(items):
            for result in rows_of(item):
                send_event("ROW", command=job.command.id, row=result)
    except holdfast.HoldfastError as e:
        if e.reason is not holdfast.Reason.COMPACTED:
            raise
        send_event("ROW", command=job.command.id, row=row(what="event", kind="COMPACTED"))


async def run(job: Job, args: pb.Run, result: pb.Result) -> None:
    client = clients[args.client]

    async def work() -> None:
        result.attempts += 1
        held = []
        try:
            for i, claim in enumerate(args.claims):
                options = {} if is_async(client) else {"cancel": job.cancel}
                held.append(await resolve(build_lock(client, [claim]).acquire(**options)))
                if i == 0 and result.attempts == 1:
                    send_event("STEP", command=job.command.id)
                    await resolve((job.async_step if is_async(client) else job.step).wait())
        finally:
            for handle in reversed(held):
                await resolve(handle.release())

    await (
        client.run(work) if is_async(client) else resolve(client.run(lambda: run_blocking(work())))
    )


def extra(args: pb.Extra) -> list[pb.Row]:
    """Run a Python-specific command on the main thread, so that a forked child exits normally."""
    if args.name == "unhandled":
        return [row(count=str(len(unhandled)))]
    read, write = os.pipe()
    child = os.fork()
    if child == 0 and args.name == "fork-exit":
        sys.exit(0)
    if child == 0:
        handle, client = handles[args.handle].handle, clients[args.client]
        output = f"{handle.held} {handle.lost_reason.value if handle.lost_reason else ''} "
        asyncio.run(in_child(client)) if is_async(client) else run_blocking(in_child(client))
        os.write(write, (output + "true").encode())
        os._exit(0)
    os.close(write)
    with os.fdopen(read) as pipe:
        held, lost, acquired, *_ = [*pipe.read().split(" "), "", "", ""]
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if args.name == "fork-exit":
        return [row(exit=str(status))]
    return [row(held=held.lower(), lost=lost, acquired=acquired)]


async def in_child(client: Any) -> None:
    handle = await resolve(client.lock("fork/child").acquire())
    await resolve(handle.release())
    await resolve(client.close())


async def execute(job: Job, result: pb.Result) -> str:
    """Execute a command, and return the name of the handle that it affects, if any."""
    kind, args = job.command.action.field, job.command.action.value
    if kind == "hello":
        result.driver = pb.Driver(
            sdk="python", version=holdfast.__version__, flavors=["sync", "async"], features=FEATURES
        )
    elif kind == "open":
        open_client(args)
    elif kind == "close":
        options = options_from(args, timeout_ms="timeout")
        try:
            await resolve(clients[args.client].close(release=args.release, **options))
        finally:
            loop.call_soon_threadsafe(loop.call_later, CLOSED_CLIENT_RETENTION, forget, args.client)
    elif kind == "acquire":
        return await (acquire_inside if args.inside else acquire)(job, args)
    elif kind == "revoke":
        ref = f"{args.grant_id}-{args.session_id}"
        await resolve(clients[args.client].admin.revoke_grant(ref))
    elif kind == "release":
        return await release(job, args)
    elif kind == "renew":
        options = options_from(args, lease_ms="lease", min_hold_ms="min_hold")
        await resolve(handles[args.handle].handle.renew(**options))
        return str(args.handle)
    elif kind == "convert":
        return await convert(job, args)
    elif kind == "check":
        return str(args.handle)
    elif kind == "cancel" or kind == "proceed":
        other = jobs.get(args.command)
        if other is not None:
            other.stop() if kind == "cancel" else other.proceed(fail=args.fail)
    elif kind == "look":
        result.rows = await query(args)
    elif kind == "watch":
        await watch(job, args)
    elif kind == "run":
        await run(job, args, result)
    elif kind == "work":
        await work(job, args)
    elif kind == "proclaim":
        source = handles[args.handle] if args.handle else jobs[args.command]
        await resolve(source.election.proclaim(args.value))
    elif kind == "fence":
        guard.check(
            args.resource, args.token, fence.Access.READ if args.read else fence.Access.WRITE
        )
    elif kind == "extra" and args.name in CLIENT_EXTRAS:
        result.rows = [row(**await CLIENT_EXTRAS[args.name](clients[args.client]))]
    elif kind == "extra" and args.name in FEATURES:
        result.rows = extra(args)
    else:
        raise Unsupported(kind)
    return ""


def handle_name(command: pb.Command) -> str:
    return str(getattr(command.action.value, "handle", ""))


async def run_job(job: Job) -> None:
    """Execute a command and report its result or error."""
    command = job.command
    result = pb.Result(command=command.id)
    handle = handle_name(command)
    try:
        if handle and handle not in handles and command.action.field != "acquire":
            raise Unsupported(f"no handle {handle}")
        handle = await execute(job, result)
    except (Exception, asyncio.CancelledError) as e:
        set_error(e, result)
        if job.task is not None and isinstance(e, asyncio.CancelledError):
            job.task.uncancel()
    if handle in handles:
        result.handle = handle_to_proto(handles[handle].handle)
        result.handle.item = handles[handle].item
    jobs.pop(command.id, None)
    send_report(result=result)
