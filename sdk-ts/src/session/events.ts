/**
 * The session's event stream, which delivers wait outcomes, lost grants and the end of the session.
 *
 * A broken stream resumes from its cursor on any node. If there is no cursor or it was compacted,
 * the stream restarts at the current log index and the client must recover the events it missed.
 *
 * For example, suppose that a request was queued at index 20, a lock was granted at index 10, and
 * the stream restarts at index 30. The request may have been granted and the lock revoked in the
 * gap. The client resends the request with its original ID, which returns its current outcome, and
 * verifies that the lock is still held (HF-11.6).
 *
 * While no stream can be opened, the client polls by resending its waiting requests. If it has
 * none, the next attempt follows a renewal or batch, so that thousands of clients reconnect in the
 * order of their deadlines instead of all at once (HF-11.7).
 */
import { create } from "@bufbuild/protobuf";

import { HoldfastError } from "../errors.js";
import { GetLockRequestSchema, type Lock, LockSchema } from "../gen/holdfast/v1/lock_pb.js";
import { EventsRequestSchema, type EventsResponse, SessionEventKind } from "../gen/holdfast/v1/session_pb.js";
import { linkAbort, sleep } from "../platform/abort.js";
import { endReasonName, errorFromProto, lostReasonFromProto } from "../protoconv.js";
import { READ } from "../transport/policy.js";
import { retryDelay } from "../transport/retry.js";
import type { Batcher } from "./batch.js";
import type { SessionControl } from "./control.js";
import type { OutcomeHandler } from "./outcome.js";
import { confirmOp } from "./requests.js";
import type { Hold, Op } from "./state.js";

/** After this many `STALE_REQUEST` responses, a request stops waiting for the stream to recover. */
const MAX_STALE_RESPONSES = 10;
/** After this many consecutive attempts without a response from a node, an idle session stops dialing. */
const MAX_IDLE_DIALS = 2;
/** The limit of that pause, so that a session with a long TTL still learns of a loss promptly. */
const MAX_IDLE_PAUSE_MS = 15_000;

interface EventSession extends SessionControl {
  readonly batcher: Batcher;
  readonly outcomes: OutcomeHandler;
}

/** Reads and dispatches the events of one session. */
export class EventStream {
  /** Whether any stream has delivered an event, which makes `startIndex` valid. */
  started = false;
  /** The log index of the last restart. Events after it are delivered without gaps. */
  startIndex = 0n;
  #cursor = "";
  #onResponse: (() => void) | undefined;
  /** A stack of leased holds to verify. `#verifyLeases` is running whenever it is not empty. */
  readonly #unverifiedLeases: Hold[] = [];

  constructor(private readonly session: EventSession) {}

  /** Reads events until the session ends, reconnecting with backoff. */
  async run(): Promise<void> {
    const { session } = this;
    const { signal } = session.lifetime;
    let failures = 0;
    let unanswered = 0;
    do {
      const responded = new AbortController();
      this.#onResponse = () => responded.abort(null); // the default reason is an expensive exception
      let received = false;
      let restarted = this.#cursor === "";
      const request = create(EventsRequestSchema, { sessionId: session.id, cursor: this.#cursor });
      let failure: unknown;
      try {
        const stream = session.context.transport.stream(
          "control",
          (s, callSignal) => s.session.events(request, { signal: callSignal }),
          signal,
          () => this.#hasWaiters(),
        );
        for await (const event of stream) {
          received = true;
          session.checkEpoch(event.cluster);
          this.handleEvent(event, restarted);
          restarted = false;
        }
      } catch (e) {
        failure = e;
        if (HoldfastError.is(e, "COMPACTED")) this.#cursor = "";
        session.handleError(e);
      }
      failures = received ? 1 : failures + 1;
      const rejected = HoldfastError.is(failure) && !failure.networkFailure && failure.cause === undefined;
      unanswered = received || rejected ? 0 : unanswered + 1;
      await sleep(retryDelay(failures, failure), signal);
      // A request starts to wait only through the response to a batch, which ends this wait.
      if (unanswered >= MAX_IDLE_DIALS && !this.#hasWaiters()) {
        const unlink = linkAbort(signal, responded);
        await sleep(MAX_IDLE_PAUSE_MS, responded.signal);
        unlink();
      }
      if (!received) this.#pollWaits(); // a proxy may allow unary calls but block streams
    } while (!signal.aborted);
  }

  /** Polls for the outcomes of waiting requests after a stream failed to open. */
  #pollWaits(): void {
    // These are not resent, because the response would be STALE_REQUEST again.
    for (const op of this.session.batcher.staleRequests.values()) op.staleResponses++;
    this.#resendWaits();
  }

  /** Applies an event. `restarted` marks the first event of a stream opened without a cursor. */
  handleEvent(e: EventsResponse, restarted: boolean): void {
    const { session } = this;
    if (session.ended !== undefined) return;
    const { batcher } = session;
    if (e.cursor !== "") this.#cursor = e.cursor;
    if (restarted) this.#resync(e.stamp?.index ?? 0n);
    switch (e.kind) {
      case SessionEventKind.STATE:
        if (e.deadlines !== undefined) session.extendDeadline(e.deadlines);
        break;
      case SessionEventKind.OUTCOME: {
        const id = Number(e.requestId);
        const op = batcher.unfinished.get(id) ?? batcher.staleRequests.get(id);
        if (op === undefined) break;
        batcher.staleRequests.delete(id);
        batcher.markResponded(op);
        op.waiting = true; // the event may have overtaken the QUEUED response
        if (e.error === undefined) session.outcomes.handleOutcome(op, e);
        else batcher.finish(op, errorFromProto(e.error)); // HF-4.15
        batcher.scheduleFlush();
        break;
      }
      case SessionEventKind.LOST:
        if (e.grant === undefined) break;
        session.holds.get(e.grant.id)?.markLost(lostReasonFromProto(e.ended), e.detail);
        session.pendingReleases.delete(e.grant.id);
        // A response in flight may still report this grant as acquired or re-entered.
        if (batcher.inFlight > 0) session.earlyEvents.set(e.grant.id, e);
        break;
      case SessionEventKind.RELEASE_REQUESTED:
        this.#handleReleaseRequest(e);
        break;
      case SessionEventKind.ENDED:
        session.endedByServer(endReasonName(e.ended), e.detail);
        break;
      default:
    }
  }

  #handleReleaseRequest(e: EventsResponse): void {
    if (e.grant === undefined) return;
    const { holds, earlyEvents, batcher } = this.session;
    const { id, releaseRequested } = e.grant;
    const hold = holds.get(id);
    if (hold !== undefined) hold.requestRelease(releaseRequested);
    else if (batcher.inFlight > 0 && earlyEvents.get(id)?.kind !== SessionEventKind.LOST) earlyEvents.set(id, e);
  }

