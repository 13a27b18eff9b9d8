/**
 * Detects that a node has missed a leader election (HF-11.7).
 *
 * While a call is outstanding at a node, its monitor long-polls another endpoint, the witness, for a leader in a
 * later Raft term than the node has reported. If there is one and the node does not confirm that term, the node's
 * calls are aborted. Nothing here keeps a process alive.
 *
 * A follower has 500 ms to confirm. For a deposed leader they count from the start of its oldest prompt call. For
 * example, if an election is reported 850 ms after the leader froze, a call from 0 ms is aborted at once, and one from
 * 400 ms at 900 ms.
 */
import type { ClusterRef } from "../gen/holdfast/v1/types_pb.js";
import { linkAbort, raceAbort, sleep } from "../platform/abort.js";
import { real, startTimer } from "../platform/timers.js";
import type { AdaptiveTimeout } from "./adaptive_timeout.js";
import type { Addresses } from "./addresses.js";
import type { Endpoint } from "./endpoint.js";
import type { Throttle } from "./throttle.js";

const STALL_THRESHOLD_MS = 250; // age of a call at which polling starts
const CONFIRM_TIMEOUT_MS = 500; // for the node to report a new term
const POLL_TIMEOUT_MS = 15_000; // the server responds within 10 s
const WITNESS_BACKOFF_MS = 5000; // after every witness has failed in turn

/** A call or stream in flight. */
interface Call {
  /** Fails it as unreachable. */
  readonly abort: () => void;
  /** It causes polling only while this is true. Call `wake` when it becomes so. */
  readonly awaited: () => boolean;
  /** Whether a healthy node responds without delay, unlike for a stream or a detached acquire. */
  readonly prompt?: boolean;
  /** Ends the session's event stream without recording a failure. */
  readonly move?: (() => void) | undefined;
}

/** The part of `Transport` that a monitor uses. */
interface Routing {
  readonly followLeader: boolean;
  redirect(witness: Endpoint, leader: string): void;
}

/** Tracks the calls in flight, and runs one monitor for each node that has any. */
export class Failover {
  /** The start time of each call, oldest first. */
  readonly #calls = new Map<Endpoint, Map<Call, number>>();
  readonly #monitored = new Set<Endpoint>();
  readonly #closed = new AbortController();

  constructor(
    private readonly addresses: Addresses,
    private readonly throttle: Throttle,
    private readonly timeouts: AdaptiveTimeout,
    private readonly routing: Routing,
  ) {}

  /** Registers a call until the returned function is called. */
  track(endpoint: Endpoint, call: Call): () => void {
    const calls = this.#callsAt(endpoint).set(call, real.monotonicNow());
    this.wake(endpoint);
    return () => void calls.delete(call);
  }

  /** Starts the node's monitor unless it is running. It stops when no call is awaited. */
  wake(endpoint: Endpoint): void {
    if (!this.#monitored.has(endpoint) && this.#witnesses(endpoint).length > 0) void this.#monitor(endpoint);
  }

  #witnesses(endpoint: Endpoint): Endpoint[] {
    return this.addresses.configured.filter((other) => other !== endpoint);
  }

  close(): void {
    this.#closed.abort();
  }

