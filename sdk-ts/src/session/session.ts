/**
 * The lifecycle of a session and the calculation of its local deadlines.
 *
 * The server reports deadlines in cluster time, and the client converts them conservatively to its
 * own clock (HF-2.9, HF-11.2). For example, a request is sent at local time 500, and its response
 * has cluster time 1,000 and a deadline of 31,000. Cluster time was at most 1,000 when the request
 * was sent, so at least 30,000 ms remained. Allowing for 1% clock drift and a 50 ms margin, the
 * session is valid until local time 500 + 29,700 - 50 = 30,150.
 */
import { create } from "@bufbuild/protobuf";

import { HoldfastError, type LostReason } from "../errors.js";
import {
  CloseSessionRequestSchema,
  type EventsResponse,
  type OpenSessionResponse,
} from "../gen/holdfast/v1/session_pb.js";
import type { ClusterRef, Deadlines, Stamp } from "../gen/holdfast/v1/types_pb.js";
import { Deadline } from "../platform/abort.js";
import { real, startTimer, type Timer } from "../platform/timers.js";
import { durationFromProto, lostReasonFromName } from "../protoconv.js";
import { CONTROL } from "../transport/policy.js";
import type { Timing } from "../transport/transport.js";
import { Batcher } from "./batch.js";
import type { SessionControl } from "./control.js";
import { DowngradeTracker } from "./downgrade.js";
import { EventStream } from "./events.js";
import { ExpiryHeap } from "./hold_index.js";
import { Keepalive } from "./keepalive.js";
import { OrphanCollector } from "./orphans.js";
import { OutcomeHandler } from "./outcome.js";
import { type Hold, OwnerState, type SessionContext } from "./state.js";

const MIN_MARGIN_MS = 50;
/** Minimum local milliseconds per millisecond of cluster time. Clock rates may differ by 1% (HF-2.9). */
const MIN_CLOCK_RATE = 0.99;
/** Deadlines are checked at least this often, because timers do not advance during a suspend. */
const MAX_CHECK_INTERVAL_MS = 1000;
/** How long the client tries to close a locally expired session on the server. */
const ABANDON_TIMEOUT_MS = 5000;

/** An open session and its components. A session that has ended is never reused. */
export class Session implements SessionControl {
  readonly id: bigint;
  readonly ttlMs: number;
  readonly holds = new Map<bigint, Hold>();
  readonly expiries = new ExpiryHeap<Hold>();
  /**
   * The last loss or release request by grant ID, which may have overtaken the response that carries
   * the grant. Cleared when no batch is in flight.
   */
  readonly earlyEvents = new Map<bigint, EventsResponse>();
  /** Holds that expired locally, by grant ID, until the server confirms that they have ended. */
  readonly pendingReleases = new Map<bigint, Hold>();
  readonly batcher: Batcher;
  readonly downgrades: DowngradeTracker;
  readonly outcomes: OutcomeHandler;
  readonly events: EventStream;
  readonly keepalive = new Keepalive(this);
  readonly orphans = new OrphanCollector(this);
  /** Aborted when the session ends, which stops its background tasks. */
  readonly lifetime = new AbortController();
  /** The error that ended the session, or undefined while it is alive. */
  ended: HoldfastError | undefined;
  /** Resolves when the attempt to close the session on the server has finished, whether or not it succeeded. */
  closeCall: Promise<void> = Promise.resolve();
  /** The exponentially smoothed round-trip time. */
  rttMs: number;
  /** Whether a renewal is overdue. */
  atRisk = false;
  /** Local time of the next deadline check. */
  nextCheckAt = 0;
  /** Local send time of the latest request that is known to have renewed the session. */
  renewedAt = Number.NEGATIVE_INFINITY;
  /** The session deadline in cluster time. It never decreases. */
  expiresAt = 0;

  readonly #epoch: number;
  /** The maximum of `sentAt - clusterTime * MIN_CLOCK_RATE` over all responses. */
  #anchor = Number.NEGATIVE_INFINITY;
  #lastOwnerKey = 0;
  #timer: Timer | undefined;

