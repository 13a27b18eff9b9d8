/** Endpoint selection, leader tracking, timeouts and retries (HF-11.7). */
import { type Attempt, Breaker, judge } from "./breaker.js";
import { callError, onTheWay, turnedAway } from "./call_error.js";
import { Node, type Services } from "./endpoint.js";
import { HoldfastError, invalid, retryable } from "./errors.js";
import { Failover } from "./failover.js";
import type { ClusterRef } from "./gen/holdfast/v1/types_pb.js";
import type { Logger } from "./logger.js";
import type { Platform, Via } from "./platform.js";
import { follow, onAbort, pause, sleep, unless } from "./retry.js";
import { Slowness } from "./slowness.js";
import { startInterval, startTimer } from "./timers.js";
import { type Lane, STARTS, TURNS, Turns } from "./turns.js";

/** Longer than the 2 s that a node takes to report a missing quorum. */
const ATTEMPT_TIMEOUT = 3000;
export const ADMIN_TIMEOUT = 30_000;
/** Maximum number of consecutive `NOT_LEADER` redirects to follow without backoff. */
const LEADER_HOPS = 3;
/** Limits moves of the event stream, because an endpoint may serve unary calls but reject streams. */
const DRAW_EVERY = 10_000;
const CHECK_EVERY = 10_000; // at most, for one address
const LOOK_EVERY = 1000; // whether the node of a long attempt is due for a check
const CHECK_NAME = "holdfast"; // any name would do
/** The server sends a message on every stream at least every 10 s. */
const STREAM_SILENCE = 20_000;

/** The channel, timeout and concurrency settings for one class of calls. */
export interface Kind {
  readonly via: Via;
  /** Whether calls ignore the circuit breakers and are not counted by them. */
  readonly bypass: boolean;
  /** The timeout of one attempt, before adaptive scaling. */
  readonly timeoutMs: number;
  /** The cap on the scaled timeout. Default: four times `timeoutMs`. */
  readonly longestMs?: number;
  /** Whether to probe the endpoint during the call, whose timeout is too long to detect a hung node. */
  readonly long?: boolean;
  /** The concurrency limiter that `callWithRetry` applies to each attempt. */
  readonly lane?: Lane;
}

/**
 * An attempt takes at most half of the default call timeout, which leaves time for another
 * endpoint.
 */
export const READ: Kind = { via: "data", bypass: false, timeoutMs: ATTEMPT_TIMEOUT, longestMs: 5000, lane: "reads" };
export const ADMIN: Kind = { via: "data", bypass: false, timeoutMs: ADMIN_TIMEOUT, long: true };
/**
 * Detached acquires, which may wait for up to 24 h. They bypass the breakers, because a waiting
 * call would occupy the only half-open slot.
 */
export const WAIT: Kind = { via: "data", bypass: true, timeoutMs: 25 * 3_600_000, long: true };
export const CONTROL: Kind = { via: "control", bypass: true, timeoutMs: ATTEMPT_TIMEOUT };
export const DETACHED: Kind = { ...CONTROL, lane: "detached" };
export const OPEN: Kind = { via: "control", bypass: false, timeoutMs: ATTEMPT_TIMEOUT };
const CHECK: Kind = { ...READ, via: "control" };
export const BATCH: Kind = { via: "batch", bypass: false, timeoutMs: ATTEMPT_TIMEOUT };

/** Limits the wait for a stream's first message, so that a hung stream frees the half-open slot. */
export const STREAM: Kind = { via: "data", bypass: false, timeoutMs: 5000 };

/** The local send time and round-trip time of a successful attempt. */
export interface Timing {
  readonly sent: number;
  readonly took: number;
}

export type Call<T> = (services: Services, signal: AbortSignal) => Promise<T>;

/** Returns the cluster identity of a response. Some admin responses have none. */
function clusterOf(answer: object): ClusterRef | undefined {
  return (answer as { cluster?: ClusterRef }).cluster;
}

