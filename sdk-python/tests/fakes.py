"""A session harness with a virtual clock and a scripted transport, run on the test's event loop."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable
from typing import Any

from protobuf import Oneof
from protobuf.wkt.google.protobuf.duration_pb import Duration

import holdfast
from holdfast._acquire import acquire
from holdfast._batch import Op
from holdfast._core import Core
from holdfast._engine import Awaiting, Job, Latch
from holdfast._errors import HoldfastError
from holdfast._gen.holdfast.v1 import errors_pb, lock_pb, session_pb, types_pb
from holdfast._hold import Hold, Owner, Use, acquire_op
from holdfast._options import Config, Options
from holdfast._session import Session
from holdfast._transport import Timing
from holdfast._types import Claim

MS = 10**6
CLUSTER = types_pb.ClusterRef(cluster_id="c", epoch=1)


class LoopEngine:
    """An engine that uses the test's event loop instead of a thread."""

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self._jobs: set[Any] = set()

    def soon(self, f: Callable[..., object], *args: object) -> bool:
        self.loop.call_soon(f, *args)
        return True

    def spawn(self, coroutine: Any) -> asyncio.Task[Any]:
        return self.loop.create_task(coroutine)

    def job(self, coroutine: Any) -> Job[Any]:
        return Job(self, coroutine)  # type: ignore[arg-type]


class Script:
    """Records requests. Each `Execute` call blocks until the test supplies a response."""

    def __init__(self) -> None:
        self.last: HoldfastError | None = None
        self.batches: list[lock_pb.ExecuteRequest] = []
        self.answers: list[Callable[[lock_pb.ExecuteRequest], Any]] = []
        self.answered = asyncio.Event()
        self.closed: list[bool] = []
        self.renewals: list[session_pb.RenewSessionRequest] = []
        self.now: Callable[[], int] = lambda: 0
        self.trip = 0
        self.session = self.lock = self

    async def once(self, kind: Any, call: Any) -> tuple[Any, Timing]:
        sent = self.now()
        answer = await call(self)
        return answer, Timing(sent, self.trip)

    retrying = once

    def draw_events(self) -> None:
        pass

    async def stream(self, begin: Any, **_: object) -> AsyncIterator[Any]:
        await asyncio.Event().wait()
        yield

    async def execute(self, request: lock_pb.ExecuteRequest) -> lock_pb.ExecuteResponse:
        self.batches.append(lock_pb.ExecuteRequest.from_binary(request.to_binary()))
        while not self.answers:
            self.answered.clear()
            await self.answered.wait()
        made = self.answers.pop(0)(request)
        if isinstance(made, Exception):
            raise made
        return made

    def answer(self, f: Callable[[lock_pb.ExecuteRequest], Any]) -> None:
        self.answers.append(f)
        self.answered.set()

    async def renew_session(self, request: Any) -> session_pb.RenewSessionResponse:
        self.renewals.append(request)
        return session_pb.RenewSessionResponse(
            stamp=types_pb.Stamp(time_ms=1000), deadlines=types_pb.Deadlines(session_ms=31000),
            cluster=CLUSTER,
        )

    async def close_session(self, request: Any) -> session_pb.CloseSessionResponse:
        self.closed.append(request.abandon)
        return session_pb.CloseSessionResponse(cluster=CLUSTER)


