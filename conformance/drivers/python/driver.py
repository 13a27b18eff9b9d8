"""The conformance driver for the Python SDK. See conformance/PROTOCOL.md.

This module reads commands and schedules them. Each command is a coroutine that uses only the SDK's
public API. Commands for the blocking client never suspend and run on threads. Commands for the
asyncio client share one event loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import inspect
import os
import queue
import ssl
import sys
import tempfile
import threading
from collections.abc import AsyncIterator, Callable
from typing import Any

from gen.holdfast.conformance.v1 import driver_pb as pb
from protobuf import Oneof
from rows import row, rows_of

import holdfast
from holdfast import Cancel, DeadlockAction, Mode, fence

FEATURES = ["deadline", "election", "explain", "run", "fence", "tls", "fork", "fork-exit", "unhandled"]
AT_ONCE = ("hello", "open", "cancel", "proceed", "fence", "extra", "check")
UNSUPPORTED = "UNSUPPORTED"
KEEP_CLOSED = 30  # seconds for which a case may still query a closed client


class Unsupported(Exception):
    """The command is not supported, or refers to an unknown handle."""


class Job:
    """A command in progress."""

    def __init__(self, command: pb.Command) -> None:
        self.command = command
        self.cancel = Cancel()  # cancels a blocking call
        self.task: asyncio.Task[Any] | None = None  # runs an asyncio call
        self.step = threading.Event()

    def stop(self) -> None:
        self.cancel.cancel()
        loop.call_soon_threadsafe(self._stop_task)

    def _stop_task(self) -> None:
        # A shared task may already be running a later command, which must not be cancelled.
        if self.task is not None and jobs.get(self.command.id) is self:
            self.task.cancel()


class Held:
    """A handle and, if it came from a campaign, its election."""

    def __init__(self, handle: Any, election: Any = None) -> None:
        self.it, self.election = handle, election


clients: dict[str, Any] = {}
handles: dict[str, Held] = {}
handles_of: dict[str, list[str]] = {}  # by client
owners: dict[str, dict[str, holdfast.Owner]] = {}  # by client and name
jobs: dict[int, Job] = {}
lines: dict[str, Callable[[Job], None]] = {}
guard = fence.Guard()
loop = asyncio.new_event_loop()
writing = threading.Lock()
unhandled: list[object] = []


def say(**report: Any) -> None:
    (kind, value), = report.items()
    message = pb.Report(report=Oneof(kind, value)).to_binary()
    with writing:
        os.write(1, len(message).to_bytes(4, "big") + message)


def push(kind: str, **more: Any) -> None:
    say(event=pb.Event(kind=pb.EventKind[kind], **more))


async def get(made: Any) -> Any:
    """Return the result of a blocking or asyncio call."""
    return await made if inspect.isawaitable(made) else made


async def each(items: Any) -> AsyncIterator[Any]:
    """Iterate over a blocking or asynchronous iterator."""
    if hasattr(items, "__anext__"):
        async with contextlib.aclosing(items):
            async for item in items:
                yield item
    else:
        for item in items:
            yield item


def is_async(thing: Any) -> bool:
    return type(thing).__name__.startswith("Async")


def given(message: Any, **names: str) -> dict[str, Any]:
    """Map the fields that are set in a command to SDK options, converting ms to seconds."""
    found = {}
    for field, name in names.items():
        value = getattr(message, field)
        if message.has_field(field):
            found[name] = value / 1000 if field.endswith("_ms") else value
    return found




def open_client(a: pb.Open) -> None:
    options = given(a, ttl_ms="ttl", call_timeout_ms="call_timeout",
                    safety_margin_ms="safety_margin", follow_leader="follow_leader")
    if a.authority:
        options["tls"] = tls_of(a)
    make = holdfast.AsyncClient if a.flavor == "async" else holdfast.Client
    clients[a.client] = make(*a.endpoints, namespace=a.namespace, metadata=a.metadata, **options)


def forget(client: str) -> None:
    """Drop a closed client. Keeping them all would cause GC pauses of several seconds."""
    clients.pop(client, None)
    owners.pop(client, None)
    for handle in handles_of.pop(client, []):
        handles.pop(handle, None)


def tls_of(a: pb.Open) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=a.authority)
    if a.identity:
        with tempfile.NamedTemporaryFile("w") as file:
            print(a.identity, file=file, flush=True)
            context.load_cert_chain(file.name)
    return context


def lock_of(c: Any, claims: Any) -> Any:
    locks = [c.lock(claim.name).mode(Mode(claim.mode)) for claim in claims]
    return locks[0] if len(locks) == 1 else c.lock_all(*locks)


@contextlib.asynccontextmanager
async def patience(a: Any, job: Job, asynchronous: bool) -> AsyncIterator[None]:
    """Apply the command's deadline as an application would."""
    if not a.has_field("deadline_ms"):
        yield
    elif asynchronous:
        async with asyncio.timeout(a.deadline_ms / 1000):
            yield
    else:
        timer = threading.Timer(a.deadline_ms / 1000, job.cancel.cancel)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()