  /** Recovers the events that may have been missed up to `index`. */
  #resync(index: bigint): void {
    this.started = true;
    this.startIndex = index;
    this.#resendWaits(index);
    for (const hold of this.session.holds.values()) this.verifyHold(hold);
  }

  /** Resends waiting requests to learn their outcomes: all of them, or those queued up to `maxIndex`. */
  #resendWaits(maxIndex?: bigint): void {
    const { batcher } = this.session;
    for (const op of batcher.unfinished.values()) {
      if (op.waiting && (maxIndex === undefined || op.queuedIndex <= maxIndex)) batcher.enqueue(op);
    }
  }

  /**
   * Called after each response to a batch or renewal. Lets a stream that has stopped dialing try again,
   * and lets the transport move the stream to a better endpoint, but only while a request is waiting.
   * Otherwise thousands of idle sessions would reconnect to each new leader.
   */
  handleResponse(): void {
    this.#onResponse?.();
    if (this.#hasWaiters()) this.session.context.transport.moveEventStream();
  }

  #hasWaiters(): boolean {
    for (const op of this.session.batcher.unfinished.values()) if (op.waiting) return true;
    return false;
  }

  /** Reports whether the stream can be relied on to deliver the outcome of `op`. */
  willDeliver(op: Op): boolean {
    if (op.staleResponses >= MAX_STALE_RESPONSES) return false;
    return op.waiting && this.#cursor !== "" && op.queuedIndex > this.startIndex;
  }

  /**
   * Verifies a hold that predates the stream, since its loss may have been missed. The check is
   * normally a renewal, which fails if the grant has ended. A leased grant is read instead, because
   * only the application may extend its lease. A marked grant is released or renewed within a second anyway (HF-32.10).
   */
  verifyHold(hold: Hold): void {
    if (hold.grantIndex >= this.startIndex || hold.marked) return;
    if (hold.leaseDeadline === 0) {
      this.#verifyByRenewal(hold);
      return;
    }
    const running = this.#unverifiedLeases.length > 0;
    if (hold.unverifiedIndex === 0n) this.#unverifiedLeases.push(hold);
    hold.unverifiedIndex = this.startIndex;
    if (!running) void this.#verifyLeases();
  }

  #verifyByRenewal(hold: Hold): void {
    this.session.batcher.enqueue(confirmOp(hold));
  }

  /**
   * Reads the lock of each unverified lease, one at a time. A grant that is missing is then
   * renewed, which fails and returns the reason that it ended.
   */
  async #verifyLeases(): Promise<void> {
    const { session } = this;
    let failures = 0;
    for (let hold = this.#nextUnverified(); hold !== undefined; hold = this.#nextUnverified()) {
      const index = hold.unverifiedIndex;
      const name = hold.claims[0]?.name ?? "";
      let failure: unknown;
      let held = true;
      try {
        held = await this.#mayBeHeld(name, hold.id);
      } catch (e) {
        failure = e;
      }
      // A concurrent conversion may have dropped this name while the grant is still held.
      const inconclusive = !held && (hold.converting || hold.mode(name) === undefined);
      if (failure !== undefined || inconclusive) {
        failures++;
        await sleep(retryDelay(failures, failure), session.lifetime.signal);
        continue;
      }
      failures = 0;
      if (hold.unverifiedIndex === index) hold.unverifiedIndex = 0n;
      if (!held) this.#verifyByRenewal(hold);
    }
  }

  #nextUnverified(): Hold | undefined {
    while (this.#unverifiedLeases.at(-1)?.unverifiedIndex === 0n) this.#unverifiedLeases.pop();
    return this.#unverifiedLeases.at(-1);
  }

  /** Returns true if the grant is among the lock's holders or the list of holders is truncated. */
  async #mayBeHeld(name: string, grantId: bigint): Promise<boolean> {
    const { holders, holdersTotal } = await this.readLock(name);
    return holders.some((h) => h.grant?.id === grantId) || holdersTotal > holders.length;
  }

  /** Reads a lock without retrying. */
  async readLock(name: string): Promise<Lock> {
    const { namespace, transport } = this.session.context;
    const request = create(GetLockRequestSchema, { name, namespace });
    const [response] = await transport.callOnce(
      READ,
      (s, signal) => s.lock.getLock(request, { signal }),
      this.session.lifetime.signal,
    );
    return response.lock ?? create(LockSchema);
  }
}
