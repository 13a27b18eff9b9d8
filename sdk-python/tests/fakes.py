"""A session harness with a virtual clock and a scripted transport, run on the test's event loop."""

import asyncio
import logging
import threading
from collections.abc import AsyncIterator, Callable
from typing import Any

from protobuf import Oneof
from protobuf.wkt.google.protobuf.duration_pb import Duration

import holdfast
from holdfast._api.acquire import acquire
from holdfast._api.core import Core
from holdfast._api.handle import convert_all
from holdfast._api.options import Config, Options
from holdfast._errors import HoldfastError
from holdfast._gen.holdfast.v1 import errors_pb, lock_pb, session_pb, types_pb
from holdfast._protoconv import claims_to_proto
from holdfast._runtime.engine import AsyncWait, Job
from holdfast._session.requests import acquire_op
from holdfast._session.session import Session
from holdfast._session.state import HandleState, Hold, Op, OwnerState
from holdfast._transport.call import Timing
from holdfast._transport.overload import Throttle
from holdfast._types import Claim

MS = 10**6
CLUSTER = types_pb.ClusterRef(cluster_id="c", epoch=1)


class LoopEngine:
    """An engine that uses the test's event loop instead of a thread."""

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self._jobs: set[Any] = set()

    def call_soon(self, f: Callable[..., object], *args: object) -> bool:
        self.loop.call_soon(f, *args)
        return True

    def spawn(self, coroutine: Any) -> asyncio.Task[Any]:
        return self.loop.create_task(coroutine)

    def job(self, coroutine: Any) -> Job[Any]:
        return Job(self, coroutine)


class FakeTransport:
    """Records requests. Each `Execute` call blocks until the test supplies a response."""

    def __init__(self) -> None:
        self.last_error: HoldfastError | None = None
        self.batches: list[lock_pb.ExecuteRequest] = []
        self.responses: list[Callable[[lock_pb.ExecuteRequest], Any]] = []
        self.response_ready = asyncio.Event()
        self.closed: list[bool] = []
        self.renewals: list[session_pb.RenewSessionRequest] = []
        self.now: Callable[[], int] = lambda: 0
        self.rtt = 0
        self.throttle = Throttle()
        self.session = self.lock = self

    async def call_once(self, policy: Any, call: Any, begun: None = None) -> tuple[Any, Timing]:
        sent = self.now()
        response = await call(self)
        return response, Timing(sent, self.rtt)

    call_with_retry = call_once

    def direct_call(self) -> None:
        return None

    def move_event_stream(self) -> None:
        pass

    async def stream(self, begin: Any, **_: object) -> AsyncIterator[Any]:
        await asyncio.Event().wait()
        yield

    async def execute(self, request: lock_pb.ExecuteRequest) -> lock_pb.ExecuteResponse:
        self.batches.append(lock_pb.ExecuteRequest.from_binary(request.to_binary()))
        while not self.responses:
            self.response_ready.clear()
            await self.response_ready.wait()
        result = self.responses.pop(0)(request)
        if isinstance(result, Exception):
            raise result
        return result

    def respond(self, f: Callable[[lock_pb.ExecuteRequest], Any]) -> None:
        self.responses.append(f)
        self.response_ready.set()

    async def renew_session(self, request: Any) -> session_pb.RenewSessionResponse:
        self.renewals.append(request)
        return session_pb.RenewSessionResponse(
            stamp=types_pb.Stamp(time_ms=1000),
            deadlines=types_pb.Deadlines(session_ms=31000),
            cluster=CLUSTER,
        )

    async def close_session(self, request: Any) -> session_pb.CloseSessionResponse:
        self.closed.append(request.abandon)
        return session_pb.CloseSessionResponse(cluster=CLUSTER)


class SessionHarness:
    """A session opened at cluster time 1,000 ms, with a default TTL of 30 s."""

    def __init__(self, *, ttl: int = 30, trip_ms: int = 0, margin: float = 0.0) -> None:
        self.now = 10**12
        self.start = self.now
        self.transport = FakeTransport()
        self.transport.now = lambda: self.now
        self.lost: list[Hold] = []
        response = session_pb.OpenSessionResponse(
            session_id=7,
            ttl=Duration(seconds=ttl),
            deadlines=types_pb.Deadlines(session_ms=1000 + ttl * 1000),
            stamp=types_pb.Stamp(index=5, time_ms=1000),
            cluster=CLUSTER,
        )
        self.session = Session(
            response,
            Timing(self.now, trip_ms * MS),
            engine=LoopEngine(),
            transport=self.transport,
            lock=threading.RLock(),
            clock=lambda: self.now,
            log=logging.getLogger("holdfast.test"),
            namespace="",
            ttl=ttl,
            margin=margin,
            on_loss=self.lost.append,
        )

    def set_time(self, seconds: float) -> None:
        """Set the clock to `seconds` after the session was opened."""
        self.now = self.start + int(seconds * 10**9)

    def submit(self, name: str = "a", owner: OwnerState | None = None, **kwargs: Any) -> Op:
        o = Options(wait=kwargs.pop("wait", 10.0), **kwargs)
        op = acquire_op(owner or self.session.new_owner(), (Claim(name),), o, HandleState())
        self.session.batcher.submit(op)
        return op


async def run_ready_tasks() -> None:
    """Yield to the event loop so that ready tasks can run."""
    for _ in range(20):
        await asyncio.sleep(0)


