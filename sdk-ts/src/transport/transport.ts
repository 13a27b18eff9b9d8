/** Endpoint selection, leader tracking, timeouts and retries (HF-11.7). */
import { HoldfastError, isRetryable } from "../errors.js";
import type { ClusterRef } from "../gen/holdfast/v1/types_pb.js";
import type { Logger } from "../logger.js";
import { linkAbort, onAbort, raceAbort, sleep } from "../platform/abort.js";
import type { Channel, Platform } from "../platform/platform.js";
import { real, startTimer } from "../platform/timers.js";
import { AdaptiveTimeout } from "./adaptive_timeout.js";
import { Addresses } from "./addresses.js";
import { type Attempt, Breaker, classify } from "./breaker.js";
import { callError, cancelledError, mayBeProxyRejection, networkError } from "./call_error.js";
import { Credentials } from "./credentials.js";
import { type Call, Endpoint, parseEndpoint, type Services } from "./endpoint.js";
import { Failover } from "./failover.js";
import type { Incarnation } from "./incarnation.js";
import { Limiter, MAX_CONCURRENT_CALLS, MAX_STARTS_PER_TICK } from "./limiter.js";
import { type CallPolicy, OPEN, PROBE, STREAM, WAIT } from "./policy.js";
import { Prober } from "./probe.js";
import { backoff, RetryBudget, retryDelay } from "./retry.js";
import { Throttle } from "./throttle.js";

/** Maximum number of consecutive `NOT_LEADER` or `WRONG_CLUSTER` redirects to follow without backoff. */
const MAX_REDIRECTS = 3;
/** Limits moves of the event stream, because an endpoint may serve unary calls but reject streams. */
const MIN_STREAM_MOVE_INTERVAL_MS = 10_000;
/** The server sends a message on every stream at least every 10 s. */
const STREAM_IDLE_TIMEOUT_MS = 20_000;

/** The local send time and round-trip time of a successful attempt. */
export interface Timing {
  readonly sentAt: number;
  readonly rttMs: number;
}

/** Selects the cluster of each attempt. */
export interface Target {
  readonly current: Transport;
  /** Updates `current` after a failed attempt, or throws `REDIRECT_REFUSED`. */
  failed(at: Transport, e: unknown): void;
}

/** Returns the cluster identity of a response. Some admin responses have none. */
function clusterOf(response: object): ClusterRef | undefined {
  return (response as { cluster?: ClusterRef }).cluster;
}

/**
 * Routes calls to the leader if its address is known. Otherwise it uses one configured endpoint
 * until that fails and then moves to the next, skipping endpoints whose circuit breaker is open.
 */
export class Transport {
  /** The most recent attempt failure, reported as the cause of timeouts. A success clears it. */
  lastError: HoldfastError | undefined;
  readonly throttle: Throttle;
  readonly addresses: Addresses;
  readonly #timeouts = new AdaptiveTimeout();
  readonly #budget = new RetryBudget();
  readonly #limiters = { reads: new Limiter(MAX_CONCURRENT_CALLS), detached: new Limiter(MAX_CONCURRENT_CALLS) };
  readonly #startLimiter = new Limiter(MAX_STARTS_PER_TICK);
  readonly #stopLimiter = new Limiter(MAX_STARTS_PER_TICK);
  readonly #endpoints: readonly Endpoint[];
  readonly #prober: Prober;
  readonly #failover: Failover;
  /** The leader, or the follower that it has assigned. */
  #leader: Endpoint | undefined;
  /** The follower named by the last response to a batch, if it is usable. */
  #assigned: Endpoint | undefined;
  #lastResponder: Endpoint | undefined;
  /** Last served a sticky call or the event stream, and has not failed since. Its connection is already open. */
  #control: Endpoint | undefined;
  #eventStream: { endpoint: Endpoint; controller: AbortController } | undefined;
  /** The configured endpoint to try first. Undefined, or one that is no longer listed, stands for the first. */
  #next: Endpoint | undefined;
  #permitsLeader: (baseUrl: string) => boolean = () => true;
  /** Called when a response raises the epoch. The latest session sets it. */
  onEpoch: ((ref: ClusterRef) => void) | undefined;