  #callsAt(endpoint: Endpoint): Map<Call, number> {
    const calls = this.#calls.get(endpoint) ?? new Map<Call, number>();
    this.#calls.set(endpoint, calls);
    return calls;
  }

  /** Returns the age of the node's oldest call that matches, if there is one. */
  #oldestAge(endpoint: Endpoint, matches: (call: Call) => boolean): number | undefined {
    for (const [call, started] of this.#callsAt(endpoint)) if (matches(call)) return real.monotonicNow() - started;
    return undefined;
  }

  async #monitor(endpoint: Endpoint): Promise<void> {
    this.#monitored.add(endpoint);
    let index = Math.floor(Math.random() * this.#witnesses(endpoint).length);
    let failures = 0;
    while (await sleep(STALL_THRESHOLD_MS, this.#closed.signal)) {
      const age = this.#oldestAge(endpoint, (call) => call.awaited());
      const witnesses = this.#witnesses(endpoint);
      if (age === undefined || witnesses.length === 0) break;
      // A timer may fire a millisecond early.
      if (age < STALL_THRESHOLD_MS - 1) continue;
      // A first call may just be waiting for its connection, and polls would add to an overload.
      if (endpoint.term === 0n || this.throttle.busy) continue;
      if (await this.#consultWitness(endpoint, witnesses[index % witnesses.length]!)) {
        failures = 0;
        continue;
      }
      index++;
      if (++failures % witnesses.length === 0) await sleep(WITNESS_BACKOFF_MS, this.#closed.signal);
    }
    this.#monitored.delete(endpoint);
  }

  /** Polls a witness once and acts on the response. Returns whether to keep that witness. */
  async #consultWitness(endpoint: Endpoint, witness: Endpoint): Promise<boolean> {
    const after = endpoint.term;
    const ref = await this.#poll(witness, after, POLL_TIMEOUT_MS);
    if (ref === undefined) return false;
    if (ref.leader === endpoint.baseUrl && this.addresses.at(ref.leader).length === 1) endpoint.observeTerm(ref.term, true);
    const graceMs = endpoint.term < ref.term ? this.#startGrace(endpoint, witness, ref.leader) : 0;
    if (graceMs > 0) {
      void this.#poll(endpoint, ref.term - 1n, graceMs);
      // The full time: a node that refuses new calls may still complete those in flight.
      if (!(await sleep(graceMs, this.#closed.signal))) return false;
    }
    if (endpoint.term < ref.term) {
      this.routing.redirect(witness, ref.leader);
      const calls = this.#callsAt(endpoint);
      this.#calls.delete(endpoint);
      for (const call of calls.keys()) call.abort();
    }
    // A leader responds immediately: it may be this very node under another name.
    return ref.term > after || ref.leader !== "";
  }

  /** Returns how long the node has to confirm a new term. Meanwhile, new calls and waiters leave a deposed leader. */
  #startGrace(endpoint: Endpoint, witness: Endpoint, leader: string): number {
    const deposed = endpoint.led && !this.throttle.busy && this.timeouts.level === 0;
    endpoint.led = false; // it may come back as a healthy follower
    if (!deposed) return CONFIRM_TIMEOUT_MS;
    const graceMs = CONFIRM_TIMEOUT_MS - (this.#oldestAge(endpoint, (call) => call.prompt === true) ?? 0);
    if (graceMs > 0 && this.routing.followLeader) {
      this.routing.redirect(witness, leader);
      for (const call of this.#callsAt(endpoint).keys()) if (call.awaited()) call.move?.();
    }
    return graceMs;
  }

  /** Calls AwaitLeader without affecting breakers, timeouts or the errors that callers see. */
  async #poll(endpoint: Endpoint, afterTerm: bigint, timeoutMs: number): Promise<ClusterRef | undefined> {
    if (this.#closed.signal.aborted) return undefined;
    const controller = new AbortController();
    const { signal } = controller;
    const unlink = linkAbort(this.#closed.signal, controller);
    const timer = startTimer(() => controller.abort(), timeoutMs);
    try {
      await endpoint.credentials.ready(signal);
      signal.throwIfAborted();
      const { cluster } = await raceAbort(
        signal,
        endpoint.services("control").cluster.awaitLeader({ afterTerm }, { signal }),
      );
      if (cluster === undefined || !endpoint.credentials.incarnation.observe(cluster)) return undefined;
      endpoint.observeTerm(cluster.term, cluster.leader === "");
      return cluster;
    } catch {
      return undefined;
    } finally {
      real.clearTimeout(timer);
      unlink();
    }
  }
}
