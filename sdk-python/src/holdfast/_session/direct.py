"""Lets a lone caller send its own batch and apply the result, which saves two thread switches.

The caller handles only the routine case. Otherwise the engine *adopts* the batch, and continues it on
the same connection as if it had sent it, with all timeouts, retries and failover. For example:

    acquire, granted within 25 ms     the engine does not wake up
    acquire, queued or rejected       the engine applies the response
    no response within 25 ms          the engine waits for it
    interrupt while it is being read  the engine resends the request under the same ID

The caller uses the connection only under the session lock and never blocks on it there, so the engine
can adopt a batch at any time. It does so unasked if the caller is stuck, as in a signal handler.
"""

from dataclasses import dataclass
from typing import Protocol

from .._gen.holdfast.v1.lock_pb import ExecuteRequest, ExecuteResponse
from .._gen.holdfast.v1.types_pb import Outcome
from .._runtime.engine import WaitStrategy, in_engine
from .._runtime.threads import may_poll
from .._transport.call import Timing
from .._transport.direct import MAX_DIRECT_WAIT, DirectCall
from .batch import Batcher
from .control import SessionControl
from .events import EventListener
from .state import Op


class _Session(SessionControl, Protocol):
    @property
    def batcher(self) -> Batcher: ...
    @property
    def listener(self) -> EventListener: ...


@dataclass(eq=False, slots=True)
class _Batch:
    op: Op
    request: ExecuteRequest
    call: DirectCall
    watched: bool = False  # a timer will adopt it


class DirectSender:
    """The batch that a caller is sending, if any. Guarded by the session lock."""

    def __init__(self, session: _Session) -> None:
        self._session = session
        self.batch: _Batch | None = None

    def start(self, op: Op) -> bool:
        """Send a queued acquire or release from this thread if it is alone. Call `finish` next."""
        batcher = self._session.batcher
        if not batcher.is_alone(op) or in_engine() or not may_poll():
            return False
        call = self._session.transport.direct_call()
        if call is None:
            return False
        batcher.assign_id(op)
        batch = self.batch = _Batch(op, batcher.request([op]), call)
        batcher.dequeue(op, call.sent)  # Only now, so that an interrupt cannot lose the operation.
        call.send(batch.request)
        return True

    async def finish(self, op: Op, strategy: WaitStrategy) -> None:
        """If `start` has sent the operation, apply its response or leave it to the engine."""
        batch = self.batch
        if batch is None or batch.op is not op:
            return
        try:
            deadline = batch.call.sent + MAX_DIRECT_WAIT
            while (left := deadline - self._session.clock()) > 0:
                if not await strategy.readable(batch.call.socket, left / 1e9):
                    break
                if not self._read(batch):
                    break
        finally:
            if self.batch is batch:
                self._session.engine.call_soon(self._adopt, batch)

    def _read(self, batch: _Batch) -> bool:
        """Read from the connection, and apply a routine response. Returns whether to read again."""
        session, call = self._session, batch.call
        with session.lock:
            if self.batch is not batch or session.ended is not None:
                return False
            if call.read():
                return True
            response, elapsed = call.routine_response(), session.clock() - call.sent
            if response is None or elapsed > MAX_DIRECT_WAIT:
                return False
            if self._is_routine(batch.op, response):
                session.batcher.apply_response([batch.op], response, Timing(call.sent, elapsed))
                self.batch = None
                call.close()
                if session.batcher.has_queued():
                    session.batcher.schedule_flush()
            return False

    def _is_routine(self, op: Op, response: ExecuteResponse) -> bool:
        """Report whether a response only completes its operation, without follow-up requests.

        Only such a response is safe to apply again, which the engine does after an interrupt.
        """
        session = self._session
        if op.final or op.abandoned or op.id != session.batcher.last_id or session.early_events:
            return False
        if response.throttle_time is not None or len(response.results) != 1:
            return False
        result = response.results[0].result
        if result is None or result.field != op.kind.value:
            return False
        if result.field != "acquire":
            return True
        acquired = result.value
        if acquired.outcome != Outcome.GRANTED or acquired.grant is None or acquired.stamp is None:
            return acquired.outcome == Outcome.HELD
        return (
            acquired.grant.depth == 1
            and int(acquired.ended) == 0
            and acquired.stamp.index >= session.listener.start_index
            and all(parent.lost is None for parent, _ in op.parents)
        )

    def watch(self) -> None:
        """Adopt the current batch if its caller does not finish it in time. Runs on the engine."""
        batch = self.batch
        if batch is not None and not batch.watched:
            batch.watched = True
            self._session.engine.loop.call_later(MAX_DIRECT_WAIT / 1e9, self._adopt, batch)

    def _adopt(self, batch: _Batch) -> None:
        with self._session.lock:
            if self.batch is not batch:
                return
            self.batch = None
            if not batch.call.intact:
                batch.call.close()
                batch.op.uncertain = batch.op.may_have_applied = True
            task = self._session.batcher.start_attempt([batch.op], batch.request, batch.call)
        task.add_done_callback(
            lambda _: batch.call.close()
        )  # It may end before it resumes the call.
