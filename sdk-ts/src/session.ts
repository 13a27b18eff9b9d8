/** One session: its life, what it holds and what it asks for. */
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
/** A millisecond of cluster time lasts at least so long here: clocks may differ by 1 % (HF-2.9). */
const RATIO = 0.99;
/** How often deadlines are looked at, in case the machine slept. */
const LOOK_AT_LEAST = 1000;
/** How long a lost session is told to the server. */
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

/** A session that is open. */
export class Session {
  readonly id: bigint;
  readonly ttl: number;
  readonly holds = new Map<bigint, Hold>();
  readonly timed = new TimedHolds();
  /** Ends the pause before the next renewal. */
  #wake: AbortController | undefined;
  /** Losses that were told while answers were under way, which may still tell of the grants. */
  readonly early = new Map<bigint, EventsResponse>();
  /** Grants that are lost by our clock, until the service says that it has ended them. */
  readonly forsaken = new Map<bigint, Hold>();
  readonly batcher: Batcher;
  readonly lowerings: Lowerings;
  readonly outcomes: Outcomes;
  readonly listener: Listener;
  readonly strays = new Strays(this);
  /** Aborted at its end; everything that runs for the session ends with it. */
  readonly life = new AbortController();
  /** Why it is over; undefined while it lives. */
  ended: HoldfastError | undefined;
  /** That it is given up as lost. */
  telling: Promise<void> = Promise.resolve();
  /** Smoothed round trip. */
  trip: number;
  /** Whether a renewal is overdue. */
  atRisk = false;
  /** When the deadlines are looked at next. */
  look = 0;

  readonly #epoch: number;
  /** The greatest of sent - T x 0.99 over all anchors. */
  #anchor = Number.NEGATIVE_INFINITY;
  /** Deadline in cluster time. */
  #expires = 0;
  /** When the last command was sent that is known to have renewed it. */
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

  /** Begin to live. */
  begin(): void {
    void this.#keepAlive();
    void this.listener.run();
    this.inspect();
  }

  /** Make a line of work with a key from a counter, which is never given twice (HF-11.5). */
  newLine(): Line {
    this.#lines++;
    return new Line(this, String(this.#lines));
  }

  // Deadlines.

  /**
   * Take an answer to a command as an anchor: at the instant it was sent, cluster time had not
   * passed its stamp (HF-2.9). Every anchor bounds every deadline from below, so only the greatest is
   * kept.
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

  /** Note a deadline of the session; deadlines only rise. */
  raiseDeadline(deadlines: Deadlines): void {
    this.#expires = Math.max(this.#expires, Number(deadlines.sessionMs));
  }

  /** Until when a deadline in cluster time may be relied on; without one, until the session's own. */
  usable(deadlineMs = this.#expires): number {
    const margin = Math.max(MARGIN_LEAST, 2 * this.trip) + this.context.marginMs;
    return this.#anchor + deadlineMs * RATIO - margin;
  }

  /** End the session if its deadline has passed, whatever a timer says (HF-11.2). */
  alive(): boolean {
    if (this.ended === undefined && this.usable() <= this.context.platform.clock()) {
      this.lose("expired", "no renewal got through in time", true);
    }
    return this.ended === undefined;
  }

  /**
   * Raise the alarm when a renewal is overdue, and end what has passed its deadline; look again in
   * time, and at least every second, because timers stand still while the machine sleeps.
   */
  inspect(): void {
    clearTimeout(this.#timer);
    const wait = this.inspectOnce();
    if (wait !== undefined) this.#timer = startTimer(() => this.inspect(), wait);
  }

  /** Look once, and say after how long to look again; undefined after the end. */
  inspectOnce(): number | undefined {
    if (!this.alive()) return undefined;
    const now = this.context.platform.clock();
    const overdue = this.#renewed + this.ttl / 2;
    if (overdue <= now) this.#risk(true);
    let look = Math.min(now + LOOK_AT_LEAST, this.usable());
    if (!this.atRisk) look = Math.min(look, overdue);
    while (this.timed.first()?.check() !== undefined); // one that is lost has left
    look = Math.min(look, this.timed.first()?.usable() ?? look);
    this.look = Math.max(look, now + 1);
    return this.look - now;
  }

  #risk(atRisk: boolean): void {
    if (this.atRisk === atRisk) return;
    this.atRisk = atRisk;
    if (!atRisk) return;
    this.#wake?.abort(); // the timer of the renewal stands still while the machine sleeps
    const since = Math.round(this.context.platform.clock() - this.#renewed);
    this.context.log.warn?.(
      `renewal is overdue; locks are at risk: session ${this.id}, last ${since} ms ago: ${this.context.transport.last?.message ?? "no answer"}`,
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

  /** Look at the error of any call of the session: some say that it is over. */
  refused(e: unknown): void {
    if (!(e instanceof HoldfastError)) return;
    if (e.reason === "SESSION_EXPIRED") this.lose(lostByName(e.ended), e.message, false);
    if (e.reason === "SESSION_NOT_FOUND") this.lose("forked", e.message, false);
  }

  /** End the session if the cluster was restored since it was opened (HF-6.2). */
  sameHistory(ref: ClusterRef | undefined): void {
    if (ref !== undefined && ref.clusterId !== "" && ref.epoch > this.#epoch) {
      this.lose("forked", `epoch ${ref.epoch} began`, false);
    }
  }

  /**
   * End the session for good: what it held is lost, what it asked for fails. If the server may not
   * know yet it is told, so that the next in line need not wait for the deadline.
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
      // It ends by its deadline then.
      this.context.log.info?.(`session ${this.id} could not be given up: ${String(e)}`);
    }
  }

  /** Stop everything of the session in this process. */
  #end(why: HoldfastError, reason: LostReason, detail: string): void {
    this.ended = why;
    clearTimeout(this.#timer);
    for (const hold of [...this.holds.values()]) hold.lose(reason, detail);
    this.batcher.failAll(why);
    this.life.abort(why);
  }

  /** End the session and give everything back. */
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
      // If it is over, that is what was wanted.
      if (!HoldfastError.is(e, "SESSION_EXPIRED", "SESSION_NOT_FOUND")) throw e;
    }
  }
}
