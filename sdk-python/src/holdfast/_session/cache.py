"""The cached grants of one session, and the local queues of their keys (HF-32.9 to HF-32.13).

For example, with three callers of one exclusive key:

    a acquires      sent with `cached`; the key is busy
    b acquires      waits in the local queue
    a releases      nothing is sent; b takes the grant
    b releases      nothing is sent; the grant is idle
    c acquires      a hit
    recall          the grant is retired, and the key cools off
    c releases      sent to the server

A release only makes the grant idle and wakes the first waiter, which then takes it. A waiter that is
cancelled or slow to run therefore never has a grant. The session lock guards all state.
"""

import enum
import heapq
import itertools
from collections import OrderedDict
from collections.abc import Callable

from .._gen.holdfast.v1 import types_pb
from .._runtime.engine import Latch
from .cached_hold import CachedHold, Key, KeyedHold, KeyState
from .state import HandleState, Hold, Op, SessionContext

REUSE_PERIOD = 10**9  # ns, from the request that obtained a grant
MAX_BARGING = 10**6  # ns for which new acquires may pass the first waiter, to save thread switches
MAX_IDLE_GRANTS = 256
MIN_COOLING = 100 * 10**6  # ns
MAX_COOLING = 30 * 10**9  # ns
MAX_COOLING_KEYS = 1024


class Step(enum.Enum):
    """What an eligible acquire does next."""

    HIT = enum.auto()
    WAIT = enum.auto()  # for `Ticket.wakeup`
    SEND_CACHED = enum.auto()
    SEND_ORDINARY = enum.auto()


class _Queue(KeyState):
    """A key with its local queue. It is in `GrantCache._keys` while it has members or waiters."""

    def __init__(self, key: Key) -> None:
        super().__init__(key)
        self.waiters: OrderedDict[Ticket, None] = OrderedDict()
        self.first: Ticket | None = None
        self.first_since = 0  # when `first` became the first waiter, ns


