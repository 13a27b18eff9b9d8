/** Which node is asked, when, and how its answer is taken. */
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

const ATTEMPT_TIMEOUT = 3000; // a node without a quorum says so within 2 s
export const ADMIN_TIMEOUT = 30_000;
const LEADER_HOPS = 3; // how often in a row NOT_LEADER is followed at once
const DRAW_EVERY = 10_000; // at most, since a node that answers calls may refuse streams
const CHECK_EVERY = 10_000; // at most, for one address
const LOOK_EVERY = 1000; // whether the node of a long attempt is due for a check
const CHECK_NAME = "holdfast"; // any name would do
const STREAM_SILENCE = 20_000; // the server is never silent for longer than 10 s

/** How a call is made. */
export interface Kind {
  readonly via: Via;
  /** Past the circuit breakers, and not counted by them. */
  readonly bypass: boolean;
  /** Of one attempt, the first. */
  readonly timeoutMs: number;
  /** Of any attempt. Default: four times the first. */
  readonly longestMs?: number;
  /** Its limit is too far away to tell of a silent node, so its node is checked while it waits. */
  readonly long?: boolean;
  /** In which its attempts take turns, if it is retried. */
  readonly lane?: Lane;
}

/** An attempt has half of the call timeout at most: the other half is for another node. */
export const READ: Kind = { via: "data", bypass: false, timeoutMs: ATTEMPT_TIMEOUT, longestMs: 5000, lane: "reads" };
export const ADMIN: Kind = { via: "data", bypass: false, timeoutMs: ADMIN_TIMEOUT, long: true };
/** A call that waits would keep a breaker from another probe. No wait takes longer than a day. */
export const WAIT: Kind = { via: "data", bypass: true, timeoutMs: 25 * 3_600_000, long: true };
export const CONTROL: Kind = { via: "control", bypass: true, timeoutMs: ATTEMPT_TIMEOUT };
export const DETACHED: Kind = { ...CONTROL, lane: "detached" };
export const OPEN: Kind = { via: "control", bypass: false, timeoutMs: ATTEMPT_TIMEOUT };
const CHECK: Kind = { ...READ, via: "control" };
export const BATCH: Kind = { via: "batch", bypass: false, timeoutMs: ATTEMPT_TIMEOUT };

/** The first message of a stream: one that hangs must not keep its breaker from another probe. */
export const STREAM: Kind = { via: "data", bypass: false, timeoutMs: 5000 };

/** When an attempt that was answered began, and how long it took. */
export interface Timing {
  readonly sent: number;
  readonly took: number;
}

export type Call<T> = (services: Services, signal: AbortSignal) => Promise<T>;

/** The history an answer belongs to. Some answers to operators do not tell. */
function clusterOf(answer: object): ClusterRef | undefined {
  return (answer as { cluster?: ClusterRef }).cluster;
}

/** Make a base URL of what a person may write: host:port, or a URL without a query. */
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

/** Finds a node to ask: the leader if its address is known, else the endpoints in turn, past those
 * whose circuit breaker is open. */
export class Transport {
  /** Of the last attempt; undefined if it was answered. */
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
  /** Who has answered last. */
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

  /** Where the leader is, as far as it is known. */
  get leader(): string {
    return this.#leader?.base ?? "";
  }

  /** The node of a base URL, made if it is new. */
  node(base: string): Node {
    let node = this.#known.get(base);
    if (node === undefined) {
      const breaker = new Breaker(this.platform.clock, (from, to) => {
        this.log.info?.(`circuit breaker of ${base}: ${to}, was ${from}`);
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

  /** Make the next attempt go elsewhere after a failure. */
  #advance(node: Node, e: HoldfastError): void {
    this.last = e;
    if (!retryable(e)) node.reachable = false; // or an answer that names it as the leader would lead back there
    this.#avoid(node);
  }

  #avoid(node: Node): void {
    if (this.#leader === node) this.#leader = undefined;
    if (this.#nodes[this.#next % this.#nodes.length] === node) this.#next++;
  }

  /** Send the next attempts to the leader if it may be followed, and otherwise to the witness. */
  #redirect(witness: Node, leader: string): void {
    this.#leader = undefined;
    this.#next = this.#nodes.indexOf(witness);
    this.#heard(leader, witness);
  }

  /** The node that another one calls the leader; undefined if it is not to be followed. */
  #named(leader: string, source: Node): Node | undefined {
    if (leader === "" || !this.followLeader) return undefined;
    let base: string;
    try {
      base = parseEndpoint(leader);
    } catch {
      return undefined;
    }
    // An answer does not talk us out of encryption.
    if (source.base.startsWith("https:") && !base.startsWith("https:")) return undefined;
    const node = this.node(base);
    return node.trusted(this.platform.clock()) ? node : undefined;
  }

  /** Note the leader that a refusal names, and say whether that is news worth following at once. */
  #sentTo(leader: string, source: Node): boolean {
    const node = this.#named(leader, source);
    if (node === undefined) return false;
    this.#leader = node;
    return node !== source;
  }

  /** Note the leader that an answer names. No call is risked on an address that may lead nowhere, as those
   * behind a load balancer do: it is checked first, by a call that nobody waits for (HF-11.7). */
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

  /** Leave a node that a check did not reach. Only silence cuts the long attempts there: a node that
   * refuses connections may be shutting down, and still answers what it has taken. */
  #leave(node: Node, silent: boolean): void {
    this.#avoid(node);
    if (silent) for (const cut of node.long) cut.abort();
  }