async def acquire(job: Job, a: pb.Acquire) -> str:
    c = clients[a.client]
    options = given(a, wait_ms="wait", priority="priority", lease_ms="lease", max_hold_ms="max_hold",
                    lock_delay_ms="lock_delay")
    if a.release_owner:
        options["on_deadlock"] = DeadlockAction.RELEASE_OWNER
    if a.no_reentry:
        options["reentrant"] = False
    if a.parent:
        options["parent"] = handles[a.parent].it
    if a.owner:
        options["owner"] = owners.setdefault(a.client, {}).setdefault(a.owner, holdfast.Owner())
    if a.metadata and not a.campaign:
        options["metadata"] = a.metadata
    if not is_async(c):
        options["cancel"] = job.cancel
    held = Held(None)
    async with patience(a, job, is_async(c)):
        if a.campaign:
            held.election = c.election(a.claims[0].name)
            held.it = await get(held.election.campaign(a.metadata, **options))
        elif a.try_:
            held.it = await get(lock_of(c, a.claims).try_acquire(**options))
        else:
            held.it = await get(lock_of(c, a.claims).acquire(**options))
    if held.it is None:
        raise holdfast.HeldError("held")
    handles[a.handle] = held
    handles_of.setdefault(a.client, []).append(a.handle)
    held.it.on_lost(lambda reason: push("LOST", handle=a.handle, lost=reason.value))
    held.it.on_at_risk(lambda: push("AT_RISK", handle=a.handle))
    return a.handle


async def release(job: Job, a: pb.Release) -> str:
    held = handles[a.handle]
    give_back = held.election.resign if a.resign else held.it.release
    if is_async(held.it) and a.has_field("deadline_ms"):
        await when_cancelled(give_back)
    else:
        await get(give_back())
    return a.handle


async def when_cancelled(give_back: Any) -> None:
    """Release from the `finally` block of a cancelled task."""
    begun = asyncio.Event()

    async def work() -> None:
        try:
            begun.set()
            await asyncio.Event().wait()
        finally:
            await give_back()

    task = asyncio.create_task(work())
    await begun.wait()
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task


async def convert(job: Job, a: pb.Convert) -> str:
    h = handles[a.handle].it
    options = given(a, wait_ms="wait", priority="priority")
    if not is_async(h):
        options["cancel"] = job.cancel
    await get(h.convert(a.name, Mode(a.mode), **options) if a.mode else h.drop(a.name))
    return a.handle


async def look(a: pb.Look) -> list[pb.Row]:
    c = clients[a.client]
    paging = {"stale": a.stale, **given(a, page_size="page_size")}
    kind = a.kind.name
    if kind == "LOCKS":
        return [r async for lock in each(c.list_locks(a.name, **paging)) for r in rows_of(lock)]
    if kind == "SESSIONS":
        return [r async for s in each(c.list_sessions(**paging)) for r in rows_of(s)]
    if kind == "SESSION":
        return [row(what="session", session=await get(c.session_id()))]
    if kind == "LEADER":
        leader = await get(c.election(a.name).leader(stale=a.stale))
        return [] if leader is None else rows_of(leader)
    read = c.get_lock if kind == "LOCK" else c.explain_lock
    return rows_of(await get(read(a.name, stale=a.stale)))