class GrantCache:
    """The methods require the session lock."""

    def __init__(self, session: SessionContext) -> None:
        self.session = session
        self.closed = False
        self.hits = 0  # since a caller last yielded to other threads and tasks
        self.on_recall: Callable[[], None] = lambda: None  # runs on the engine
        self._keys: dict[Key, _Queue] = {}
        self._idle: OrderedDict[CachedHold, None] = OrderedDict()  # longest idle first
        # When each key stops cooling off and for how long it did, in ns; oldest first.
        self._cooling: OrderedDict[Key, tuple[int, int]] = OrderedDict()
        self._timers: list[tuple[int, int, CachedHold, Callable[[], None]]] = []  # a min-heap
        self._sequence = itertools.count()

    def take(self, key: Key, state: HandleState, ticket: Ticket | None = None) -> bool:
        """Attach a handle to an idle grant. Returns False if there is none that it may take."""
        queue = self._keys.get(key)
        if queue is None or not queue.idle:
            return False
        now = self.session.clock()
        if queue.waiters and queue.first is not ticket and now - queue.first_since >= MAX_BARGING:
            return False
        if self._cooling and self.is_cooling(key):
            return False
        while queue.idle:
            hold, _ = queue.idle.popitem()
            self._idle.pop(hold, None)
            if now < hold.reusable_until:
                hold.add(state)
                self.hits += 1
                self._cooling.pop(key, None)
                return True
            hold.retire()
        return False

    def put(self, hold: CachedHold) -> None:
        """Make a grant idle."""
        queue = self._keys[hold.key_state.key]
        queue.idle[hold] = self._idle[hold] = None
        if queue.waiters:
            self._advance(queue)
        if len(self._idle) > MAX_IDLE_GRANTS:
            next(iter(self._idle)).retire()

    def remove_idle(self, hold: CachedHold) -> None:
        hold.key_state.idle.pop(hold, None)
        self._idle.pop(hold, None)

    def remove_member(self, key: Key, member: object) -> None:
        """Record that a request has failed, or that a grant has ended."""
        if (queue := self._keys.get(key)) is not None:
            queue.members.discard(member)
            self._advance(queue)

    def _advance(self, queue: _Queue) -> None:
        """Wake the first waiter unless the key is busy, and forget a key that is not in use."""
        first = next(iter(queue.waiters), None)
        if first is not queue.first:
            queue.first, queue.first_since = first, self.session.clock()
        if first is not None and not queue.busy:
            first.wakeup.set()
        elif first is None and not queue.members:
            del self._keys[queue.key]

    def next_step(self, ticket: Ticket, state: HandleState, *, may_wait: bool) -> Step:
        """Decide how an eligible acquire proceeds, when it arrives and each time it is woken."""
        key = ticket.key
        queue = self._keys.get(key) or _Queue(key)
        waiting = ticket in queue.waiters
        its_turn = not queue.waiters or queue.first is ticket
        if self.closed or (self.is_cooling(key) and not (waiting and (queue.busy or not its_turn))):
            return Step.SEND_ORDINARY
        if (its_turn or not waiting) and self.take(key, state, ticket):
            ticket.leave()
            return Step.HIT
        if its_turn and not queue.busy:
            step = Step.SEND_CACHED
            self._keys[key] = queue
            queue.members.add(ticket)
            queue.waiters.pop(ticket, None)
        elif may_wait:
            step = Step.WAIT
            ticket.wakeup, queue.waiters[ticket] = Latch(), None
        else:
            return Step.SEND_ORDINARY
        self._advance(queue)
        return step

    def is_cooling(self, key: Key) -> bool:
        entry = self._cooling.get(key)
        return entry is not None and self.session.clock() < entry[0]

    def cool_off(self, key: Key) -> None:
        """Make the key's acquires ordinary for a while, twice as long as the last time (HF-32.13)."""
        if self.is_cooling(key):
            return
        _, previous = self._cooling.pop(key, (0, 0))
        period = min(max(2 * previous, MIN_COOLING), MAX_COOLING)
        self._cooling[key] = self.session.clock() + period, period
        if len(self._cooling) > MAX_COOLING_KEYS:
            self._cooling.popitem(last=False)

    def call_at(self, due: int, hold: CachedHold, callback: Callable[[], None]) -> None:
        """Run a callback at a local time, unless the grant has ended. It uses the session's timer."""
        heapq.heappush(self._timers, (due, next(self._sequence), hold, callback))
        if due < self.session.next_check:
            self.session.reschedule_check()

    def run_timers(self, now: int) -> int | None:
        """Run the callbacks that are due, and return the time of the next one."""
        while self._timers:
            due, _, hold, callback = self._timers[0]
            if now < due and not hold.ended:
                return due
            heapq.heappop(self._timers)
            if not hold.ended:
                callback()
        return None

    def close(self) -> None:
        """Retire every grant and wake every waiter, because the client or the session is ending."""
        self.closed = True
        for queue in list(self._keys.values()):
            for member in list(queue.members):
                if isinstance(member, CachedHold):
                    member.retire()
            for ticket in list(queue.waiters):
                ticket.wakeup.set()

    def discard(self) -> None:
        """Forget everything in a forked child, without sending a release or waking anyone."""
        self.closed = True
        self._keys, self._idle, self._timers = {}, OrderedDict(), []


class Ticket:
    """An eligible acquire that has no grant yet. Its methods require the session lock."""

    def __init__(self, cache: GrantCache, key: Key) -> None:
        self._cache, self.key = cache, key
        self.session = cache.session
        self.wakeup = Latch()  # replaced before each wait

    def leave(self) -> None:
        """Leave the local queue, and stop keeping the key busy. Idempotent."""
        if (queue := self._cache._keys.get(self.key)) is not None:
            queue.waiters.pop(self, None)
        self._cache.remove_member(self.key, self)

    def new_hold(self, op: Op, grant: types_pb.Grant, index: int) -> Hold:
        """Return the hold for the grant of an acquire that was sent with `cached`."""
        hold_type = CachedHold if grant.cached else KeyedHold
        return hold_type(op, grant, index, self._cache, self._cache._keys[self.key])

    def hand_over(self, op: Op, *, queued: bool) -> None:
        """Let the grant keep the key busy, now that its handle is attached."""
        cache, hold = self._cache, op.hold
        assert isinstance(hold, KeyedHold)
        hold.key_state.members.add(hold)
        self.leave()
        if isinstance(hold, CachedHold):
            session = self.session
            at_risk = session.renewed_at + session.ttl // 2
            # The session's deadlines only move forward, so a hit needs just this one comparison.
            hold.start(min(op.created_at + REUSE_PERIOD, at_risk, hold.valid_until()))
        elif not queued:
            cache.cool_off(self.key)