/** Normalizes `host:port` or an HTTP(S) URL to a base URL. Throws `INVALID_ARGUMENT` otherwise. */
export function parseEndpoint(text: string): string {
  const full = text.trim();
  const bad = (): HoldfastError =>
    invalid("endpoints", `${JSON.stringify(text)} is not a base URL`, {
      hint: 'such as "http://127.0.0.1:7480"',
    });
  let url: URL;
  try {
    url = new URL(full.includes("://") ? full : `http://${full}`);
  } catch {
    throw bad();
  }
  const plain = url.search === "" && url.hash === "" && url.username === "" && url.password === "";
  if (!["http:", "https:"].includes(url.protocol) || url.hostname === "" || !plain) throw bad();
  return `${url.protocol}//${url.host}${url.pathname.replace(/\/+$/, "")}`;
}

/**
 * Routes calls to the leader if its address is known. Otherwise it uses one configured endpoint
 * until that fails and then moves to the next, skipping endpoints whose circuit breaker is open.
 */
export class Transport {
  /** The most recent attempt failure, reported as the cause of timeouts. A success clears it. */
  last: HoldfastError | undefined;
  readonly #slowness = new Slowness();
  readonly #turns = { reads: new Turns(TURNS), detached: new Turns(TURNS) };
  readonly #starts = new Turns(STARTS);
  readonly #ends = new Turns(STARTS);
  readonly #known = new Map<string, Node>();
  readonly #nodes: readonly Node[];
  /** Aborted once the client begins to close. */
  readonly #checks = new AbortController();
  readonly #failover: Failover;
  #leader: Node | undefined;
  #answering: Node | undefined;
  #events: { node: Node; cut: AbortController } | undefined;
  #next = 0;
  #clusterId = "";
  #epoch = 0;

  constructor(
    bases: readonly string[],
    private readonly platform: Platform,
    private readonly log: Logger,
    private readonly followLeader: boolean,
    private readonly silence = STREAM_SILENCE,
  ) {
    this.#nodes = [...new Set(bases)].map((base) => this.node(base));
    for (const node of this.#nodes) node.reachable = true;
    this.#failover = new Failover(this.#nodes, () => this.#clusterId, this.#redirect.bind(this));
  }

  /** The base URL of the leader, or "" if it is unknown. */
  get leader(): string {
    return this.#leader?.base ?? "";
  }

  /** Returns the endpoint for a base URL, creating it on first use. */
  node(base: string): Node {
    let node = this.#known.get(base);
    if (node === undefined) {
      const breaker = new Breaker(this.platform.clock, (from, to) => {
        this.log.info?.(`circuit breaker for ${base} changed from ${from} to ${to}`);
      });
      node = new Node(base, breaker, this.platform);
      this.#known.set(base, node);
    }
    return node;
  }

  #pick(bypass: boolean): { node: Node; attempt: Attempt | undefined } {
    const n = this.#nodes.length;
    const candidates = this.#nodes.map((_, i) => this.#nodes[(this.#next + i) % n]!);
    if (this.#leader?.trusted(this.platform.clock())) candidates.unshift(this.#leader);
    for (const node of candidates) {
      if (bypass) {
        if (node.breaker.state === "closed") return { node, attempt: undefined };
        continue;
      }
      const attempt = node.breaker.allow();
      if (attempt !== undefined) return { node, attempt };
    }
    if (bypass) return { node: candidates[0]!, attempt: undefined };
    throw new HoldfastError("CIRCUIT_OPEN", "the circuit breakers of all endpoints are open", {
      cause: this.last,
    });
  }

  /** Records a failure and routes the next attempt to another endpoint. */
  #advance(node: Node, e: HoldfastError): void {
    this.last = e;
    // Without this, the next leader hint would route calls straight back to the rejecting endpoint.
    if (!retryable(e)) node.reachable = false;
    this.#avoid(node);
  }