  /** End their stream if another node has answered last, and that leads or the stream's has failed. A
   * follower tells of grants later than the leader, and a node that stands still tells of none (HF-11.7). */
  drawEvents(): void {
    if (this.#events !== undefined) this.#failover.wake(this.#events.node);
    const node = this.#answering;
    if (node === undefined || this.#events === undefined || this.#events.node === node) return;
    const now = this.platform.clock();
    if (now < node.drawsAt || (this.#leader !== node && this.#events.node.trusted(now))) return;
    node.drawsAt = now + DRAW_EVERY;
    this.#events.cut.abort();
  }

  /** Refuse an answer of another cluster or of an older epoch (HF-11.7); note the leader it tells. */
  #take(answer: object, node: Node): void {
    const ref = clusterOf(answer);
    if (ref === undefined || ref.clusterId === "") return;
    if (this.#clusterId === "") [this.#clusterId, this.#epoch] = [ref.clusterId, ref.epoch];
    if (ref.clusterId !== this.#clusterId) {
      throw new HoldfastError(
        "FORKED",
        `${node.base} is in cluster ${ref.clusterId}, not ${this.#clusterId}`,
        { hint: "do all endpoints belong to one cluster?" },
      );
    }
    if (ref.epoch < this.#epoch) {
      throw new HoldfastError(
        "FORKED",
        `the answer is from epoch ${ref.epoch}, after one from epoch ${this.#epoch}`,
        { hint: "a node serves a history that was replaced" },
      );
    }
    this.#epoch = ref.epoch;
    this.last = undefined;
    this.#heard(ref.leader, node);
    node.observe(ref.term);
  }

  /** Make one attempt at the best node, and follow NOT_LEADER to the address it names. */
  async once<T extends object>(kind: Kind, call: Call<T>, signal?: AbortSignal): Promise<[T, Timing]> {
    if (signal?.aborted) throw gone(signal); // a client that was closed during its turn would connect again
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
          this.last = e; // for those who give up; it is no reason to go elsewhere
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

  /** Make one call to one node. Aborting `cut` fails it as unreachable. */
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
      await unless(cut.signal, node.connected(kind.via)); // which is no part of the round trip
      sent = this.platform.clock();
      answer = await call(node.services(kind.via), cut.signal);
    } catch (e) {
      if (signal?.aborted) {
        this.#suspect(node);
        throw gone(signal);
      }
      if (late && kind !== CHECK) this.#slowness.late(level);
      const failure = cut.signal.aborted
        ? onTheWay(`${node.base}: no answer in time`, undefined)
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
    // Locks may be held for long, and a check says nothing about the node that serves.
    if (kind !== WAIT && kind !== CHECK) this.#slowness.answered(level, kind, timing.took);
    this.#take(answer, node);
    node.reachable = true;
    this.#answering = node;
    return [answer, timing];
  }

  /** Make a call until it is answered or its error is final. */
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

  /** Wait until something may begin that takes too long to keep a turn. Renewals get in between. */
  async #stagger(signal: AbortSignal | undefined): Promise<void> {
    if (!(await this.#starts.take(signal))) throw gone(signal);
    this.platform.soon(() => this.#starts.leave());
  }

  /** End a watch in its turn: thousands that end together would keep renewals waiting for seconds. */
  async #endInTurn(watch: AbortController): Promise<void> {
    await this.#ends.take();
    this.platform.soon(() => this.#ends.leave());
    watch.abort();
  }

  /** Read one stream from one node until it breaks, goes silent, or is not read any more. That of
   * the events, which goes by "control", ends too when another node draws it. */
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
    let failure: unknown = new HoldfastError("CANCELLED"); // unless something else happens
    try {
      for await (const message of begin(node.services(via), cut.signal)) {
        signal.throwIfAborted(); // while it waits for its turn to end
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
        ? onTheWay(`${node.base}: the stream is silent`, undefined)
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

  /** End the checks under way, and make no more. */
  endChecks(): void {
    this.#checks.abort();
  }

  /** Close every connection. */
  close(): void {
    this.endChecks();
    this.#failover.close();
    for (const node of this.#known.values()) node.close();
  }
}

/** The caller went away. */
export function gone(signal: AbortSignal | undefined, what = "the call"): HoldfastError {
  return new HoldfastError("CANCELLED", `${what} was cancelled`, { cause: signal?.reason });
}