async def watch(job: Job, a: pb.Watch) -> None:
    c = clients[a.client]
    if a.kind.name == "LEADERS":
        items = c.election(a.name).observe(cancel=job.cancel)
    else:
        items = c.watch(a.name, cursor=a.cursor, cancel=job.cancel)
    try:
        async for item in each(items):
            for found in rows_of(item):
                push("ROW", command=job.command.id, row=found)
    except holdfast.CompactedError:
        push("ROW", command=job.command.id, row=row(what="event", kind="COMPACTED"))


async def run(job: Job, a: pb.Run, result: pb.Result) -> None:
    c = clients[a.client]

    async def work() -> None:
        result.attempts += 1
        for i, claim in enumerate(a.claims):
            options = {} if is_async(c) else {"cancel": job.cancel}
            await get(lock_of(c, [claim]).acquire(**options))
            if i == 0 and result.attempts == 1:
                push("STEP", command=job.command.id)
                await (asyncio.to_thread(job.step.wait) if is_async(c) else get(job.step.wait()))

    await (c.run(work) if is_async(c) else get(c.run(lambda: drive(work()))))


def extra(a: pb.Extra) -> list[pb.Row]:
    """Run a Python-specific command on the main thread, so that a forked child exits normally."""
    if a.name == "unhandled":
        return [row(count=str(len(unhandled)))]
    read, write = os.pipe()
    child = os.fork()
    if child == 0 and a.name == "fork-exit":
        sys.exit(0)
    if child == 0:
        h, c = handles[a.handle].it, clients[a.client]
        said = f"{h.held} {h.lost_reason.value if h.lost_reason else ''} "
        asyncio.run(in_child(c)) if is_async(c) else drive(in_child(c))
        os.write(write, (said + "true").encode())
        os._exit(0)
    os.close(write)
    with os.fdopen(read) as pipe:
        held, lost, acquired, *_ = [*pipe.read().split(" "), "", "", ""]
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if a.name == "fork-exit":
        return [row(exit=str(status))]
    return [row(held=held.lower(), lost=lost, acquired=acquired)]


async def in_child(c: Any) -> None:
    h = await get(c.lock("fork/child").acquire())
    await get(h.release())
    await get(c.close())


async def answer(job: Job, result: pb.Result) -> str:
    """Execute a command, and return the name of the handle that it affects, if any."""
    kind, a = job.command.action.field, job.command.action.value
    if kind == "hello":
        result.driver = pb.Driver(sdk="python", version=holdfast.__version__,
                                  flavors=["sync", "async"], features=FEATURES)
    elif kind == "open":
        open_client(a)
    elif kind == "close":
        loop.call_soon_threadsafe(loop.call_later, KEEP_CLOSED, forget, a.client)
        await get(clients[a.client].close())
    elif kind == "acquire":
        return await acquire(job, a)
    elif kind == "release":
        return await release(job, a)
    elif kind == "renew":
        await get(handles[a.handle].it.renew())
        return str(a.handle)
    elif kind == "convert":
        return await convert(job, a)
    elif kind == "check":
        return str(a.handle)
    elif kind == "cancel" or kind == "proceed":
        other = jobs.get(a.command)
        if other is not None:
            other.stop() if kind == "cancel" else other.step.set()
    elif kind == "look":
        result.rows = await look(a)
    elif kind == "watch":
        await watch(job, a)
    elif kind == "run":
        await run(job, a, result)
    elif kind == "fence":
        guard.check(a.resource, a.token, fence.Access.READ if a.read else fence.Access.WRITE)
    elif kind == "extra" and a.name in FEATURES:
        result.rows = extra(a)
    else:
        raise Unsupported(kind)
    return ""


def handle_of(command: pb.Command) -> str:
    return str(getattr(command.action.value, "handle", ""))




async def carry_out(job: Job) -> None:
    """Execute a command and report its result or error."""
    command = job.command
    result = pb.Result(command=command.id)
    handle = handle_of(command)
    try:
        if handle and handle not in handles and command.action.field != "acquire":
            raise Unsupported(f"no handle {handle}")
        handle = await answer(job, result)
    except (Exception, asyncio.CancelledError) as e:
        tell(e, result)
        if job.task is not None and isinstance(e, asyncio.CancelledError):
            job.task.uncancel()
    if handle in handles:
        result.handle = show(handles[handle].it)
    jobs.pop(command.id, None)
    say(result=result)


