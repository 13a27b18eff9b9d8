/**
 * Detects that a node has missed a leader election (HF-11.7).
 *
 * While a call is outstanding at a node, its monitor long-polls another endpoint, the witness, for a leader in a
 * later Raft term than the node has reported. If there is one and the node does not confirm that term, the node's
 * calls are aborted. Nothing here keeps a process alive.
 */
import type { ClusterRef } from "../gen/holdfast/v1/types_pb.js";
import { linkAbort, raceAbort, sleep } from "../platform/abort.js";
import { real, startTimer } from "../platform/timers.js";
import type { Addresses } from "./addresses.js";
import type { Endpoint } from "./endpoint.js";
import type { Throttle } from "./throttle.js";

const STALL_THRESHOLD_MS = 250; // age of a call at which polling starts
const CONFIRM_TIMEOUT_MS = 500; // for the node to report a new term
const POLL_TIMEOUT_MS = 15_000; // the server responds within 10 s
const WITNESS_BACKOFF_MS = 5000; // after every witness has failed in turn

interface TrackedCall {
  readonly started: number;
  readonly abort: () => void;
  readonly awaited: (() => boolean) | undefined;
}

/** Tracks the calls in flight, and runs one monitor for each node that has any. */
export class Failover {
  readonly #calls = new Map<Endpoint, Set<TrackedCall>>();
  readonly #monitored = new Set<Endpoint>();
  readonly #closed = new AbortController();

  constructor(
    private readonly addresses: Addresses,
    private readonly throttle: Throttle,
    private readonly redirect: (witness: Endpoint, leader: string) => void,
  ) {}

  /**
   * Registers a call until the returned function is called. With `awaited`, the call causes polling only while
   * that is true; call `wake` when it becomes so.
   */
  track(endpoint: Endpoint, abort: () => void, awaited?: () => boolean): () => void {
    const call = { started: real.monotonicNow(), abort, awaited };
    const calls = this.#callsAt(endpoint).add(call);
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

  #callsAt(endpoint: Endpoint): Set<TrackedCall> {
    const calls = this.#calls.get(endpoint) ?? new Set();
    this.#calls.set(endpoint, calls);
    return calls;
  }

  async #monitor(endpoint: Endpoint): Promise<void> {
    this.#monitored.add(endpoint);
    let index = Math.floor(Math.random() * this.#witnesses(endpoint).length);
    let failures = 0;
    while (await sleep(STALL_THRESHOLD_MS, this.#closed.signal)) {
      const oldest = [...this.#callsAt(endpoint)].find((call) => call.awaited?.() ?? true);
      const witnesses = this.#witnesses(endpoint);
      if (oldest === undefined || witnesses.length === 0) break;
      // A timer may fire a millisecond early.
      if (real.monotonicNow() - oldest.started < STALL_THRESHOLD_MS - 1) continue;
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
    if (ref.leader === endpoint.baseUrl && this.addresses.at(ref.leader).length === 1) endpoint.observeTerm(ref.term);
    if (endpoint.term < ref.term) {
      void this.#poll(endpoint, ref.term - 1n, CONFIRM_TIMEOUT_MS);
      // The full time: a node that refuses new calls may still complete those in flight.
      if (!(await sleep(CONFIRM_TIMEOUT_MS, this.#closed.signal))) return false;
    }
    if (endpoint.term < ref.term) {
      this.redirect(witness, ref.leader);
      const calls = this.#callsAt(endpoint);
      this.#calls.delete(endpoint);
      for (const call of calls) call.abort();
    }
    // A leader responds immediately: it may be this very node under another name.
    return ref.term > after || ref.leader !== "";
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
      endpoint.observeTerm(cluster.term);
      return cluster;
    } catch {
      return undefined;
    } finally {
      real.clearTimeout(timer);
      unlink();
    }
  }
}