class World:
    """A session opened at cluster time 1,000 ms, with a default TTL of 30 s."""

    def __init__(self, *, ttl: int = 30, trip_ms: int = 0, margin: float = 0.0) -> None:
        self.now = 10**12
        self.start = self.now
        self.script = Script()
        self.script.now = lambda: self.now
        self.lost: list[Hold] = []
        answer = session_pb.OpenSessionResponse(
            session_id=7, ttl=Duration(seconds=ttl),
            deadlines=types_pb.Deadlines(session_ms=1000 + ttl * 1000),
            stamp=types_pb.Stamp(index=5, time_ms=1000), cluster=CLUSTER,
        )
        self.session = Session(
            answer, Timing(self.now, trip_ms * MS), engine=LoopEngine(),  # type: ignore[arg-type]
            transport=self.script, clock=lambda: self.now,  # type: ignore[arg-type]
            log=logging.getLogger("holdfast.test"), namespace="", ttl=ttl, margin=margin,
            on_loss=self.lost.append,
        )

    def at(self, seconds: float) -> None:
        """Set the clock to `seconds` after the session was opened."""
        self.now = self.start + int(seconds * 10**9)

    def submit(self, name: str = "a", owner: Owner | None = None, **more: Any) -> Op:
        o = Options(wait=more.pop("wait", 10.0), **more)
        op = acquire_op(owner or self.session.new_owner(), (Claim(name),), o, Use())
        self.session.batcher.submit(op)
        return op


async def settle() -> None:
    """Yield to the event loop so that ready tasks can run."""
    for _ in range(20):
        await asyncio.sleep(0)


def granted(grant_id: int, *, session_ms: int = 31000, time_ms: int = 1000, index: int = 10,
            lease_ms: int = 0, depth: int = 1) -> lock_pb.AcquireResponse:
    return lock_pb.AcquireResponse(
        outcome=types_pb.Outcome.GRANTED,
        grant=types_pb.Grant(
            id=grant_id, token=grant_id, depth=depth,
            deadlines=types_pb.Deadlines(session_ms=session_ms, lease_ms=lease_ms),
        ),
        stamp=types_pb.Stamp(index=index, time_ms=time_ms),
    )


def queued(index: int = 10) -> lock_pb.AcquireResponse:
    return lock_pb.AcquireResponse(
        outcome=types_pb.Outcome.QUEUED, position=1,
        stamp=types_pb.Stamp(index=index, time_ms=1000),
    )


def results(*made: tuple[str, Any], session_ms: int = 31000) -> lock_pb.ExecuteResponse:
    return lock_pb.ExecuteResponse(
        results=[lock_pb.OperationResult(result=Oneof(field, value)) for field, value in made],  # type: ignore[arg-type]
        deadlines=types_pb.Deadlines(session_ms=session_ms), cluster=CLUSTER,
    )




async def hold(w: World, grant_id: int = 1, **more: int) -> Hold:
    op = w.submit()
    w.script.answer(lambda r: results(("acquire", granted(grant_id, **more))))
    await settle()
    assert op.error is None
    assert op.hold is not None
    return op.hold


def begin_stream(w: World, index: int) -> None:
    """Restart the event stream at a log index."""
    w.session.listener._take(
        session_pb.EventsResponse(kind=session_pb.SessionEventKind.STATE, cursor="c",
                                  stamp=types_pb.Stamp(index=index), cluster=CLUSTER),
        anew=True,
    )


STALE = ("error", errors_pb.Error(reason=errors_pb.ErrorReason.STALE_REQUEST))


def lost_event(grant_id: int) -> session_pb.EventsResponse:
    return session_pb.EventsResponse(kind=session_pb.SessionEventKind.LOST,
                                     grant=types_pb.Grant(id=grant_id),
                                     ended=types_pb.EndReason.REVOKED, cluster=CLUSTER)


def releases(w: World) -> list[int]:
    sent = [o.operation for b in w.script.batches for o in b.operations]
    return [o.value.grant_id for o in sent if o is not None and o.field == "release"]


def acquire_within(h: Hold, use: Use) -> asyncio.Task[holdfast.Owner]:
    """Start an acquire of lock "a" by the owner of `hold`."""
    core = Core(Config(("http://a",)))

    async def session(*_: object) -> Session:
        return h.s

    core.session = session  # type: ignore[method-assign]
    owner = holdfast.Owner()
    core._owners[owner._identity] = h.owner
    return asyncio.create_task(acquire(core, Awaiting(), (Claim("a"),), Options(owner=owner), use))


def fields(w: World) -> list[str]:
    """Return the operation kinds in the latest batch."""
    return [o.operation.field for o in w.script.batches[-1].operations if o.operation is not None]
