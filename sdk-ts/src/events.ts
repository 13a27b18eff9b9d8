/**
 * The events of a session: outcomes of waits, losses, its end; and how a broken stream is repaired.
 *
 * A stream goes on from its cursor, at any node. One that begins anew tells its index: what was queued
 * at or before that index is asked for again by its id, and grants from before it are looked at. So a
 * stream may be lost at any time and the answer is still true. While none can begin, what is queued is
 * asked for again after each attempt.
 */
import { create } from "@bufbuild/protobuf";

import { lostIn } from "./convert.js";
import { HoldfastError } from "./errors.js";
import { GetLockRequestSchema, type Lock, LockSchema } from "./gen/holdfast/v1/lock_pb.js";
import {
  EventsRequestSchema,
  type EventsResponse,
  SessionEventKind,
} from "./gen/holdfast/v1/session_pb.js";
import { type Hold, renewOp } from "./hold.js";
import type { Op } from "./op.js";
import { pause, sleep } from "./retry.js";
import type { Session } from "./session.js";
import { READ } from "./transport.js";

/** So many answers STALE_REQUEST end the trust in events: streams may be refused for ever. */
const STALE_MOST = 10;

/** Reads the events of one session. */
export class Listener {
  /** A stream was begun, and what happened after `beganAt` will be told. */
  begun = false;
  /** Index from which the present chain of cursors goes on. */
  beganAt = 0n;
  #cursor = "";
  /** To be looked at, the last one first; somebody does so unless it is empty. */
  readonly #doubted: Hold[] = [];

  constructor(private readonly session: Session) {}

  /** Read one stream after the other, each from where the last one broke off. */
  async run(): Promise<void> {
    const { session } = this;
    const { signal } = session.life;
    let failures = 0;
    do {
      let heard = false;
      let anew = this.#cursor === "";
      const request = create(EventsRequestSchema, { sessionId: session.id, cursor: this.#cursor });
      let failure: unknown;
      try {
        const stream = session.context.transport.stream(
          "control",
          (s, cut) => s.session.events(request, { signal: cut }),
          signal,
          () => this.#hasWaiters(),
        );
        for await (const event of stream) {
          heard = true;
          session.sameHistory(event.cluster);
          this.take(event, anew);
          anew = false;
        }
      } catch (e) {
        failure = e;
        if (HoldfastError.is(e, "COMPACTED")) this.#cursor = "";
        session.refused(e);
      }
      failures = heard ? 1 : failures + 1;
      await sleep(pause(failures, failure), signal);
      if (!heard) this.#askAnew(); // there may be a proxy that lets only short answers through
    } while (!signal.aborted);
  }

  /** Ask again for all that waits: nobody has told what became of it. */
  #askAnew(): void {
    for (const op of this.session.batcher.forgotten.values()) op.stale++; // as it would be answered
    this.#repeatWaits();
  }

  /** Take one event; `anew` if it is the first of a stream that begins anew. */
  take(e: EventsResponse, anew: boolean): void {
    const { session } = this;
    if (session.ended !== undefined) return;
    const { batcher } = session;
    if (e.cursor !== "") this.#cursor = e.cursor;
    if (anew) this.#begin(e.stamp?.index ?? 0n);
    switch (e.kind) {
      case SessionEventKind.STATE:
        if (e.deadlines !== undefined) session.raiseDeadline(e.deadlines);
        break;
      case SessionEventKind.OUTCOME: {
        const id = Number(e.requestId);
        const op = batcher.unfinished.get(id) ?? batcher.forgotten.get(id);
        if (op === undefined) break;
        batcher.forgotten.delete(id);
        batcher.answered(op);
        session.outcomes.outcome(op, e);
        batcher.pump();
        break;
      }
      case SessionEventKind.LOST:
        if (e.grant === undefined) break;
        session.holds.get(e.grant.id)?.lose(lostIn(e.ended), e.detail);
        session.forsaken.delete(e.grant.id);
        // Its grant may be in answers under way, also if it is known: it may have been entered again.
        if (batcher.inFlight > 0) session.early.set(e.grant.id, e);
        break;
      case SessionEventKind.ENDED:
        session.lose(lostIn(e.ended), e.detail, false);
        break;
      default:
    }
  }

  /**
   * Events begin anew at an index: whatever happened up to there was not told.
   *
   * Requests that wait are repeated, which tells their outcome. Grants are looked at with a renewal,
   * which an ended one refuses; but a lease is for its holder alone to renew, so those that have one
   * are looked at with a read.
   */
  #begin(index: bigint): void {
    this.begun = true;
    this.beganAt = index;
    this.#repeatWaits(index);
    for (const hold of this.session.holds.values()) this.doubt(hold);
  }

