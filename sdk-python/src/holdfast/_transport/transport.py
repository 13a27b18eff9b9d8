"""Endpoint selection, retries and streams (HF-11.7).

Calls go to the leader if it is known. Otherwise they rotate through the endpoints, skipping those
with an open circuit breaker.
"""

import asyncio
import contextlib
import logging
import math
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from typing import Protocol

from .._errors import HoldfastError, InvalidArgumentError, Reason, error, retryable
from .._gen.holdfast.v1.lock_pb import GetLockRequest
from .._gen.holdfast.v1.types_pb import ClusterRef
from .._runtime.clock import Clock
from .._runtime.engine import with_timeout
from .adaptive_timeout import AdaptiveTimeout
from .breaker import Attempt, Verdict, classify
from .call import ATTEMPT_TIMEOUT, MAX_ATTEMPT_TIMEOUT, PROBE, Call, CallPolicy, Response, Timing
from .credentials import Credentials
from .direct import ROUTE_LIFETIME, DirectCall, Route
from .endpoint import Endpoint, Stubs, parse_endpoint
from .endpoint_set import EndpointSet
from .errors import could_not_connect, may_be_proxy_error, translate_error
from .failover import Failover, OpenStream
from .limiter import MAX_CONCURRENT_CALLS, MAX_STARTS_PER_TICK, Limiter, LimitGroup
from .overload import RetryBudget, Throttle
from .probe import Prober
from .retry import retry_delay

MAX_REDIRECTS = 3  # consecutive redirects followed without a backoff
# Min ns between moves of the event stream to one endpoint, which may be rejecting streams.
STREAM_MOVE_INTERVAL = 10 * 10**9
PROBE_LOCK_NAME = "holdfast"  # the server lets every principal probe this name
STREAM_OPEN_TIMEOUT = 5.0  # keeps a hung stream from occupying a half-open breaker
STREAM_IDLE_TIMEOUT = 20.0  # the server sends a message at least every 10 s


class Target(Protocol):
    """Selects the cluster of each attempt; see `Router`."""

    current: Transport

    def failed(self, at: Transport, e: HoldfastError) -> None: ...


