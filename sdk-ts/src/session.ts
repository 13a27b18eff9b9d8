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

import { Batcher } from "./batch.js";
import { lostByName, msIn } from "./convert.js";
import { HoldfastError, type LostReason } from "./errors.js";
import { Listener } from "./events.js";
import {
  CloseSessionRequestSchema,
  type EventsResponse,
  type OpenSessionResponse,
  RenewSessionRequestSchema,
} from "./gen/holdfast/v1/session_pb.js";
import type { ClusterRef, Deadlines, Stamp } from "./gen/holdfast/v1/types_pb.js";
import { type Hold, Line } from "./hold.js";
import { TimedHolds } from "./holdings.js";
import type { Logger } from "./logger.js";
import { Lowerings } from "./lowering.js";
import { Outcomes } from "./outcome.js";
import type { Platform } from "./platform.js";
import { backoff, follow, sleep } from "./retry.js";
import { Strays } from "./strays.js";
import { startTimer, type Timer } from "./timers.js";
import { CONTROL, type Timing, type Transport } from "./transport.js";

const MARGIN_LEAST = 50;
/**
 * Minimum local milliseconds per millisecond of cluster time. Clock rates may differ by 1%
 * (HF-2.9).
 */
const RATIO = 0.99;
/** Deadlines are checked at least this often, because timers do not advance during a suspend. */
const LOOK_AT_LEAST = 1000;
/** How long the client tries to close a locally expired session on the server. */
const TELL_TIMEOUT = 5000;

export interface SessionContext {
  readonly platform: Platform;
  readonly transport: Pick<Transport, "once" | "retrying" | "stream" | "drawEvents" | "last">;
  readonly log: Logger;
  readonly namespace: string;
  readonly ttlMs: number;
  readonly marginMs: number;
  onLoss(hold: Hold): void;
}

/** An open session and its components. A session that has ended is never reused. */
export class Session {
  readonly id: bigint;
  readonly ttl: number;
  readonly holds = new Map<bigint, Hold>();
  readonly timed = new TimedHolds();
  /** Ends the pause before the next renewal. */
  #wake: AbortController | undefined;
  /**
   * Loss events that may have overtaken the response that carries their grant, by grant ID. Cleared
   * when no batch is in flight.
   */
  readonly early = new Map<bigint, EventsResponse>();
  /** Holds that expired locally, by grant ID, until the server confirms that they have ended. */
  readonly forsaken = new Map<bigint, Hold>();
  readonly batcher: Batcher;
  readonly lowerings: Lowerings;
  readonly outcomes: Outcomes;
  readonly listener: Listener;
  readonly strays = new Strays(this);
  /** Aborted when the session ends, which stops its background tasks. */
  readonly life = new AbortController();
  /** The error that ended the session, or undefined while it is alive. */
  ended: HoldfastError | undefined;
  /** Resolves when the attempt to close a lost session on the server has finished. */
  telling: Promise<void> = Promise.resolve();
  /** The exponentially smoothed round-trip time. */
  trip: number;
  /** Whether a renewal is overdue. */
  atRisk = false;
  /** Local time of the next deadline check. */
  look = 0;

  readonly #epoch: number;
  /** The maximum of `sentAt - clusterTime * MIN_CLOCK_RATE` over all responses. */
  #anchor = Number.NEGATIVE_INFINITY;
  /** The session deadline in cluster time. It never decreases. */
  #expires = 0;
  /** Local send time of the latest request that is known to have renewed the session. */
  #renewed = Number.NEGATIVE_INFINITY;
  #lines = 0;
  #timer: Timer | undefined;

  constructor(
    answer: OpenSessionResponse,
    at: Timing,
    readonly context: SessionContext,
  ) {
    this.id = answer.sessionId;
    this.#epoch = answer.cluster?.epoch ?? 0;
    this.ttl = msIn(answer.ttl) || context.ttlMs;
    this.trip = at.took;
    this.batcher = new Batcher(this);
    this.lowerings = new Lowerings(this.batcher);
    this.outcomes = new Outcomes(this);
    this.listener = new Listener(this);
    this.anchor(at, answer.stamp, answer.deadlines);
  }