def tell(e: BaseException, result: pb.Result) -> None:
    result.message = str(e)
    result.reason = type(e).__name__
    if isinstance(e, holdfast.HoldfastError):
        result.reason = e.reason.value
        result.failure = pb.Failure(
            field=e.field, limit=e.limit, position=e.position,
            lost=e.lost_reason.value if isinstance(e, holdfast.LostError) else "",
            blockers=[row(kind=b.kind, name=b.name, mode=b.mode.value, session=b.session_id,
                          grant=b.grant_id) for b in e.blockers],
            cycle=[row(session=s.session_id, name=s.claim.name, mode=s.claim.mode.value)
                   for s in e.cycle],
            unavailable=isinstance(e, holdfast.UnavailableError),
        )
    elif isinstance(e, (asyncio.CancelledError, TimeoutError)):
        result.reason = "CANCELLED"
    elif isinstance(e, fence.StaleError):
        result.reason = "STALE"
    elif isinstance(e, Unsupported):
        result.reason = UNSUPPORTED


def show(h: Any) -> pb.Handle:
    return pb.Handle(
        held=h.held, lost=h.lost_reason.value if h.lost_reason else "", token=h.token,
        grant_id=h.grant_id, session_id=h.session_id, remaining_ms=int(h.remaining * 1000),
        claims=[pb.Claim(name=c.name, mode=c.mode.value) for c in h.claims],
        at_risk=h.at_risk.is_set(),
    )




def drive(coroutine: Any) -> Any:
    """Run a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as done:
        return done.value
    raise RuntimeError("a blocking command suspended")


def in_thread(job: Job) -> None:
    threading.Thread(target=lambda: drive(carry_out(job)), daemon=True).start()


def thread_line() -> Callable[[Job], None]:
    todo: queue.Queue[Job] = queue.Queue()

    def work() -> None:
        while True:
            drive(carry_out(todo.get()))

    threading.Thread(target=work, daemon=True).start()
    return todo.put


def in_task(job: Job) -> None:
    def begin() -> None:
        job.task = loop.create_task(carry_out(job))
        running.add(job.task)
        job.task.add_done_callback(running.discard)

    loop.call_soon_threadsafe(begin)


running: set[asyncio.Task[Any]] = set()


def task_line() -> Callable[[Job], None]:
    todo: asyncio.Queue[Job] = asyncio.Queue()

    async def work() -> None:
        while True:
            job = await todo.get()
            job.task = asyncio.current_task()
            await carry_out(job)

    loop.call_soon_threadsafe(lambda: running.add(loop.create_task(work())))
    return lambda job: loop.call_soon_threadsafe(todo.put_nowait, job) and None


def dispatch(job: Job) -> None:
    command = job.command
    if command.action is None:
        say(result=pb.Result(command=command.id, reason=UNSUPPORTED))
        return
    jobs[command.id] = job
    if command.action.field in AT_ONCE and not command.line:
        drive(carry_out(job))
        return
    known = clients.get(getattr(command.action.value, "client", ""))
    held = handles.get(handle_of(command))
    asynchronous = is_async(known) or (held is not None and is_async(held.it))
    if not command.line:
        (in_task if asynchronous else in_thread)(job)
        return
    if command.line not in lines:
        lines[command.line] = task_line() if asynchronous else thread_line()
    lines[command.line](job)


async def close_all() -> None:
    for job in list(jobs.values()):
        job.stop()
    for c in list(clients.values()):
        with contextlib.suppress(Exception):
            await get(c.close()) if is_async(c) else await asyncio.to_thread(c.close)


def main() -> None:
    threading.excepthook = unhandled.append
    loop.set_exception_handler(lambda _, context: unhandled.append(context))
    threading.Thread(target=loop.run_forever, daemon=True).start()
    stdin = sys.stdin.buffer
    while head := stdin.read(4):
        dispatch(Job(pb.Command.from_binary(stdin.read(int.from_bytes(head, "big")))))
    asyncio.run_coroutine_threadsafe(close_all(), loop).result(4)
    gc.freeze()  # Skip the final garbage collection, which can take seconds.


if __name__ == "__main__":
    main()