  constructor(
    response: Pick<OpenSessionResponse, "sessionId" | "cluster" | "ttl" | "stamp" | "deadlines">,
    timing: Timing,
    readonly context: SessionContext,
  ) {
    this.id = response.sessionId;
    this.#epoch = response.cluster?.epoch ?? 0;
    this.ttlMs = durationFromProto(response.ttl) || context.ttlMs;
    this.rttMs = Math.min(timing.rttMs, this.ttlMs / 10); // the first call also had to connect (HF-11.2)
    this.batcher = new Batcher(this);
    this.downgrades = new DowngradeTracker(this.batcher);
    this.outcomes = new OutcomeHandler(this);
    this.events = new EventStream(this);
    this.updateAnchor(timing, response.stamp, response.deadlines);
  }

  /** Starts renewal, the event stream and deadline checks. */
  start(): void {
    void this.keepalive.run();
    void this.events.run();
    this.monitorDeadlines();
  }

  /** Creates an owner whose key is unique within the session (HF-11.5). */
  newOwner(): OwnerState {
    this.#lastOwnerKey++;
    return new OwnerState(this, String(this.#lastOwnerKey));
  }

  /**
   * Updates the mapping from cluster time to local time with a command's response. Every response
   * yields a valid lower bound for all deadlines (HF-2.9), so only the highest is kept.
   */
  updateAnchor(timing: Timing, stamp: Stamp | undefined, deadlines: Deadlines | undefined): void {
    if (stamp === undefined) return;
    this.#anchor = Math.max(this.#anchor, timing.sentAt - Number(stamp.timeMs) * MIN_CLOCK_RATE);
    this.rttMs += (timing.rttMs - this.rttMs) / 8;
    if (deadlines === undefined) return;
    this.extendDeadline(deadlines);
    if (deadlines.sessionMs > 0n && timing.sentAt >= this.renewedAt) {
      this.renewedAt = timing.sentAt;
      this.#setAtRisk(false);
    }
  }

  /** Records a session deadline unless a later one is already known. */
  extendDeadline(deadlines: Deadlines): void {
    this.expiresAt = Math.max(this.expiresAt, Number(deadlines.sessionMs));
  }

  /** Converts a cluster-time deadline, by default the session's, to local time minus the margin. */
  validUntil(deadlineMs = this.expiresAt): number {
    const margin = Math.max(MIN_MARGIN_MS, 2 * this.rttMs) + this.context.marginMs;
    return this.#anchor + deadlineMs * MIN_CLOCK_RATE - margin;
  }

  /** Reports whether the session is alive, first expiring it if its deadline has passed (HF-11.2). */
  alive(): boolean {
    if (this.ended === undefined && this.validUntil() <= this.context.platform.clock()) {
      const e = this.keepalive.lastError;
      const cause = HoldfastError.is(e) ? `: ${e.reason}: ${e.message}` : "";
      this.markLost("expired", `not renewed before its deadline${cause}`, true);
    }
    return this.ended === undefined;
  }

  /** Checks the deadlines now and schedules the next check. */
  monitorDeadlines(): void {
    real.clearTimeout(this.#timer);
    const wait = this.checkDeadlines();
    if (wait !== undefined) this.#timer = startTimer(() => this.monitorDeadlines(), wait);
  }

  /**
   * Flags an overdue renewal and expires the session or holds whose deadlines have passed. Returns
   * the delay until the next check, or undefined if the session has ended.
   */
  checkDeadlines(): number | undefined {
    if (!this.alive()) return undefined;
    const now = this.context.platform.clock();
    if (this.atRiskAt(now)) this.#setAtRisk(true);
    let next = Math.min(now + MAX_CHECK_INTERVAL_MS, this.validUntil());
    if (!this.atRisk) next = Math.min(next, this.#overdueAt);
    while (this.expiries.peek()?.check() !== undefined); // an expired hold removes itself from the heap
    next = Math.min(next, this.expiries.peek()?.validUntil() ?? next);
    this.nextCheckAt = Math.max(next, now + 1);
    return this.nextCheckAt - now;
  }

  /** Like `atRisk`, but does not depend on a timer having fired. */
  atRiskAt(now: number): boolean {
    return this.atRisk || this.#overdueAt <= now;
  }

  get #overdueAt(): number {
    return this.renewedAt + this.ttlMs / 2;
  }

  #setAtRisk(atRisk: boolean): void {
    if (this.atRisk === atRisk) return;
    this.atRisk = atRisk;
    if (!atRisk) return;
    this.keepalive.wake(); // the renewal timer may be late after a suspend
    const since = Math.round(this.context.platform.clock() - this.renewedAt);
    this.context.log.warn?.(
      `renewal is overdue; locks are at risk: session ${this.id}, last renewed ${since} ms ago: ${this.context.transport.lastError?.message ?? "no response"}`,
    );
    for (const hold of this.holds.values()) hold.notify("atrisk");
  }

  /** Ends the session if a call's error shows that the server no longer has it. */
  handleError(e: unknown): void {
    if (!(e instanceof HoldfastError)) return;
    if (e.reason === "SESSION_EXPIRED") this.endedByServer(e.ended, e.message);
    if (e.reason === "SESSION_NOT_FOUND") this.markLost("forked", e.message, false);
  }

  /** Handles the server's report that the session has ended. `ended` names the `EndReason`. */
  endedByServer(ended: string, detail: string): void {
    if (ended !== "MOVED") this.markLost(lostReasonFromName(ended), detail, false);
    if (this.ended !== undefined) return;
    const moved = "the namespace is moving to another cluster";
    const error = new HoldfastError("SESSION_EXPIRED", `session ${this.id} has ended: ${moved}`);
    error.ended = ended;
    this.#end(error, "revoked", moved);
    this.context.log.info?.(error.message);
  }

  /** Ends the session if the cluster was restored after the session was opened (HF-6.2). */
  checkEpoch(ref: ClusterRef | undefined): void {
    if (ref !== undefined && ref.clusterId !== "" && ref.epoch > this.#epoch) {
      this.markLost("forked", `the cluster moved to epoch ${ref.epoch}`, false);
    }
  }

  /**
   * Ends the session, marks its holds as lost and fails its pending operations. With
   * `notifyServer`, it also closes the session on the server so that waiters need not wait for the
   * TTL.
   */
  markLost(reason: LostReason, detail: string, notifyServer: boolean): void {
    if (this.ended !== undefined) return;
    const message = `session ${this.id} is lost: ${reason}${detail ? `: ${detail}` : ""}`;
    const error = new HoldfastError("SESSION_EXPIRED", message);
    error.expiredIdle = reason === "expired" && [...this.holds.values()].every((hold) => hold.cache?.idle);
    this.#end(error, reason, detail);
    this.context.log.error?.(message);
    if (notifyServer) this.closeCall = this.#abandon();
  }

  async #abandon(): Promise<void> {
    const deadline = new Deadline(ABANDON_TIMEOUT_MS, []);
    try {
      await this.closeAtServer(true, deadline.signal);
    } catch (e) {
      // The server will expire the session at its deadline.
      this.context.log.info?.(`failed to abandon session ${this.id}: ${String(e)}`);
    } finally {
      deadline.dispose();
    }
  }

  /** Ends the session locally. */
  #end(error: HoldfastError, reason: LostReason, detail: string): void {
    this.ended = error;
    real.clearTimeout(this.#timer);
    for (const hold of [...this.holds.values()]) hold.markLost(reason, detail);
    this.batcher.failAll(error);
    this.lifetime.abort(error);
  }

  /** Ends the session locally, so that its locks expire. */
  stop(): void {
    if (this.ended !== undefined) return;
    this.#end(new HoldfastError("CLOSED", "the client is closed"), "closed", "the client was closed");
  }

  /** Ends the session locally and on the server, which releases its locks. */
  async close(signal: AbortSignal): Promise<void> {
    if (this.ended !== undefined) return;
    this.stop();
    const call = this.closeAtServer(false, signal);
    this.closeCall = call.catch(() => undefined); // a close of the client must not abort the release at exit
    await call;
  }

  async closeAtServer(abandon: boolean, signal: AbortSignal): Promise<void> {
    const request = create(CloseSessionRequestSchema, { sessionId: this.id, abandon });
    try {
      await this.context.transport.callWithRetry(
        CONTROL,
        (s, callSignal) => s.session.closeSession(request, { signal: callSignal }),
        signal,
      );
    } catch (e) {
      // A session that has already ended counts as closed.
      if (!HoldfastError.is(e, "SESSION_EXPIRED", "SESSION_NOT_FOUND")) throw e;
    }
  }
}