class Transport:
    """Routes calls to the cluster's endpoints. Only `direct_call` may run outside the engine."""

    def __init__(
        self,
        endpoints: list[str],
        *,
        clock: Clock,
        log: logging.Logger,
        follow: bool,
        credentials: Credentials,
        lookup_interval: float = math.inf,
    ) -> None:
        self._clock, self._log, self._follow, self.credentials = clock, log, follow, credentials
        self.endpoints = EndpointSet(endpoints, credentials, log, lookup_interval, self._on_retired)
        configured = self.endpoints.configured
        self.throttle, self._budget = Throttle(), RetryBudget()
        self._timeout = AdaptiveTimeout(max_scale=MAX_ATTEMPT_TIMEOUT / ATTEMPT_TIMEOUT)
        self.prober = Prober(configured, clock, self._probe, self._avoid, self.throttle)
        self._failover = Failover(configured, self, self.throttle, self._timeout)
        self._leader: Endpoint | None = None  # or the follower that it has assigned
        self._assigned: Endpoint | None = None  # named by the last response to a batch
        # It last served a sticky call or the event stream, and has not failed since. Following the
        # leader instead would make all clients connect to it after each election.
        self._sticky: Endpoint | None = None
        self._last_responder: Endpoint | None = None
        self._direct_route: Route | None = None  # withdrawn by any failure or probe
        self._events: OpenStream | None = None
        self._limiters = {limit_group: Limiter(MAX_CONCURRENT_CALLS) for limit_group in LimitGroup}
        self._start_limiter = Limiter(MAX_STARTS_PER_TICK)
        self.on_epoch: Callable[[ClusterRef], None] = lambda _: None  # set by the latest session
        credentials.incarnation.on_raised = self._enter_epoch
        self.last_error: HoldfastError | None = None  # cleared by the next successful response
        self.uses_tls = any(base.startswith("https://") for base in endpoints)
        self._refusal: Callable[[str], str] = lambda _: ""  # why a leader must not be followed

    def for_cluster(
        self, cluster_id: str, bases: list[str], refusal: Callable[[str], str]
    ) -> Transport:
        """Return a transport with the same settings for the cluster that a redirect has named."""
        other = Transport(
            bases,
            clock=self._clock,
            log=self._log,
            follow=self._follow,
            credentials=self.credentials.for_cluster(cluster_id),
            lookup_interval=self.endpoints.lookup_interval,
        )
        other._refusal = refusal
        return other

    def start_at(self, endpoint: Endpoint) -> None:
        """Route calls to a configured endpoint, unless a call has already succeeded."""
        if self._last_responder is None:
            self.endpoints.prefer(endpoint)

    def _pick(self, bypass_breaker: bool, sticky: bool) -> tuple[Endpoint, Attempt | None]:
        candidates, leader = self.endpoints.rotation(), self._leader
        if leader is not None and not leader.retired and leader.trusted(self._clock()):
            candidates.insert(0, leader)
        if sticky and self._sticky is not None and not self._sticky.retired:
            candidates.insert(0, self._sticky)
        for endpoint in candidates:
            if bypass_breaker:
                if endpoint.breaker.state() == "closed":
                    return endpoint, None
            elif (attempt := endpoint.breaker.allow()) is not None:
                return endpoint, attempt
        if bypass_breaker:
            return candidates[0], None
        raise error(
            Reason.CIRCUIT_OPEN,
            "the circuit breakers of all endpoints are open",
            cause=self.last_error,
        )

    def _advance(self, endpoint: Endpoint, e: HoldfastError) -> None:
        """Record a failure and route the next attempt to another endpoint."""
        self.last_error = e
        if not retryable(e):
            endpoint.reachable = False  # Otherwise a leader hint would lead straight back.
        endpoint.refresh_addresses()
        self._avoid(endpoint)

    def _avoid(self, endpoint: Endpoint) -> None:
        self._direct_route = None
        if self._leader is endpoint:
            self._leader = None
        if self._sticky is endpoint:
            self._sticky = None
        self.endpoints.skip(endpoint)

    def _on_retired(self, endpoint: Endpoint) -> None:
        """Move the event stream, because no further call would notice that its node is gone."""
        if self._events is not None and self._events.endpoint is endpoint:
            self._events.moved.cancel()

    def redirect(self, witness: Endpoint, leader: str) -> None:
        """Send the next attempts to the leader if it may be followed, and otherwise to the witness."""
        self._leader = witness if self._follow and not leader else None  # A leader names no URL.
        self._sticky = self._direct_route = None
        self.endpoints.prefer(witness)
        self._observe_leader(leader, witness)

    def leave(self, deposed: Endpoint, witness: Endpoint, leader: str) -> None:
        """Send later calls and an awaited event stream to a new leader, and abort nothing."""
        if self._follow:
            self.redirect(witness, leader)
            events = self._events
            if events is not None and events.endpoint is deposed and events.awaited():
                events.moved.cancel()

    def _resolve_leader_hint(self, leader: str, source: Endpoint) -> Endpoint | None:
        """Return the endpoint for a leader hint from `source`, or None if it must be ignored."""
        if not leader or not self._follow or self._refusal(leader):
            return None
        try:
            base = self.credentials.check_endpoint(parse_endpoint(leader))
        except InvalidArgumentError:
            return None
        if source.base.startswith("https://") and not base.startswith("https://"):
            return None  # Never downgrade from TLS to plaintext.
        endpoint = self.endpoints.for_hint(base, source, self._clock())
        return endpoint if endpoint.trusted(self._clock()) else None

    def _follow_redirect(self, leader: str, source: Endpoint) -> bool:
        """Apply the hint of a NOT_LEADER error. Returns whether to retry there immediately."""
        endpoint = self._resolve_leader_hint(leader, source)
        if endpoint is None:
            return False
        self._leader = endpoint
        if self._sticky is source:
            self._sticky = None
        return endpoint is not source

    def _observe_hints(self, ref: ClusterRef, source: Endpoint, sticky: bool, batch: bool) -> None:
        """Follow the leader, or the follower that it names in responses to batches (HF-11.7)."""
        if batch:
            self._assigned = self._observe_leader(ref.preferred_endpoint, source)
        if self._assigned is None or self._assigned is not self._leader:
            self._observe_leader(ref.leader, source, probe=not sticky)

    def _observe_leader(
        self, leader: str, source: Endpoint, *, probe: bool = True
    ) -> Endpoint | None:
        """Adopt the leader hint of a successful response, and return its endpoint if it is used.

        An unverified address is probed first, because it may be unreachable from here, for example
        behind a load balancer (HF-11.7). Without `probe`, it is ignored.
        """
        endpoint = self._resolve_leader_hint(leader, source)
        if endpoint is None:
            return None
        if endpoint.reachable:
            self._leader = endpoint
        elif probe:
            self.prober.start(endpoint)
        return endpoint if endpoint.reachable else None

    async def _probe(self, endpoint: Endpoint) -> None:
        """Send a cheap stale read. `_attempt` updates the endpoint's health."""
        request = GetLockRequest(name=PROBE_LOCK_NAME, stale=True)
        await self.attempt(endpoint, PROBE, lambda stubs: stubs.lock.get_lock(request))
        self._direct_route = None  # The next hint may now be followed.

    def move_event_stream(self) -> None:
        """Close the event stream if it should reopen on the endpoint that responded last.

        That is the case if this endpoint is the leader, or if the stream's endpoint has failed. A
        follower reports grants later than the leader, and a frozen node never does (HF-11.7).
        """
        if self._events is not None:
            self._failover.wake(self._events.endpoint)
        endpoint = self._last_responder
        if endpoint is None or self._events is None or self._events.endpoint is endpoint:
            return
        now = self._clock()
        if now >= endpoint.next_stream_move_at and (
            self._leader is endpoint or not self._events.endpoint.trusted(now)
        ):
            endpoint.next_stream_move_at = now + STREAM_MOVE_INTERVAL
            self._events.moved.cancel()

    def _validate_cluster(self, endpoint: Endpoint, ref: ClusterRef | None) -> None:
        if ref is not None and ref.cluster_id:
            self.credentials.incarnation.validate(ref, endpoint)
            self.last_error = None

    def _enter_epoch(self, ref: ClusterRef) -> None:
        self._direct_route = None
        for endpoint in self.endpoints:
            endpoint.term, endpoint.led = 0, False  # Terms of different epochs are not comparable.
        self.on_epoch(ref)

    def direct_call(self) -> DirectCall | None:
        """Return a call that the current thread can send, if a route and a connection are ready."""
        route, now = self._direct_route, self._clock()
        if route is None or now >= route.offered_at + ROUTE_LIFETIME or route.endpoint.retired:
            return None
        credential = self.credentials.peek()
        if credential is None or self._leader not in (None, route.endpoint):
            return None
        connection = route.endpoint.data.http.borrow(credential.tls)
        return None if connection is None else DirectCall(route, connection, credential, now)

    def _offer_route(self, endpoint: Endpoint, ref: ClusterRef) -> None:
        calm = self._timeout.scale == 1 and self._budget.is_full() and endpoint.breaker.is_clear()
        offered = calm and self._pick(bypass_breaker=True, sticky=False)[0] is endpoint
        self._direct_route = Route(endpoint, ref, self._clock()) if offered else None

    async def call_once[T: Response](
        self, policy: CallPolicy, call: Call[T], begun: DirectCall | None = None
    ) -> tuple[T, Timing]:
        """Make one attempt on the preferred endpoint, following redirects and new credentials.

        While `begun` is open, `call` must resume it instead of sending a request.
        """
        return await self.credentials.call(
            lambda: self._route(policy, call, begun),
            policy.max_timeout,
            policy.long_running,
            begun.credential if begun else None,
        )

    async def attempt[T: Response](
        self, endpoint: Endpoint, policy: CallPolicy, call: Call[T]
    ) -> tuple[T, Timing]:
        """Make one attempt on a specific endpoint, regardless of its breaker."""
        return await self.credentials.call(lambda: self._attempt(endpoint, policy, call))

    async def _route[T: Response](
        self, policy: CallPolicy, call: Call[T], begun: DirectCall | None
    ) -> tuple[T, Timing]:
        redirects = refusals = 0
        while True:
            if begun is None or not begun.open:
                begun = None
                endpoint, attempt = self._pick(policy.bypass_breaker, policy.sticky)
            else:
                endpoint = begun.endpoint
                attempt = None if policy.bypass_breaker else endpoint.breaker.allow()
            failure: BaseException | None = None
            prompt = policy.timeout > 0 and not policy.long_running
            aborted = self._failover.track(endpoint, lambda: policy.awaited, prompt=prompt)
            try:
                response, timing = await self._attempt(endpoint, policy, call, aborted)
                return response, timing if begun is None else begun.timing(timing)
            except HoldfastError as e:
                failure = e
                if not retryable(e) and not may_be_proxy_error(e):
                    raise
                if e.reason is Reason.RATE_LIMITED:
                    self.last_error = e  # Keep the cause for timeouts, but stay on this endpoint.
                    if policy.starts_work:
                        self.throttle.extend(e.retry_after)
                    raise
                if e.reason is Reason.NOT_LEADER and self._follow_redirect(e._leader, endpoint):
                    redirects += 1
                    if redirects <= MAX_REDIRECTS:
                        continue
                self._advance(endpoint, e)
                refusals += 1
                if could_not_connect(e) and refusals < len(self.endpoints.of(endpoint.base)):
                    continue  # A name often has an address on which no node listens, such as ::1.
                raise
            except BaseException as e:
                failure = e
                raise
            finally:
                self._failover.untrack(endpoint, aborted)
                if attempt is not None:
                    endpoint.breaker.report(attempt, classify(failure))

    async def _attempt[T: Response](
        self, endpoint: Endpoint, policy: CallPolicy, call: Call[T], *aborts: asyncio.Future[None]
    ) -> tuple[T, Timing]:
        """Make one call to one endpoint. It times out early when any of `aborts` completes."""
        sent, scale = self._clock(), self._timeout.scale
        limit = min(policy.timeout * scale, policy.max_timeout)
        try:
            pending = call(endpoint.stubs(policy.control))
            if policy.long_running:
                with self.prober.monitor(endpoint) as abort:
                    aborts = (*aborts, abort)
                    response = await with_timeout(pending, limit or None, *aborts)
            else:
                response = await with_timeout(pending, limit or None, *aborts)
        except asyncio.CancelledError:
            # Otherwise callers with short timeouts would never move away from a frozen endpoint.
            self.prober.suspect(endpoint)
            raise
        except Exception as e:
            failure, self._direct_route = translate_error(e), None
            if failure._unreachable:
                endpoint.record_failure(self._clock(), policy.control)
            elif not failure._unsent:
                endpoint.record_response()
            timed_out = isinstance(e, TimeoutError) and not any(f.done() for f in aborts)
            if timed_out and policy is not PROBE:
                self._timeout.record_timeout(scale)
            if timed_out or failure.reason in (Reason.NO_QUORUM, Reason.OUTCOME_UNKNOWN):
                self._budget.record_failure(failure)
            raise failure from failure.__cause__
        timing = Timing(sent, self._clock() - sent)
        endpoint.record_response()
        self._budget.record_success()
        if limit and policy is not PROBE:  # Probes do not measure the endpoint that serves calls.
            self._timeout.record_response(scale, timing.elapsed, limit)
        ref = getattr(response, "cluster", None)  # Some admin responses have no such field.
        self._validate_cluster(endpoint, ref)
        if policy.sticky:
            self._sticky = endpoint
        if ref is not None:
            endpoint.reachable = True
            self._observe_hints(ref, endpoint, policy.sticky, policy.batch)
            self._last_responder = endpoint
            endpoint.observe(ref.term, leads=not ref.leader)
            if policy.batch:
                self._offer_route(endpoint, ref)
        return response, timing

    async def call_with_retry[T: Response](
        self, policy: CallPolicy, call: Call[T], target: Target | None = None
    ) -> tuple[T, Timing]:
        """Retry a call with backoff until it succeeds or fails with a non-retryable error."""
        limiter = (
            self._limiters[policy.limit_group] if policy.limit_group else contextlib.nullcontext()
        )
        at, failures, redirects = self, 0, 0
        while True:
            if policy.long_running:
                await self._start_limiter.stagger()
            try:
                async with limiter:
                    at = target.current if target else self
                    return await at.call_once(policy, call)
            except HoldfastError as e:
                if target:
                    target.failed(at, e)
                if not retryable(e):
                    raise
                if e.reason is Reason.WRONG_CLUSTER and redirects < MAX_REDIRECTS:
                    redirects += 1
                    continue
                failures += 1
                pause = at.throttle.remaining() if policy.starts_work else 0
                wait = pause or retry_delay(failures, e)
            await asyncio.sleep(wait)

    async def stream[T: Response](
        self,
        rpc: Callable[[Stubs], AsyncIterator[T]],
        *,
        events: bool = False,
        awaited: Callable[[], bool] | None = None,
    ) -> AsyncGenerator[T]:
        """Yield the messages of one stream until it ends, fails or times out.

        `events` marks the session's event stream, which `move_event_stream` may close. `awaited`
        reports whether a caller currently depends on the stream (default: always).
        """
        used = await self.credentials.get()
        for retried in (False, True):
            try:
                async with contextlib.aclosing(self._stream(rpc, events, awaited)) as messages:
                    async for message in messages:
                        yield message
                return
            except HoldfastError as e:
                if e.reason is not Reason.UNAUTHENTICATED:
                    raise
                if retried or await self.credentials.get(rejected=used) == used:
                    raise

    async def _stream[T: Response](
        self,
        rpc: Callable[[Stubs], AsyncIterator[T]],
        events: bool,
        awaited: Callable[[], bool] | None,
    ) -> AsyncGenerator[T]:
        if not events:
            await self._start_limiter.stagger()
        sticky = events and awaited is not None and not awaited()
        endpoint, attempt = self._pick(False, sticky)
        moved = asyncio.get_running_loop().create_future()
        stream = OpenStream(endpoint, moved, awaited or (lambda: True))
        if events:
            self._events = stream
        messages: AsyncIterator[T] | None = None
        failure: BaseException | None = None
        timeout = min(STREAM_IDLE_TIMEOUT, STREAM_OPEN_TIMEOUT * self._timeout.scale)
        aborted = self._failover.track(endpoint, awaited)
        opening = True
        try:
            messages = rpc(endpoint.data)
            while True:
                try:
                    message = await with_timeout(anext(messages), timeout, stream.moved, aborted)
                except StopAsyncIteration:
                    return
                timeout = STREAM_IDLE_TIMEOUT
                if attempt is not None:
                    endpoint.breaker.report(attempt, Verdict.SUCCESS)
                    attempt = None
                self._validate_cluster(endpoint, message.cluster)
                if events and opening:
                    self._sticky, opening = endpoint, False
                if message.cluster is not None:
                    self._observe_hints(message.cluster, endpoint, sticky, batch=False)
                    endpoint.observe(message.cluster.term, leads=not message.cluster.leader)
                yield message
        except Exception as e:
            if stream.moved.done():
                failure = asyncio.CancelledError()  # The breaker does not count cancellations.
                return
            failure = translate_error(e)
            if attempt is None and failure.reason is Reason.UNAUTHENTICATED:
                return  # The stream outlived its credential. The caller resumes it.
            self._on_stream_error(endpoint, failure)
            raise failure from failure.__cause__
        except BaseException as e:
            failure = e
            raise
        finally:
            self._failover.untrack(endpoint, aborted)
            if self._events is stream:
                self._events = None
            if attempt is not None:
                endpoint.breaker.report(attempt, classify(failure))
            close = getattr(messages, "aclose", None)
            if close is not None:
                await close()

    def _on_stream_error(self, endpoint: Endpoint, e: HoldfastError) -> None:
        if e._unreachable:
            endpoint.record_failure(self._clock(), control=False)
        if not retryable(e) and not may_be_proxy_error(e):
            return
        if not (e.reason is Reason.NOT_LEADER and self._follow_redirect(e._leader, endpoint)):
            self._advance(endpoint, e)

    def close(self) -> None:
        """Close every connection."""
        self._follow = False
        self.prober.close()
        self._failover.close()
        self.endpoints.close()