  /** Starts renewal, the event stream and deadline checks. */
  begin(): void {
    void this.#keepAlive();
    void this.listener.run();
    this.inspect();
  }

  /** Creates an owner whose key is unique within the session (HF-11.5). */
  newLine(): Line {
    this.#lines++;
    return new Line(this, String(this.#lines));
  }


  /**
   * Updates the mapping from cluster time to local time with a command's response. Every response
   * yields a valid lower bound for all deadlines (HF-2.9), so only the highest is kept.
   */
  anchor(at: Timing, stamp: Stamp | undefined, deadlines: Deadlines | undefined): void {
    if (stamp === undefined) return;
    this.#anchor = Math.max(this.#anchor, at.sent - Number(stamp.timeMs) * RATIO);
    this.trip += (at.took - this.trip) / 8;
    if (deadlines === undefined) return;
    this.raiseDeadline(deadlines);
    if (deadlines.sessionMs > 0n && at.sent >= this.#renewed) {
      this.#renewed = at.sent;
      this.#risk(false);
    }
  }

  /** Records a session deadline unless a later one is already known. */
  raiseDeadline(deadlines: Deadlines): void {
    this.#expires = Math.max(this.#expires, Number(deadlines.sessionMs));
  }

  /** Converts a cluster-time deadline, by default the session's, to local time minus the margin. */
  usable(deadlineMs = this.#expires): number {
    const margin = Math.max(MARGIN_LEAST, 2 * this.trip) + this.context.marginMs;
    return this.#anchor + deadlineMs * RATIO - margin;
  }

  /** Reports whether the session is alive, first expiring it if its deadline has passed (HF-11.2). */
  alive(): boolean {
    if (this.ended === undefined && this.usable() <= this.context.platform.clock()) {
      this.lose("expired", "not renewed before its deadline", true);
    }
    return this.ended === undefined;
  }

  /** Checks the deadlines now and schedules the next check. */
  inspect(): void {
    clearTimeout(this.#timer);
    const wait = this.inspectOnce();
    if (wait !== undefined) this.#timer = startTimer(() => this.inspect(), wait);
  }

  /**
   * Flags an overdue renewal and expires the session or holds whose deadlines have passed. Returns
   * the delay until the next check, or undefined if the session has ended.
   */
  inspectOnce(): number | undefined {
    if (!this.alive()) return undefined;
    const now = this.context.platform.clock();
    const overdue = this.#renewed + this.ttl / 2;
    if (overdue <= now) this.#risk(true);
    let look = Math.min(now + LOOK_AT_LEAST, this.usable());
    if (!this.atRisk) look = Math.min(look, overdue);
    while (this.timed.first()?.check() !== undefined); // an expired hold removes itself from the heap
    look = Math.min(look, this.timed.first()?.usable() ?? look);
    this.look = Math.max(look, now + 1);
    return this.look - now;
  }

  #risk(atRisk: boolean): void {
    if (this.atRisk === atRisk) return;
    this.atRisk = atRisk;
    if (!atRisk) return;
    this.#wake?.abort(); // the renewal timer may be late after a suspend
    const since = Math.round(this.context.platform.clock() - this.#renewed);
    this.context.log.warn?.(
      `renewal is overdue; locks are at risk: session ${this.id}, last renewed ${since} ms ago: ${this.context.transport.last?.message ?? "no response"}`,
    );
    for (const hold of this.holds.values()) hold.tell("atrisk");
  }

  // Renewal.

  /**
   * Renew at a third of the ttl after the last command that renewed, with 10 % of jitter, and sooner
   * again after a failure (HF-11.1).
   */
  async #keepAlive(): Promise<void> {
    const { transport } = this.context;
    const longestMs = Math.max(100, this.ttl / 6);
    const kind = { ...CONTROL, timeoutMs: Math.min(CONTROL.timeoutMs, longestMs), longestMs };
    const { signal } = this.life;
    let failures = 0;
    while (await this.#rest(failures)) {
      if (this.untilRenewal(failures) > this.ttl / 10) continue; // another command has renewed it
      const request = create(RenewSessionRequestSchema, {
        sessionId: this.id,
        acked: BigInt(this.batcher.acked),
      });
      try {
        const [answer, at] = await transport.once(
          kind,
          (s, cut) => s.session.renewSession(request, { signal: cut }),
          signal,
        );
        failures = 0;
        this.anchor(at, answer.stamp, answer.deadlines);
        this.sameHistory(answer.cluster);
        this.listener.follow();
      } catch (e) {
        failures++;
        this.refused(e);
      }
    }
  }

  /** Wait for the time of the next renewal; false if the session has ended. */
  async #rest(failures: number): Promise<boolean> {
    this.#wake = new AbortController();
    const unfollow = follow(this.life.signal, this.#wake);
    await sleep(this.untilRenewal(failures), this.#wake.signal);
    unfollow();
    return !this.life.signal.aborted;
  }

  /** How long to wait before the next renewal. */
  untilRenewal(failures: number): number {
    if (failures > 0) return Math.min(backoff(failures), (Math.random() * this.ttl) / 10);
    const due = this.#renewed + (this.ttl / 3) * (0.9 + 0.2 * Math.random());
    return due - this.context.platform.clock();
  }

  // The end.

  /** Ends the session if a call's error shows that the server no longer has it. */
  refused(e: unknown): void {
    if (!(e instanceof HoldfastError)) return;
    if (e.reason === "SESSION_EXPIRED") this.lose(lostByName(e.ended), e.message, false);
    if (e.reason === "SESSION_NOT_FOUND") this.lose("forked", e.message, false);
  }

  /** Ends the session if the cluster was restored after the session was opened (HF-6.2). */
  sameHistory(ref: ClusterRef | undefined): void {
    if (ref !== undefined && ref.clusterId !== "" && ref.epoch > this.#epoch) {
      this.lose("forked", `the cluster moved to epoch ${ref.epoch}`, false);
    }
  }

  /**
   * Ends the session, marks its holds as lost and fails its pending operations. With
   * `notifyServer`, it also closes the session on the server so that waiters need not wait for the
   * TTL.
   */
  lose(reason: LostReason, detail: string, tell: boolean): void {
    if (this.ended !== undefined) return;
    const message = `session ${this.id} is lost: ${reason}: ${detail}`;
    this.#end(new HoldfastError("SESSION_EXPIRED", message), reason, detail);
    this.context.log.error?.(message);
    if (tell) this.telling = this.#tell();
  }

  async #tell(): Promise<void> {
    const patience = AbortSignal.timeout(TELL_TIMEOUT);
    try {
      await this.closeAtServer(true, patience);
    } catch (e) {
      // The server will expire the session at its deadline.
      this.context.log.info?.(`failed to abandon session ${this.id}: ${String(e)}`);
    }
  }

  /** Ends the session locally. */
  #end(why: HoldfastError, reason: LostReason, detail: string): void {
    this.ended = why;
    clearTimeout(this.#timer);
    for (const hold of [...this.holds.values()]) hold.lose(reason, detail);
    this.batcher.failAll(why);
    this.life.abort(why);
  }

  /** Ends the session locally and on the server, which releases its locks. */
  async close(signal: AbortSignal): Promise<void> {
    if (this.ended !== undefined) return;
    const why = new HoldfastError("CLOSED", "the client is closed");
    this.#end(why, "closed", "the client was closed");
    await this.closeAtServer(false, signal);
  }

  async closeAtServer(abandon: boolean, signal: AbortSignal): Promise<void> {
    const request = create(CloseSessionRequestSchema, { sessionId: this.id, abandon });
    try {
      await this.context.transport.retrying(
        CONTROL,
        (s, cut) => s.session.closeSession(request, { signal: cut }),
        signal,
      );
    } catch (e) {
      // A session that has already ended counts as closed.
      if (!HoldfastError.is(e, "SESSION_EXPIRED", "SESSION_NOT_FOUND")) throw e;
    }
  }
}
