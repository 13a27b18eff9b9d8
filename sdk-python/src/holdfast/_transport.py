"""Endpoint selection, retries and streams (HF-11.7).

Calls go to the leader if it is known. Otherwise they rotate through the endpoints, skipping those
with an open circuit breaker.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from dataclasses import dataclass
from typing import Protocol, TypeVar
from urllib.parse import urlsplit

from ._breaker import Attempt, Breaker, Verdict, judge
from ._call_error import call_error, turned_away, unmasked
from ._checks import Checks
from ._clock import Clock
from ._engine import within
from ._errors import (
    HoldfastError,
    InvalidArgumentError,
    NotLeaderError,
    RateLimitedError,
    Reason,
    error,
    retryable,
)
from ._failover import Failover
from ._gen.holdfast.v1.lock_pb import GetLockRequest
from ._gen.holdfast.v1.types_pb import ClusterRef
from ._node import Clients, Node
from ._retry import pause
from ._turns import STARTS, TURNS, Lane, Turns

ATTEMPT_TIMEOUT = 3.0  # seconds; a node reports a missing quorum within 2 s
ATTEMPT_MOST = 12.0  # upper bound of the adaptive timeout
READ_MOST = 5.0  # half of the default call timeout, leaving time for another node
ADMIN_TIMEOUT = 30.0
LEADER_HOPS = 3  # consecutive NOT_LEADER redirects followed without a backoff
# Min ns between moves of the event stream to one endpoint, which may be rejecting streams.
DRAW_EVERY = 10 * 10**9
CHECK_NAME = "holdfast"  # arbitrary
STREAM_FIRST = 5.0  # keeps a hung stream from occupying a half-open breaker
STREAM_SILENCE = 20.0  # the server sends a message at least every 10 s


class Answer(Protocol):
    """A response that identifies its cluster."""

    cluster: ClusterRef | None


T = TypeVar("T", bound=Answer)
Call = Callable[["Clients"], Awaitable[T]]


@dataclass(frozen=True)
class Kind:
    """The connection pool, timeout and limits for one kind of call."""

    control: bool = False  # use the control pool, which data calls cannot block
    bypass: bool = False  # neither blocked nor counted by the circuit breakers
    timeout: float = ATTEMPT_TIMEOUT  # seconds per attempt; 0 means no limit
    most: float = ATTEMPT_MOST  # upper bound of the adaptive timeout
    long: bool = False  # use probes to detect a frozen node
    lane: Lane | None = None  # the concurrency limit that `call_with_retry` applies


READ = Kind(most=READ_MOST, lane=Lane.READS)
ADMIN = Kind(timeout=ADMIN_TIMEOUT, most=ADMIN_TIMEOUT, long=True)
CHECK = Kind(control=True, most=READ_MOST)


@dataclass(frozen=True)
class Timing:
    """The start time and duration of a successful attempt, in nanoseconds."""

    sent: int
    took: int


@dataclass(frozen=True)
class Reading:
    """An open stream. Cancelling `moved` closes it, so that it can reopen on another endpoint."""

    node: Node
    left: asyncio.Future[None]


def parse_endpoint(text: str) -> str:
    """Normalize `host:port` or an HTTP(S) URL to a base URL, or raise `InvalidArgumentError`."""
    full = text.strip() if isinstance(text, str) else ""
    if "://" not in full:
        full = "http://" + full
    try:
        url = urlsplit(full)
        bad = (
            not url.hostname
            or url.scheme not in ("http", "https")
            or bool(url.query)
            or bool(url.fragment)
            or "@" in url.netloc
            or (url.port is not None and url.port < 1)
        )
    except ValueError:
        bad = True
    if bad:
        raise InvalidArgumentError(
            f"endpoints: {text!r} is not a base URL",
            field="endpoints",
            hint='such as "http://127.0.0.1:7480"',
        )
    return f"{url.scheme}://{url.netloc}{url.path.rstrip('/')}"


class Transport:
    """Routes calls to the cluster's endpoints. Its methods must run on the engine thread."""

    def __init__(
        self,
        endpoints: list[str],
        *,
        clock: Clock,
        log: logging.Logger,
        follow: bool,
        tls: ssl.SSLContext | None,
        silence: float = STREAM_SILENCE,
    ) -> None:
        self._clock, self._log, self._follow, self._tls = clock, log, follow, tls
        self._silence = silence
        self._known: dict[str, Node] = {}
        self._nodes = list(dict.fromkeys(self.node(base) for base in endpoints))
        for node in self._nodes:
            node.reachable = True
        self.checks = Checks(self._nodes, clock, self._check, self._avoid)
        self._failover = Failover(self._nodes, lambda: self._cluster_id, self._redirect)
        self._leader: Node | None = None
        self._answering: Node | None = None
        self._events: Reading | None = None
        self._next = 0
        self._turns = {lane: Turns(TURNS) for lane in Lane}
        self._starts = Turns(STARTS)
        self._cluster_id, self._epoch = "", 0
        self._timeout = AdaptiveTimeout(max_scale=ATTEMPT_MOST / ATTEMPT_TIMEOUT)
        self.last: HoldfastError | None = None  # cleared by the next successful response

    def node(self, base: str) -> Node:
        """Return the endpoint for a base URL, creating it on first use."""
        if base not in self._known:

            def changed(before: str, now: str) -> None:
                self._log.info("circuit breaker of %s: now %s, was %s", base, now, before)

            self._known[base] = Node(base, Breaker(base, changed), self._tls)
        return self._known[base]

    def _pick(self, bypass: bool) -> tuple[Node, Attempt | None]:
        candidates = [
            self._nodes[(self._next + i) % len(self._nodes)] for i in range(len(self._nodes))
        ]
        if self._leader is not None and self._leader.trusted(self._clock()):
            candidates.insert(0, self._leader)
        for node in candidates:
            if bypass:
                if node.breaker.state() == "closed":
                    return node, None
            elif (attempt := node.breaker.allow()) is not None:
                return node, attempt
        if bypass:
            return candidates[0], None
        raise error(
            Reason.CIRCUIT_OPEN, "the circuit breakers of all endpoints are open", cause=self.last
        )

    def _advance(self, node: Node, e: HoldfastError) -> None:
        """Record a failure and route the next attempt to another endpoint."""
        self.last = e
        if not retryable(e):
            node.reachable = False  # Otherwise a leader hint would lead straight back.
        self._avoid(node)

    def _avoid(self, node: Node) -> None:
        if self._leader is node:
            self._leader = None
        if self._nodes[self._next % len(self._nodes)] is node:
            self._next = (self._next + 1) % len(self._nodes)

    def _redirect(self, witness: Node, leader: str) -> None:
        """Send the next attempts to the leader if it may be followed, and otherwise to the witness."""
        self._leader, self._next = None, self._nodes.index(witness)
        self._heard(leader, witness)

    def _named(self, leader: str, source: Node) -> Node | None:
        """Return the endpoint for a leader hint from `source`, or None if it must be ignored."""
        if not leader or not self._follow:
            return None
        try:
            base = parse_endpoint(leader)
        except InvalidArgumentError:
            return None
        if source.base.startswith("https://") and not base.startswith("https://"):
            return None  # Never downgrade from TLS to plaintext.
        node = self.node(base)
        return node if node.trusted(self._clock()) else None

    def _sent_to(self, leader: str, source: Node) -> bool:
        """Apply the hint of a NOT_LEADER error. Returns whether to retry there immediately."""
        node = self._named(leader, source)
        if node is None:
            return False
        self._leader = node
        return node is not source

    def _heard(self, leader: str, source: Node) -> None:
        """Apply the leader hint of a successful response.

        An unverified address is probed first, because it may be unreachable from here, for example
        behind a load balancer (HF-11.7).
        """
        node = self._named(leader, source)
        if node is None:
            return
        if node.reachable:
            self._leader = node
        else:
            self.checks.begin(node)

    async def _check(self, node: Node) -> None:
        """Send a cheap stale read. `attempt` updates the endpoint's health."""
        request = GetLockRequest(name=CHECK_NAME, stale=True)
        await self.attempt(node, CHECK, lambda n: n.lock.get_lock(request))

    def draw_events(self) -> None:
        """Close the event stream if it should reopen on the endpoint that responded last.

        That is the case if this endpoint is the leader, or if the stream's endpoint has failed. A
        follower reports grants later than the leader, and a frozen node never does (HF-11.7).
        """
        if self._events is not None:
            self._failover.wake(self._events.node)
        node = self._answering
        if node is None or self._events is None or self._events.node is node:
            return
        now = self._clock()
        if now >= node.draws_at and (self._leader is node or not self._events.node.trusted(now)):
            node.draws_at = now + DRAW_EVERY
            self._events.left.cancel()

    def _accept(self, node: Node, ref: ClusterRef | None) -> None:
        """Raise `ForkedError` for a response from another cluster or an older epoch (HF-11.7)."""
        if ref is None or not ref.cluster_id:
            return
        if not self._cluster_id:
            self._cluster_id, self._epoch = ref.cluster_id, ref.epoch
        if ref.cluster_id != self._cluster_id:
            raise error(
                Reason.FORKED,
                f"{node.base} is in cluster {ref.cluster_id}, not {self._cluster_id}",
                hint="do all endpoints belong to one cluster?",
            )
        if ref.epoch < self._epoch:
            raise error(
                Reason.FORKED,
                f"the answer is from epoch {ref.epoch}, after one from epoch {self._epoch}",
                hint="a node serves a history that was replaced",
            )
        self._epoch, self.last = ref.epoch, None

    async def once(self, kind: Kind, call: Call[T]) -> tuple[T, Timing]:
        """Make one attempt on the preferred endpoint, following NOT_LEADER redirects."""
        hop = 0
        while True:
            node, attempt = self._pick(kind.bypass)
            failure: BaseException | None = None
            aborted = self._failover.track(node)
            try:
                return await self.attempt(node, kind, call, aborted)
            except HoldfastError as e:
                failure = e
                if not retryable(e) and not turned_away(e):
                    raise
                if isinstance(e, RateLimitedError):
                    self.last = e  # Keep the cause for timeouts, but stay on this endpoint.
                    raise
                if isinstance(e, NotLeaderError) and self._sent_to(e._leader, node):
                    hop += 1
                    if hop <= LEADER_HOPS:
                        continue
                self._advance(node, e)
                raise
            except BaseException as e:
                failure = e
                raise
            finally:
                self._failover.untrack(node, aborted)
                if attempt is not None:
                    node.breaker.report(attempt, judge(failure))

    async def attempt(
        self, node: Node, kind: Kind, call: Call[T], *ends: asyncio.Future[None]
    ) -> tuple[T, Timing]:
        """Make one call to one endpoint. It times out early when any of `aborts` completes."""
        sent, slack = self._clock(), self._slack
        limit = min(kind.timeout * slack, kind.most)
        try:
            asked = unmasked(call(node.clients(kind.control)))
            if kind.long:
                with self.checks.attending(node) as cut:
                    ends = (*ends, cut)
                    answer = await within(asked, limit or None, *ends)
            else:
                answer = await within(asked, limit or None, *ends)
        except asyncio.CancelledError:
            # Otherwise callers with short timeouts would never move away from a frozen endpoint.
            self.checks.doubt(node)
            raise
        except Exception as e:
            failure = call_error(e)
            if failure._unreached:
                node.failed(self._clock(), kind.control)
            elif not failure._unsent:
                node.answered()
            if (
                isinstance(e, asyncio.TimeoutError)
                and kind is not CHECK
                and not any(end.done() for end in ends)
            ):
                self._timeout.record_timeout(slack)
            raise failure from failure.__cause__
        at = Timing(sent, self._clock() - sent)
        node.answered()
        if limit and kind is not CHECK:  # Probes do not measure the endpoint that serves calls.
            self._timeout.record_response(slack, at.took, limit)
        ref = getattr(answer, "cluster", None)  # Some admin responses have no such field.
        self._accept(node, ref)
        if ref is not None:
            node.reachable = True
            self._heard(ref.leader, node)
            self._answering = node
            node.observe(ref.term)
        return answer, at

    async def retrying(self, kind: Kind, call: Call[T]) -> tuple[T, Timing]:
        """Retry a call with backoff until it succeeds or fails with a non-retryable error."""
        turn = self._turns[kind.lane] if kind.lane else contextlib.nullcontext()
        failures = 0
        while True:
            if kind.long:
                await self._starts.stagger()
            try:
                async with turn:
                    return await self.once(kind, call)
            except HoldfastError as e:
                if not retryable(e):
                    raise
                failures += 1
                wait = pause(failures, e)
            await asyncio.sleep(wait)

    async def stream(
        self,
        begin: Callable[[Clients], AsyncIterator[T]],
        *,
        events: bool = False,
        awaited: Callable[[], bool] | None = None,
    ) -> AsyncGenerator[T, None]:
        """Yield the messages of one stream until it ends, fails or times out.

        `events` marks the session's event stream, which `move_event_stream` may close. `awaited`
        reports whether a caller currently depends on the stream (default: always).
        """
        if not events:
            await self._starts.stagger()
        node, attempt = self._pick(False)
        reading = Reading(node, asyncio.get_running_loop().create_future())
        if events:
            self._events = reading
        messages: AsyncIterator[T] | None = None
        failure: BaseException | None = None
        patience = min(self._silence, STREAM_FIRST * self._slack)
        aborted = self._failover.track(node, awaited)
        try:
            messages = begin(node.data)
            while True:
                try:
                    message = await within(
                        unmasked(messages.__anext__()), patience, reading.left, aborted
                    )
                except StopAsyncIteration:
                    return
                patience = self._silence
                if attempt is not None:
                    node.breaker.report(attempt, Verdict.SUCCESS)
                    attempt = None
                self._accept(node, message.cluster)
                if message.cluster is not None:
                    self._heard(message.cluster.leader, node)
                    node.observe(message.cluster.term)
                yield message
        except Exception as e:
            if reading.left.done():
                failure = asyncio.CancelledError()  # The breaker does not count cancellations.
                return
            failure = call_error(e)
            self._broken(node, failure)
            raise failure from failure.__cause__
        except BaseException as e:
            failure = e
            raise
        finally:
            self._failover.untrack(node, aborted)
            if self._events is reading:
                self._events = None
            if attempt is not None:
                node.breaker.report(attempt, judge(failure))
            close = getattr(messages, "aclose", None)
            if close is not None:
                await close()

    def _broken(self, node: Node, e: HoldfastError) -> None:
        if e._unreached:
            node.failed(self._clock(), control=False)
        if not retryable(e) and not turned_away(e):
            return
        if not (isinstance(e, NotLeaderError) and self._sent_to(e._leader, node)):
            self._advance(node, e)

    def close(self) -> None:
        """Close every connection."""
        self._follow = False
        self.checks.close()
        self._failover.close()
        for node in self._known.values():
            node.close()