  constructor(
    baseUrls: readonly string[],
    private readonly platform: Platform,
    private readonly log: Logger,
    private readonly followLeader: boolean,
    private readonly credentials = new Credentials(),
    private readonly streamIdleTimeoutMs = STREAM_IDLE_TIMEOUT_MS,
  ) {
    this.addresses = new Addresses(new Set(baseUrls), platform, this.newEndpoint.bind(this));
    this.#endpoints = this.addresses.configured;
    this.throttle = new Throttle(platform.clock);
    this.#prober = new Prober(this.#endpoints, platform.clock, this.throttle, (endpoint, call, signal) =>
      this.attempt(endpoint, PROBE, call, signal),
    );
    this.#failover = new Failover(this.addresses, this.throttle, this.#timeouts, {
      followLeader,
      redirect: this.#redirect.bind(this),
    });
    credentials.incarnation.listeners.push(() => this.addresses.all().forEach((endpoint) => endpoint.resetTerm()));
    credentials.incarnation.listeners.push((ref) => this.onEpoch?.(ref));
  }

  /** Returns a transport with the same settings for the cluster that a redirect has named. */
  forCluster(clusterId: string, baseUrls: readonly string[], permitsLeader: (baseUrl: string) => boolean): Transport {
    const credentials = this.credentials.forCluster(clusterId);
    const other = new Transport(baseUrls, this.platform, this.log, this.followLeader, credentials, this.streamIdleTimeoutMs);
    other.#permitsLeader = permitsLeader;
    return other;
  }

  get incarnation(): Incarnation {
    return this.credentials.incarnation;
  }

  get usesTls(): boolean {
    return this.#endpoints.some((endpoint) => endpoint.baseUrl.startsWith("https:"));
  }

  /** The base URL of the leader, or "" if it is unknown. */
  get leader(): string {
    return this.#leader?.baseUrl ?? "";
  }

  /** Returns an endpoint for a base URL, if possible one that has not failed recently. */
  endpoint(baseUrl: string): Endpoint {
    const endpoints = this.addresses.at(baseUrl);
    return endpoints.find((endpoint) => endpoint.healthy(this.platform.clock())) ?? endpoints[0]!;
  }

  /** Returns an endpoint with its own connections, which the caller must close. */
  newEndpoint(baseUrl: string, address?: () => Promise<string>): Endpoint {
    const breaker = new Breaker(this.platform.clock, (from, to) => {
      this.log.info?.(`circuit breaker for ${baseUrl} changed from ${from} to ${to}`);
    });
    return new Endpoint(baseUrl, breaker, this.platform, this.credentials, address);
  }

  /** Routes calls to a configured endpoint, unless a call has already succeeded. */
  startAt(endpoint: Endpoint): void {
    if (this.#lastResponder === undefined) this.#next = endpoint;
  }

  /** Returns the configured endpoints in the order in which to try them. */
  #rotation(): Endpoint[] {
    const start = Math.max(0, this.#endpoints.indexOf(this.#next!));
    return [...this.#endpoints.slice(start), ...this.#endpoints.slice(0, start)];
  }

  #pick(bypassBreaker: boolean, sticky = false): { endpoint: Endpoint; attempt: Attempt | undefined } {
    const candidates = this.#rotation();
    if (this.#leader?.healthy(this.platform.clock())) candidates.unshift(this.#leader);
    if (sticky && this.#control !== undefined) candidates.unshift(this.#control);
    for (const endpoint of candidates) {
      if (bypassBreaker) {
        if (endpoint.breaker.state === "closed") return { endpoint, attempt: undefined };
        continue;
      }
      const attempt = endpoint.breaker.allow();
      if (attempt !== undefined) return { endpoint, attempt };
    }
    if (bypassBreaker) return { endpoint: candidates[0]!, attempt: undefined };
    throw new HoldfastError("CIRCUIT_OPEN", "the circuit breakers of all endpoints are open", {
      cause: this.lastError,
    });
  }

  /** Records a failure and routes the next attempt to another endpoint. */
  #recordFailure(endpoint: Endpoint, e: HoldfastError): void {
    this.lastError = e;
    // Without this, the next leader hint would route calls straight back to the rejecting endpoint.
    if (!isRetryable(e)) endpoint.reachable = false;
    this.#avoid(endpoint);
  }

  #recordNetworkFailure(endpoint: Endpoint, channel: Channel, timedOut: boolean): void {
    endpoint.recordNetworkFailure(channel, this.platform.clock(), timedOut && this.#endpoints.length > 1);
  }

  #avoid(endpoint: Endpoint): void {
    if (this.#control === endpoint) this.#control = undefined;
    if (this.#leader === endpoint) this.#leader = undefined;
    const [first, second] = this.#rotation();
    if (first === endpoint) this.#next = second;
    this.addresses.refresh(endpoint);
  }

  /** Routes the next attempts to the leader if it may be followed, and otherwise to the witness. */
  #redirect(witness: Endpoint, leader: string): void {
    this.#leader = leader === "" && this.followLeader ? witness : undefined; // A leader names no URL.
    this.#control = undefined;
    this.#next = witness;
    this.#observeLeader(leader, witness, true);
  }

  /** Returns the endpoint for a leader hint from `source`, or undefined if the hint must be ignored. */
  #resolveLeader(leader: string, source: Endpoint): Endpoint | undefined {
    if (leader === "" || !this.followLeader) return undefined;
    let baseUrl: string;
    try {
      baseUrl = this.credentials.checkEndpoint(parseEndpoint(leader));
    } catch {
      return undefined;
    }
    // Never follow a hint from HTTPS to plaintext.
    if (source.baseUrl.startsWith("https:") && !baseUrl.startsWith("https:")) return undefined;
    if (!this.#permitsLeader(baseUrl)) return undefined;
    // If several nodes advertise one name, the address that works is as good as any.
    const endpoint = source.baseUrl === baseUrl ? source : this.endpoint(baseUrl);
    return endpoint.healthy(this.platform.clock()) ? endpoint : undefined;
  }

  /** Adopts the leader named by a `NOT_LEADER` error. Returns whether to retry there immediately. */
  #followRedirect(leader: string, source: Endpoint): boolean {
    const endpoint = this.#resolveLeader(leader, source);
    if (endpoint === undefined) return false;
    this.#leader = endpoint;
    if (this.#control === source) this.#control = undefined;
    return endpoint !== source;
  }

  /**
   * Handles the leader hint of a successful response. An unverified address is first probed in the
   * background, because it may be unreachable, for example behind a load balancer (HF-11.7).
   * Returns the endpoint if it was adopted.
   */
  #observeLeader(leader: string, source: Endpoint, mayProbe: boolean): Endpoint | undefined {
    const endpoint = this.#resolveLeader(leader, source);
    if (endpoint === undefined) return undefined;
    if (endpoint.reachable) this.#leader = endpoint;
    else if (mayProbe) this.#prober.probe(endpoint);
    return endpoint.reachable ? endpoint : undefined;
  }

  /**
   * Routes calls away from an endpoint that failed a probe. Its long-running calls are aborted only
   * after a timeout: a node that refuses new connections may be draining and still complete them.
   */
  #handleProbeFailure(endpoint: Endpoint, timedOut: boolean): void {
    this.#avoid(endpoint);
    if (timedOut) for (const controller of endpoint.longCalls) controller.abort();
  }

  /**
   * Makes the event stream reconnect if another endpoint responded last, and either that endpoint
   * is the leader or the stream's endpoint has failed. A follower delivers grants later than the
   * leader, and a hung node never delivers them (HF-11.7).
   */
  moveEventStream(): void {
    if (this.#eventStream !== undefined) this.#failover.wake(this.#eventStream.endpoint);
    const endpoint = this.#lastResponder;
    if (endpoint === undefined || this.#eventStream === undefined || this.#eventStream.endpoint === endpoint) return;
    const now = this.platform.clock();
    if (now < endpoint.nextStreamMoveAt || (this.#leader !== endpoint && this.#eventStream.endpoint.healthy(now)))
      return;
    endpoint.nextStreamMoveAt = now + MIN_STREAM_MOVE_INTERVAL_MS;
    this.#eventStream.controller.abort();
  }

  /** Rejects a response from another cluster or an older epoch (HF-11.7), and records its hints. */
  #checkCluster(response: object, endpoint: Endpoint, sticky = false, batch = false): void {
    const ref = clusterOf(response);
    if (ref === undefined || ref.clusterId === "") return;
    this.incarnation.verify(ref, endpoint.baseUrl);
    this.lastError = undefined;
    // A follower that a busy leader has assigned takes its place until it fails or is no longer named.
    if (batch) this.#assigned = this.#observeLeader(ref.preferredEndpoint, endpoint, true);
    if (this.#assigned === undefined || this.#assigned !== this.#leader) this.#observeLeader(ref.leader, endpoint, !sticky);
    endpoint.observeTerm(ref.term, ref.leader === "");
  }

  /** Calls the preferred endpoint, following redirects and changed credentials. Other failures are not retried. */
  callOnce<T extends object>(policy: CallPolicy, call: Call<T>, signal?: AbortSignal): Promise<[T, Timing]> {
    return this.credentials.call(policy, signal, () => this.#route(policy, call, signal));
  }

  /** Calls a specific endpoint, regardless of its breaker. */
  attempt<T extends object>(at: Endpoint, policy: CallPolicy, call: Call<T>, signal?: AbortSignal): Promise<[T, Timing]> {
    return this.credentials.call(policy, signal, () => this.#attempt(at, policy, call, signal));
  }

  async #route<T extends object>(policy: CallPolicy, call: Call<T>, signal?: AbortSignal): Promise<[T, Timing]> {
    const resolving = this.addresses.pending();
    if (resolving !== undefined) await resolving;
    // Do not reconnect if the client was closed while the call waited for a permit.
    if (signal?.aborted) throw cancelledError(signal);
    for (let redirects = 0; ; redirects++) {
      const { endpoint, attempt } = this.#pick(policy.bypassBreaker, policy.sticky);
      let failure: unknown;
      const controller = new AbortController();
      const untrack = this.#failover.track(endpoint, {
        abort: () => controller.abort(),
        awaited: () => !policy.background,
        prompt: !policy.longRunning,
      });
      try {
        return await this.#attempt(endpoint, policy, call, signal, controller);
      } catch (e) {
        failure = e;
        if (!isRetryable(e) && !mayBeProxyRejection(e)) throw e;
        if (e.reason === "RATE_LIMITED") {
          // Keep the cause for timeout errors, but stay on this endpoint.
          this.lastError = e;
          throw e;
        }
        if (e.reason === "NOT_LEADER" && this.#followRedirect(e.leader, endpoint) && redirects < MAX_REDIRECTS)
          continue;
        this.#recordFailure(endpoint, e);
        throw e;
      } finally {
        untrack();
        if (attempt !== undefined) endpoint.breaker.report(attempt, classify(failure));
      }
    }
  }

  /** Makes one attempt at one endpoint. Aborting `controller` fails it with a network error. */
  async #attempt<T extends object>(
    endpoint: Endpoint,
    policy: CallPolicy,
    call: Call<T>,
    signal?: AbortSignal,
    controller = new AbortController(),
  ): Promise<[T, Timing]> {
    const unlink = linkAbort(signal, controller);
    const stopProbing = policy.longRunning ? this.#prober.monitor(endpoint, controller) : undefined;
    const { level } = this.#timeouts;
    let timedOut = false;
    const timer = startTimer(() => {
      timedOut = true;
      controller.abort();
    }, this.#timeouts.timeoutFor(policy));
    let sentAt: number;
    let response: T;
    try {
      // Connect first so that connection setup is excluded from the round-trip time.
      await raceAbort(controller.signal, endpoint.connected(policy.channel));
      sentAt = this.platform.clock();
      response = await call(endpoint.services(policy.channel), controller.signal);
    } catch (e) {
      if (signal?.aborted) {
        this.#prober.suspect(endpoint);
        throw cancelledError(signal);
      }
      if (timedOut && policy !== PROBE) this.#timeouts.recordTimeout(level);
      const failure = controller.signal.aborted
        ? networkError(`${endpoint.baseUrl}: attempt timed out`, undefined)
        : callError(e, endpoint.baseUrl);
      this.#budget.recordFailure(failure, timedOut);
      if (failure.networkFailure) this.#recordNetworkFailure(endpoint, policy.channel, timedOut);
      if (failure.networkFailure && policy === PROBE) this.#handleProbeFailure(endpoint, timedOut);
      throw failure;
    } finally {
      real.clearTimeout(timer);
      stopProbing?.();
      unlink();
    }
    const timing = { sentAt, rttMs: this.platform.clock() - sentAt };
    endpoint.recordResponse(policy.channel);
    this.#budget.recordSuccess();
    // Neither lock wait times nor probe latencies reflect the load of the serving node.
    if (policy !== WAIT && policy !== PROBE) this.#timeouts.recordResponse(level, policy, timing.rttMs);
    this.#checkCluster(response, endpoint, policy.sticky, policy.channel === "batch");
    if (policy.sticky) this.#control = endpoint;
    endpoint.reachable = true;
    this.#lastResponder = endpoint;
    return [response, timing];
  }

  /**
   * Retries a call with backoff until it succeeds, fails with a non-retryable error or is aborted. The result
   * includes the transport that served it, which is this one unless there is a `target`.
   */
  async callWithRetry<T extends object>(
    policy: CallPolicy,
    call: Call<T>,
    signal?: AbortSignal,
    target?: Target,
  ): Promise<[T, Timing, Transport]> {
    const limiter = policy.limiter && this.#limiters[policy.limiter];
    for (let failures = 1, redirects = 0; ; failures++) {
      if (policy.longRunning) await this.#throttleStart(signal);
      if (limiter !== undefined && !(await limiter.acquire(signal))) throw cancelledError(signal);
      const at = target?.current ?? this;
      if (policy === OPEN && at.throttle.remainingMs > 0) await sleep(at.throttle.remainingMs, signal);
      try {
        return [...(await at.callOnce(policy, call, signal).finally(() => limiter?.release())), at];
      } catch (e) {
        target?.failed(at, e);
        if (!isRetryable(e)) throw e;
        if (e.reason === "WRONG_CLUSTER" && redirects++ < MAX_REDIRECTS) continue;
        const refused = policy === OPEN && e.reason === "RATE_LIMITED";
        if (refused) at.throttle.extend(e.retryAfterMs);
        if (!(await sleep(refused ? backoff(failures) : retryDelay(failures, e), signal))) throw cancelledError(signal);
      }
    }
  }

  /** Limits how many long-running calls start per event loop iteration, so that renewals can interleave. */
  async #throttleStart(signal: AbortSignal | undefined): Promise<void> {
    if (!(await this.#startLimiter.acquire(signal))) throw cancelledError(signal);
    this.platform.defer(() => this.#startLimiter.release());
  }

  /** Aborts a watch at a limited rate. Aborting thousands together would delay renewals by seconds. */
  async #stopWatch(watch: AbortController): Promise<void> {
    await this.#stopLimiter.acquire();
    this.platform.defer(() => this.#stopLimiter.release());
    watch.abort();
  }

  /**
   * Reads a stream from one endpoint until it ends, fails, idles for too long or the consumer
   * stops. A stream on the `control` channel is the session's event stream, which `moveEventStream`
   * can also end. It is sticky unless it is `awaited`.
   */
  stream<T extends object>(
    channel: Channel,
    open: (services: Services, signal: AbortSignal) => AsyncIterable<T>,
    signal: AbortSignal,
    awaited?: () => boolean,
  ): AsyncGenerator<T, void, undefined> {
    return this.credentials.stream(signal, () => this.#stream(channel, open, signal, awaited));
  }

  async *#stream<T extends object>(
    channel: Channel,
    open: (services: Services, signal: AbortSignal) => AsyncIterable<T>,
    signal: AbortSignal,
    awaited?: () => boolean,
  ): AsyncGenerator<T, void, undefined> {
    if (channel !== "control") await this.#throttleStart(signal);
    const resolving = this.addresses.pending();
    if (resolving !== undefined) await resolving;
    if (signal.aborted) throw cancelledError(signal);
    const sticky = awaited?.() === false;
    const picked = this.#pick(false, sticky);
    const { endpoint } = picked;
    let { attempt } = picked;
    const controller = new AbortController();
    const unlink =
      channel === "control" ? linkAbort(signal, controller) : onAbort(signal, () => void this.#stopWatch(controller));
    if (channel === "control") this.#eventStream = { endpoint, controller };
    let timedOut = false;
    const expire = (): void => {
      timedOut = true;
      controller.abort();
    };
    const move = channel === "control" ? () => controller.abort() : undefined;
    const untrack = this.#failover.track(endpoint, { abort: expire, awaited: awaited ?? (() => true), move });
    let timer = startTimer(expire, Math.min(this.streamIdleTimeoutMs, this.#timeouts.timeoutFor(STREAM)));
    let failure: unknown = new HoldfastError("CANCELLED"); // applies if the consumer stops reading
    try {
      for await (const message of open(endpoint.services(channel), controller.signal)) {
        signal.throwIfAborted(); // a cancelled watch stays open until #stopWatch aborts it
        real.clearTimeout(timer);
        const first = attempt !== undefined;
        if (attempt !== undefined) endpoint.breaker.report(attempt, "success");
        attempt = undefined;
        this.#checkCluster(message, endpoint, sticky);
        if (first && channel === "control") this.#control = endpoint;
        yield message;
        timer = startTimer(expire, this.streamIdleTimeoutMs);
      }
      failure = undefined;
    } catch (e) {
      if (signal.aborted) throw cancelledError(signal);
      if (controller.signal.aborted && !timedOut) return;
      failure = timedOut
        ? networkError(`${endpoint.baseUrl}: stream timed out`, undefined)
        : callError(e, endpoint.baseUrl, true);
      // The stream outlived its credential. The caller resumes it with the current one.
      if (attempt === undefined && HoldfastError.is(failure, "UNAUTHENTICATED")) return;
      this.#handleStreamFailure(endpoint, channel, failure as HoldfastError, timedOut);
      throw failure;
    } finally {
      real.clearTimeout(timer);
      untrack();
      unlink();
      controller.abort();
      if (this.#eventStream?.controller === controller) this.#eventStream = undefined;
      if (attempt !== undefined) endpoint.breaker.report(attempt, classify(failure));
    }
  }

  #handleStreamFailure(endpoint: Endpoint, channel: Channel, e: HoldfastError, timedOut: boolean): void {
    if (e.networkFailure) this.#recordNetworkFailure(endpoint, channel, timedOut);
    if (!isRetryable(e) && !mayBeProxyRejection(e)) return;
    if (!(e.reason === "NOT_LEADER" && this.#followRedirect(e.leader, endpoint))) this.#recordFailure(endpoint, e);
  }

  /** Aborts running probes and prevents new ones. */
  stopProbes(): void {
    this.#prober.stop();
  }

  /** Stops all background work and closes every connection. */
  close(): void {
    this.stopProbes();
    this.#failover.close();
    this.credentials.close();
    this.addresses.close();
  }
}
