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
 * While no stream can be opened, the client polls by resending its waiting requests.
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

/** After this many `STALE_REQUEST` responses, a request stops waiting for the stream to recover. */
const STALE_MOST = 10;

/** Reads and dispatches the events of one session. */
export class Listener {
  /** Whether any stream has delivered an event, which makes `startIndex` valid. */
  begun = false;
  /** The log index of the last restart. Events after it are delivered without gaps. */
  beganAt = 0n;
  #cursor = "";
  /** A stack of leased holds to verify. `#verifyLeases` is running whenever it is not empty. */
  readonly #doubted: Hold[] = [];

  constructor(private readonly session: Session) {}

  /** Reads events until the session ends, reconnecting with backoff. */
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
      if (!heard) this.#askAnew(); // a proxy may allow unary calls but block streams
    } while (!signal.aborted);
  }

  /** Polls for the outcomes of waiting requests after a stream failed to open. */
  #askAnew(): void {
    // These are not resent, because the response would be STALE_REQUEST again.
    for (const op of this.session.batcher.forgotten.values()) op.stale++;
    this.#repeatWaits();
  }

  /** Applies an event. `restarted` marks the first event of a stream opened without a cursor. */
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
        // A response in flight may still report this grant as acquired or re-entered.
        if (batcher.inFlight > 0) session.early.set(e.grant.id, e);
        break;
      case SessionEventKind.ENDED:
        session.lose(lostIn(e.ended), e.detail, false);
        break;
      default:
    }
  }

  /** Recovers the events that may have been missed up to `index`. */
  #begin(index: bigint): void {
    this.begun = true;
    this.beganAt = index;
    this.#repeatWaits(index);
    for (const hold of this.session.holds.values()) this.doubt(hold);
  }

  /**
   * Resends waiting requests to learn their outcomes: all of them, or those queued up to
   * `maxIndex`.
   */
  #repeatWaits(until?: bigint): void {
    const { batcher } = this.session;
    for (const op of batcher.unfinished.values()) {
      if (op.waiting && (until === undefined || op.queuedAt <= until)) batcher.enqueue(op);
    }
  }

  /**
   * Lets the transport move the stream to a better endpoint, but only while a request is waiting.
   * Otherwise thousands of idle sessions would reconnect to each new leader.
   */
  follow(): void {
    if (this.#hasWaiters()) this.session.context.transport.drawEvents();
  }

  #hasWaiters(): boolean {
    for (const op of this.session.batcher.unfinished.values()) if (op.waiting) return true;
    return false;
  }

  /** Reports whether the stream can be relied on to deliver the outcome of `op`. */
  willTell(op: Op): boolean {
    if (op.stale >= STALE_MOST) return false;
    return op.waiting && this.#cursor !== "" && op.queuedAt > this.beganAt;
  }

  /**
   * Verifies a hold that predates the stream, since its loss may have been missed. The check is
   * normally a renewal, which fails if the grant has ended. A leased grant is read instead, because
   * only the application may extend its lease.
   */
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

  #askAfter(hold: Hold): void {
    const op = renewOp(hold);
    op.own = true;
    this.session.batcher.enqueue(op);
  }

  /**
   * Reads the lock of each unverified lease, one at a time. A grant that is missing is then
   * renewed, which fails and returns the reason that it ended.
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
      // A concurrent conversion may have dropped this name while the grant is still held.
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

  /** Returns true if the grant is among the lock's holders or the list of holders is truncated. */
  async #looksHeld(name: string, grantId: bigint): Promise<boolean> {
    const { holders, holdersTotal } = await this.readLock(name);
    return holders.some((h) => h.grant?.id === grantId) || holdersTotal > holders.length;
  }

  /** Reads a lock without retrying. */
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