def granted(
    grant_id: int,
    *,
    session_ms: int = 31000,
    time_ms: int = 1000,
    index: int = 10,
    lease_ms: int = 0,
    depth: int = 1,
) -> lock_pb.AcquireResponse:
    return lock_pb.AcquireResponse(
        outcome=types_pb.Outcome.GRANTED,
        grant=types_pb.Grant(
            id=grant_id,
            token=grant_id,
            depth=depth,
            deadlines=types_pb.Deadlines(session_ms=session_ms, lease_ms=lease_ms),
        ),
        stamp=types_pb.Stamp(index=index, time_ms=time_ms),
    )


def queued(index: int = 10) -> lock_pb.AcquireResponse:
    return lock_pb.AcquireResponse(
        outcome=types_pb.Outcome.QUEUED,
        position=1,
        stamp=types_pb.Stamp(index=index, time_ms=1000),
    )


def results(*result: tuple[str, Any], session_ms: int = 31000) -> lock_pb.ExecuteResponse:
    return lock_pb.ExecuteResponse(
        results=[lock_pb.OperationResult(result=Oneof(field, value)) for field, value in result],
        deadlines=types_pb.Deadlines(session_ms=session_ms),
        cluster=CLUSTER,
    )


async def acquire_hold(env: SessionHarness, grant_id: int = 1, **kwargs: int) -> Hold:
    op = env.submit()
    env.transport.respond(lambda r: results(("acquire", granted(grant_id, **kwargs))))
    await run_ready_tasks()
    assert op.error is None
    assert op.hold is not None
    return op.hold


def restart_stream(env: SessionHarness, index: int) -> None:
    """Restart the event stream at a log index."""
    env.session.listener._handle_event(
        session_pb.EventsResponse(
            kind=session_pb.SessionEventKind.STATE,
            cursor="c",
            stamp=types_pb.Stamp(index=index),
            cluster=CLUSTER,
        ),
        restarted=True,
    )


STALE = ("error", errors_pb.Error(reason=errors_pb.ErrorReason.STALE_REQUEST))


def lost_event(grant_id: int) -> session_pb.EventsResponse:
    return session_pb.EventsResponse(
        kind=session_pb.SessionEventKind.LOST,
        grant=types_pb.Grant(id=grant_id),
        ended=types_pb.EndReason.REVOKED,
        cluster=CLUSTER,
    )


def released_grants(env: SessionHarness) -> list[int]:
    sent = [o.operation for b in env.transport.batches for o in b.operations]
    return [o.value.grant_id for o in sent if o is not None and o.field == "release"]


def acquire_as_owner(hold: Hold, state: HandleState) -> asyncio.Task[holdfast.Owner]:
    """Start an acquire of lock "a" by the owner of `hold`."""
    core = Core(Config(("http://a",)))

    async def session(*_: object) -> Session:
        return hold.session

    core.session = session
    owner = holdfast.Owner()
    core._owners[owner._identity] = hold.owner
    return asyncio.create_task(
        acquire(core, AsyncWait(), (Claim("a"),), Options(owner=owner), state)
    )


def last_batch_kinds(env: SessionHarness) -> list[str]:
    """Return the operation kinds in the latest batch."""
    return [
        o.operation.field for o in env.transport.batches[-1].operations if o.operation is not None
    ]


EventKind = session_pb.SessionEventKind


def deliver_outcome(op: Op, out: lock_pb.AcquireResponse) -> None:
    """Deliver the outcome of an acquire as an event."""
    assert op.owner is not None
    op.owner.session.listener._handle_event(
        session_pb.EventsResponse(
            kind=EventKind.OUTCOME,
            request_id=op.id,
            outcome=out.outcome,
            grant=out.grant,
            stamp=out.stamp,
            cluster=CLUSTER,
        ),
        restarted=False,
    )


async def reenter(env: SessionHarness, owner: OwnerState, **kwargs: int) -> Hold:
    """Re-enter grant 1 on the server, requesting a lease if the response has one."""
    op = env.submit(owner=owner, lease=1.0 if "lease_ms" in kwargs else None)
    env.transport.respond(lambda r: results(("acquire", granted(1, **kwargs))))
    await run_ready_tasks()
    assert op.hold is not None
    return op.hold


def converted(mode: holdfast.Mode, index: int) -> tuple[str, lock_pb.ConvertResponse]:
    """Return the result of converting grant 1."""
    return "convert", lock_pb.ConvertResponse(
        outcome=types_pb.Outcome.GRANTED,
        stamp=types_pb.Stamp(index=index, time_ms=1000),
        grant=types_pb.Grant(id=1, claims=claims_to_proto((holdfast.Claim("a", mode),))),
    )


def start_conversion(hold: Hold, mode: holdfast.Mode) -> asyncio.Task[None]:
    """Start converting all claims of a hold."""
    core, state = Core(Config(("http://a",))), next(iter(hold.handles))
    return asyncio.create_task(convert_all(core, AsyncWait(), state, mode, Options()))


def upgrade(hold: Hold) -> asyncio.Task[None]:
    """Make a hold shared, and start upgrading it."""
    hold.claims = (holdfast.Claim("a", holdfast.Mode.SHARED),)
    return start_conversion(hold, holdfast.Mode.EXCLUSIVE)


async def respond_with(env: SessionHarness, *result: tuple[str, object]) -> None:
    env.transport.respond(lambda r: results(*result))
    await run_ready_tasks()