  #avoid(node: Node): void {
    if (this.#leader === node) this.#leader = undefined;
    if (this.#nodes[this.#next % this.#nodes.length] === node) this.#next++;
  }

  /** Routes the next attempts to the leader if it may be followed, and otherwise to the witness. */
  #redirect(witness: Node, leader: string): void {
    this.#leader = undefined;
    this.#next = this.#nodes.indexOf(witness);
    this.#heard(leader, witness);
  }

  /** Returns the endpoint for a leader hint from `source`, or undefined if the hint must be ignored. */
  #named(leader: string, source: Node): Node | undefined {
    if (leader === "" || !this.followLeader) return undefined;
    let base: string;
    try {
      base = parseEndpoint(leader);
    } catch {
      return undefined;
    }
    // Never follow a hint from HTTPS to plaintext.
    if (source.base.startsWith("https:") && !base.startsWith("https:")) return undefined;
    const node = this.node(base);
    return node.trusted(this.platform.clock()) ? node : undefined;
  }

  /** Adopts the leader named by a `NOT_LEADER` error. Returns whether to retry there immediately. */
  #sentTo(leader: string, source: Node): boolean {
    const node = this.#named(leader, source);
    if (node === undefined) return false;
    this.#leader = node;
    return node !== source;
  }

  /**
   * Handles the leader hint of a successful response. An unverified address is first probed in the
   * background, because it may be unreachable, for example behind a load balancer (HF-11.7).
   */
  #heard(leader: string, source: Node): void {
    const node = this.#named(leader, source);
    if (node === undefined) return;
    if (node.reachable) this.#leader = node;
    else this.#check(node);
  }

  /** Make the cheapest of calls, if one is due. The attempt notes what comes of it. */
  #check(node: Node): void {
    const now = this.platform.clock();
    if (now < node.checkAt || this.#checks.signal.aborted) return;
    node.checkAt = now + CHECK_EVERY;
    const cheapest: Call<object> = (s, signal) =>
      s.lock.getLock({ name: CHECK_NAME, stale: true }, { signal });
    this.attempt(node, CHECK, cheapest, this.#checks.signal).catch(() => undefined);
  }

  /** Check a node that has not answered, if calls could go elsewhere (HF-11.7). */
  #suspect(node: Node): void {
    if (this.#nodes.some((other) => other !== node)) this.#check(node);
  }

  /** Have the node of a long attempt checked while that waits. Returns how to stop that. */
  #attend(node: Node, cut: AbortController): () => void {
    const timer = startInterval(() => this.#suspect(node), LOOK_EVERY);
    node.long.add(cut);
    return () => {
      clearInterval(timer);
      node.long.delete(cut);
    };
  }

  /**
   * Routes calls away from an endpoint that failed a probe. Its long-running calls are aborted only
   * after a timeout: a node that refuses new connections may be draining and still complete them.
   */
  #leave(node: Node, silent: boolean): void {
    this.#avoid(node);
    if (silent) for (const cut of node.long) cut.abort();
  }

  /**
   * Makes the event stream reconnect if another endpoint responded last, and either that endpoint
   * is the leader or the stream's endpoint has failed. A follower delivers grants later than the
   * leader, and a hung node never delivers them (HF-11.7).
   */
  drawEvents(): void {
    if (this.#events !== undefined) this.#failover.wake(this.#events.node);
    const node = this.#answering;
    if (node === undefined || this.#events === undefined || this.#events.node === node) return;
    const now = this.platform.clock();
    if (now < node.drawsAt || (this.#leader !== node && this.#events.node.trusted(now))) return;
    node.drawsAt = now + DRAW_EVERY;
    this.#events.cut.abort();
  }

  /**
   * Rejects a response from another cluster or an older epoch (HF-11.7), and records its leader
   * hint.
   */
  #take(answer: object, node: Node): void {
    const ref = clusterOf(answer);
    if (ref === undefined || ref.clusterId === "") return;
    if (this.#clusterId === "") [this.#clusterId, this.#epoch] = [ref.clusterId, ref.epoch];
    if (ref.clusterId !== this.#clusterId) {
      throw new HoldfastError(
        "FORKED",
        `${node.base} is in cluster ${ref.clusterId}, not ${this.#clusterId}`,
        { hint: "check that all endpoints belong to the same cluster" },
      );
    }
    if (ref.epoch < this.#epoch) {
      throw new HoldfastError(
        "FORKED",
        `response is from epoch ${ref.epoch}, but the client has already seen epoch ${this.#epoch}`,
        { hint: "a node is still serving state from before the cluster was restored" },
      );
    }
    this.#epoch = ref.epoch;
    this.last = undefined;
    this.#heard(ref.leader, node);
    node.observe(ref.term);
  }

  /**
   * Calls the preferred endpoint and follows `NOT_LEADER` redirects. Other failures are not
   * retried.
   */
  async once<T extends object>(kind: Kind, call: Call<T>, signal?: AbortSignal): Promise<[T, Timing]> {
    // Do not reconnect if the client was closed while the call waited for a permit.
    if (signal?.aborted) throw gone(signal);
    for (let hop = 0; ; hop++) {
      const { node, attempt } = this.#pick(kind.bypass);
      let failure: unknown;
      const cut = new AbortController();
      const untrack = this.#failover.track(node, () => cut.abort());
      try {
        return await this.attempt(node, kind, call, signal, cut);
      } catch (e) {
        failure = e;
        if (!retryable(e) && !turnedAway(e)) throw e;
        if (e.reason === "RATE_LIMITED") {
          // Keep the cause for timeout errors, but stay on this endpoint.
          this.last = e;
          throw e;
        }
        if (e.reason === "NOT_LEADER" && this.#sentTo(e.leader, node) && hop < LEADER_HOPS) continue;
        this.#advance(node, e);
        throw e;
      } finally {
        untrack();
        if (attempt !== undefined) node.breaker.report(attempt, judge(failure));
      }
    }
  }

  /** Makes one attempt at one endpoint. Aborting `controller` fails it with a network error. */
  async attempt<T extends object>(
    node: Node,
    kind: Kind,
    call: Call<T>,
    signal?: AbortSignal,
    cut = new AbortController(),
  ): Promise<[T, Timing]> {
    const unfollow = follow(signal, cut);
    const unattend = kind.long ? this.#attend(node, cut) : undefined;
    const { level } = this.#slowness;
    let late = false;
    const timer = startTimer(() => {
      late = true;
      cut.abort();
    }, this.#slowness.patience(kind));
    let sent: number;
    let answer: T;
    try {
      // Connect first so that connection setup is excluded from the round-trip time.
      await unless(cut.signal, node.connected(kind.via));
      sent = this.platform.clock();
      answer = await call(node.services(kind.via), cut.signal);
    } catch (e) {
      if (signal?.aborted) {
        this.#suspect(node);
        throw gone(signal);
      }
      if (late && kind !== CHECK) this.#slowness.late(level);
      const failure = cut.signal.aborted
        ? onTheWay(`${node.base}: attempt timed out`, undefined)
        : callError(e, node.base);
      if (failure.unreached) node.failed(kind.via, this.platform.clock());
      if (failure.unreached && kind === CHECK) this.#leave(node, late);
      throw failure;
    } finally {
      clearTimeout(timer);
      unattend?.();
      unfollow();
    }
    const timing = { sent, took: this.platform.clock() - sent };
    node.answered();
    // Neither lock wait times nor probe latencies reflect the load of the serving node.
    if (kind !== WAIT && kind !== CHECK) this.#slowness.answered(level, kind, timing.took);
    this.#take(answer, node);
    node.reachable = true;
    this.#answering = node;
    return [answer, timing];
  }

  /** Retries a call with backoff until it succeeds, fails with a non-retryable error or is aborted. */
  async retrying<T extends object>(
    kind: Kind,
    call: Call<T>,
    signal?: AbortSignal,
  ): Promise<[T, Timing]> {
    const turns = kind.lane && this.#turns[kind.lane];
    for (let failures = 1; ; failures++) {
      if (kind.long) await this.#stagger(signal);
      if (turns !== undefined && !(await turns.take(signal))) throw gone(signal);
      try {
        return await this.once(kind, call, signal).finally(() => turns?.leave());
      } catch (e) {
        if (!retryable(e)) throw e;
        if (!(await sleep(pause(failures, e), signal))) throw gone(signal);
      }
    }
  }

  /**
   * Limits how many long-running calls start per event loop iteration, so that renewals can
   * interleave.
   */
  async #stagger(signal: AbortSignal | undefined): Promise<void> {
    if (!(await this.#starts.take(signal))) throw gone(signal);
    this.platform.soon(() => this.#starts.leave());
  }

  /** Aborts a watch at a limited rate. Aborting thousands together would delay renewals by seconds. */
  async #endInTurn(watch: AbortController): Promise<void> {
    await this.#ends.take();
    this.platform.soon(() => this.#ends.leave());
    watch.abort();
  }

  /**
   * Reads a stream from one endpoint until it ends, fails, idles for too long or the consumer
   * stops. A stream on the `control` channel is the session's event stream, which `moveEventStream`
   * can also end.
   */
  async *stream<T extends object>(
    via: Via,
    begin: (services: Services, signal: AbortSignal) => AsyncIterable<T>,
    signal: AbortSignal,
    awaited?: () => boolean,
  ): AsyncGenerator<T, void, undefined> {
    if (via !== "control") await this.#stagger(signal);
    if (signal.aborted) throw gone(signal);
    const picked = this.#pick(false);
    const { node } = picked;
    let { attempt } = picked;
    const cut = new AbortController();
    const unfollow = via === "control" ? follow(signal, cut) : onAbort(signal, () => void this.#endInTurn(cut));
    if (via === "control") this.#events = { node, cut };
    let late = false;
    const expire = (): void => {
      late = true;
      cut.abort();
    };
    const untrack = this.#failover.track(node, expire, awaited);
    let timer = startTimer(expire, Math.min(this.silence, this.#slowness.patience(STREAM)));
    let failure: unknown = new HoldfastError("CANCELLED"); // applies if the consumer stops reading
    try {
      for await (const message of begin(node.services(via), cut.signal)) {
        signal.throwIfAborted(); // a cancelled watch stays open until #stopWatch aborts it
        clearTimeout(timer);
        if (attempt !== undefined) node.breaker.report(attempt, "success");
        attempt = undefined;
        this.#take(message, node);
        yield message;
        timer = startTimer(expire, this.silence);
      }
      failure = undefined;
    } catch (e) {
      if (signal.aborted) throw gone(signal);
      if (cut.signal.aborted && !late) return;
      failure = late
        ? onTheWay(`${node.base}: stream timed out`, undefined)
        : callError(e, node.base, true);
      this.#broken(node, via, failure as HoldfastError);
      throw failure;
    } finally {
      clearTimeout(timer);
      untrack();
      unfollow();
      cut.abort();
      if (this.#events?.cut === cut) this.#events = undefined;
      if (attempt !== undefined) node.breaker.report(attempt, judge(failure));
    }
  }

  #broken(node: Node, via: Via, e: HoldfastError): void {
    if (e.unreached) node.failed(via, this.platform.clock());
    if (!retryable(e) && !turnedAway(e)) return;
    if (!(e.reason === "NOT_LEADER" && this.#sentTo(e.leader, node))) this.#advance(node, e);
  }

  /** Aborts running probes and prevents new ones. */
  endChecks(): void {
    this.#checks.abort();
  }

  /** Stops all background work and closes every connection. */
  close(): void {
    this.endChecks();
    this.#failover.close();
    for (const node of this.#known.values()) node.close();
  }
}

export function gone(signal: AbortSignal | undefined, what = "the call"): HoldfastError {
  return new HoldfastError("CANCELLED", `${what} was cancelled`, { cause: signal?.reason });
}
