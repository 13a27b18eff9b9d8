"""Which node to ask, and how.

A transport finds the leader if its address is known, else the endpoints in turn, past those whose
circuit breaker is open. It lives in the loop of the engine and is not used from anywhere else.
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

ATTEMPT_TIMEOUT = 3.0  # a node without a quorum says so within 2 s
ATTEMPT_MOST = 12.0  # what it grows to while attempts run out of time
READ_MOST = 5.0  # half of the call timeout: the other half is for another node
ADMIN_TIMEOUT = 30.0
LEADER_HOPS = 3  # how often in a row NOT_LEADER is followed at once
DRAW_EVERY = 10 * 10**9  # at most, since a node that answers calls may refuse streams, ns
CHECK_NAME = "holdfast"  # any name would do
STREAM_FIRST = 5.0  # a stream that hangs must not keep its breaker from another probe
STREAM_SILENCE = 20.0  # the server is never silent for longer than 10 s


class Answer(Protocol):
    """What every answer has."""

    cluster: ClusterRef | None


T = TypeVar("T", bound=Answer)
Call = Callable[["Clients"], Awaitable[T]]


@dataclass(frozen=True)
class Kind:
    """How a call is made."""

    control: bool = False  # beside the calls for data, which cannot block it
    bypass: bool = False  # past the circuit breakers, and not counted by them
    timeout: float = ATTEMPT_TIMEOUT  # of one attempt, seconds; 0 means none
    most: float = ATTEMPT_MOST  # what that may grow to
    long: bool = False  # too long to find out by waiting that its node stands still
    lane: Lane | None = None  # in which its attempts take turns, if it is retried


READ = Kind(most=READ_MOST, lane=Lane.READS)
ADMIN = Kind(timeout=ADMIN_TIMEOUT, most=ADMIN_TIMEOUT, long=True)
CHECK = Kind(control=True, most=READ_MOST)


@dataclass(frozen=True)
class Timing:
    """When an attempt that was answered began, and how long it took, in nanoseconds."""

    sent: int
    took: int


@dataclass(frozen=True)
class Reading:
    """A stream: where it is read, and what ends it."""

    node: Node
    left: asyncio.Future[None]


def parse_endpoint(text: str) -> str:
    """Make a base URL of what a person may write: host:port, or a URL without a query."""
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
    """Finds a node to ask."""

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
        self._answering: Node | None = None  # who has answered last
        self._events: Reading | None = None
        self._next = 0
        self._turns = {lane: Turns(TURNS) for lane in Lane}
        self._starts = Turns(STARTS)
        self._cluster_id, self._epoch = "", 0
        self._slack = 1.0  # by which attempts last longer, since others ran out of time
        self.last: HoldfastError | None = None  # of the last attempt; None if it was answered

    def node(self, base: str) -> Node:
        """The node of a base URL, made if it is new."""
        if base not in self._known:

            def changed(before: str, now: str) -> None:
                self._log.info("circuit breaker of %s: %s, was %s", base, now, before)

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
        """Make the next attempt go elsewhere after a failure."""
        self.last = e
        if not retryable(e):
            node.reachable = False  # or an answer that names it as the leader would lead back there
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
        """The node that another one calls the leader; None if it is not to be followed."""
        if not leader or not self._follow:
            return None
        try:
            base = parse_endpoint(leader)
        except InvalidArgumentError:
            return None
        if source.base.startswith("https://") and not base.startswith("https://"):
            return None  # an answer does not talk us out of encryption
        node = self.node(base)
        return node if node.trusted(self._clock()) else None

    def _sent_to(self, leader: str, source: Node) -> bool:
        """Note the leader that a refusal names, and say whether that is worth following at once."""
        node = self._named(leader, source)
        if node is None:
            return False
        self._leader = node
        return node is not source

    def _heard(self, leader: str, source: Node) -> None:
        """Note the leader that an answer names.

        No call is risked on an address that may lead nowhere, as those behind a load balancer do:
        it is checked first, by a call that nobody waits for (HF-11.7).
        """
        node = self._named(leader, source)
        if node is None:
            return
        if node.reachable:
            self._leader = node
        else:
            self.checks.begin(node)

    async def _check(self, node: Node) -> None:
        """Make the cheapest of calls. The attempt notes what comes of it."""
        request = GetLockRequest(name=CHECK_NAME, stale=True)
        await self.attempt(node, CHECK, lambda n: n.lock.get_lock(request))

    def draw_events(self) -> None:
        """End their stream if another node has answered last, and that leads or the stream's has failed.

        A follower tells of grants later than the leader, and a node that stands still tells of none
        (HF-11.7).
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
        """Refuse an answer of another cluster or of an older epoch (HF-11.7)."""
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
        """Make one attempt at the best node, and follow NOT_LEADER to the address it names."""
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
                    self.last = e  # for those who give up; it is no reason to go elsewhere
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
        """Make one call to one node. It times out early when one of `ends` completes."""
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
            self.checks.doubt(node)  # else callers with little patience would come here for ever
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
                self._pace(slack, 2)
            raise failure from failure.__cause__
        at = Timing(sent, self._clock() - sent)
        node.answered()
        telling = limit and kind is not CHECK  # a check says nothing about the node that serves
        if telling and at.took > limit / 4 * 10**9:
            self._pace(slack, 2)
        elif telling and at.took < limit / 16 * 10**9:
            self._pace(slack, 1 / 2)
        ref = getattr(answer, "cluster", None)  # some answers to operators have none
        self._accept(node, ref)
        if ref is not None:
            node.reachable = True
            self._heard(ref.leader, node)
            self._answering = node
            node.observe(ref.term)
        return answer, at

    def _pace(self, began_with: float, factor: float) -> None:
        """Give the next attempts more time, or less: to ask a slow service again and again would help
        nobody. Attempts that were under way together say the same, and count once."""
        if self._slack == began_with:
            self._slack = min(max(factor * began_with, 1.0), ATTEMPT_MOST / ATTEMPT_TIMEOUT)

    async def retrying(self, kind: Kind, call: Call[T]) -> tuple[T, Timing]:
        """Make a call until it is answered or its error is final."""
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
        """Read one stream from one node until it breaks, goes silent, or is not read any more.

        That of the `events` of a session ends too when another node draws it. `awaited` says whether
        a caller depends on the stream; by default one always does.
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
                failure = asyncio.CancelledError()  # which says nothing about the node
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