  /** Repeat the requests that were queued, up to an index if one is given, which tells their outcome. */
  #repeatWaits(until?: bigint): void {
    const { batcher } = this.session;
    for (const op of batcher.unfinished.values()) {
      if (op.waiting && (until === undefined || op.queuedAt <= until)) batcher.enqueue(op);
    }
  }

  /** After an answer, take the events there if something waits. Thousands of sessions that have no need
   * of it would only add their connections to the work of a new leader. */
  follow(): void {
    if (this.#hasWaiters()) this.session.context.transport.drawEvents();
  }

  #hasWaiters(): boolean {
    for (const op of this.session.batcher.unfinished.values()) if (op.waiting) return true;
    return false;
  }

  /** Whether an event is sure to tell the outcome of a request, should the service forget it. */
  willTell(op: Op): boolean {
    if (op.stale >= STALE_MOST) return false;
    return op.waiting && this.#cursor !== "" && op.queuedAt > this.beganAt;
  }

  /** Have a hold looked at if it may have ended before the place where the events begin. */
  doubt(hold: Hold): void {
    if (hold.grantedAt >= this.beganAt) return;
    if (hold.leaseMs === 0) {
      this.#askAfter(hold);
      return;
    }
    const looking = this.#doubted.length > 0;
    if (hold.untold === 0n) this.#doubted.push(hold);
    hold.untold = this.beganAt;
    if (!looking) void this.#lookAtLeases();
  }

  /** Renew a grant to hear whether it is still held. */
  #askAfter(hold: Hold): void {
    const op = renewOp(hold);
    op.own = true;
    this.session.batcher.enqueue(op);
  }

  /**
   * Look, one by one, whether grants with a lease whose end may not have been told are held. One that
   * is not is renewed: that cannot succeed any more, and tells why it ended.
   */
  async #lookAtLeases(): Promise<void> {
    const { session } = this;
    let failures = 0;
    for (let hold = this.#untold(); hold !== undefined; hold = this.#untold()) {
      const index = hold.untold;
      const name = hold.claims[0]?.name ?? "";
      let failure: unknown;
      let held = true;
      try {
        held = await this.#looksHeld(name, hold.id);
      } catch (e) {
        failure = e;
      }
      // No answer; or the name was dropped, and not the grant.
      const unsure = !held && (hold.converting || hold.mode(name) === undefined);
      if (failure !== undefined || unsure) {
        failures++;
        await sleep(pause(failures, failure), session.life.signal);
        continue;
      }
      failures = 0;
      if (hold.untold === index) hold.untold = 0n;
      if (!held) this.#askAfter(hold);
    }
  }

  #untold(): Hold | undefined {
    while (this.#doubted.at(-1)?.untold === 0n) this.#doubted.pop();
    return this.#doubted.at(-1);
  }

  /** Whether a grant holds a name. Where more hold it than are shown it may. */
  async #looksHeld(name: string, grantId: bigint): Promise<boolean> {
    const { holders, holdersTotal } = await this.readLock(name);
    return holders.some((h) => h.grant?.id === grantId) || holdersTotal > holders.length;
  }

  /** Make one attempt to read a lock. */
  async readLock(name: string): Promise<Lock> {
    const { namespace, transport } = this.session.context;
    const request = create(GetLockRequestSchema, { name, namespace });
    const [answer] = await transport.once(
      READ,
      (s, signal) => s.lock.getLock(request, { signal }),
      this.session.life.signal,
    );
    return answer.lock ?? create(LockSchema);
  }
}
