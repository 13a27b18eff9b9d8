/**
 * Operations on their way to the server, many in one `Execute` (HF-11.6).
 *
 * While nothing is in flight an operation goes at once. A second batch goes beside the first if there
 * is enough for it or the first is late; otherwise what comes meanwhile goes when the first comes back.
 */
import { create } from "@bufbuild/protobuf";

import { errorIn, lostByName } from "./convert.js";
import { HoldfastError, retryable } from "./errors.js";
import {
  type ExecuteRequest,
  ExecuteRequestSchema,
  type ExecuteResponse,
  type OperationResult,
} from "./gen/holdfast/v1/lock_pb.js";
import type { Stamp } from "./gen/holdfast/v1/types_pb.js";
import { lowers } from "./lowering.js";
import { bytesMost, Op } from "./op.js";
import { pause } from "./retry.js";
import type { Session } from "./session.js";
import { startTimer, type Timer } from "./timers.js";
import { BATCH, type Timing } from "./transport.js";

/** Batches of one session at a time. */
const IN_FLIGHT_MOST = 2;
/** Operations that a second batch is worth its call for. */
const BESIDE_LEAST = 32;
const LATE_AT_LEAST = 1;
/** No id so far above the oldest one without an answer (HF-7.2). */
const WINDOW = 512;
const BATCH_MOST = 1024;
/** Below the 256 KiB that the server takes. */
const BATCH_BYTES_MOST = 200 << 10;

/** The operations of one session. */
export class Batcher {
  /** Until the final answer, by id, in order. */
  readonly unfinished = new Map<number, Op>();
  /** Acquires and waits that the service has forgotten, by id: an event may still tell their outcome. */
  readonly forgotten = new Map<number, Op>();
  /** Batches whose answers are under way. */
  inFlight = 0;
  /** What was sent before, and cancels: these go first. */
  #again: Op[] = [];
  /** What has no id yet. */
  #fresh: Op[] = [];
  /** Until the first answer, by id, in order. */
  readonly #unanswered = new Map<number, Op>();
  lastId = 0;
  #paused = false;
  #failures = 0;
  #scheduled = false;
  /** When the last batch went. */
  #sent = 0;
  readonly #timers = new Set<Timer>();
  #hurrying = false;

  constructor(private readonly session: Session) {}

  /** Put an operation on its way; its outcome is known when it is final. */
  submit(op: Op): void {
    if (this.session.ended !== undefined) throw this.session.ended;
    this.enqueue(op);
  }

  enqueue(op: Op): void {
    if (op.pending || op.final) return;
    (op.fresh ? this.#fresh : this.#again).push(op);
    op.pending = true;
    this.pump();
  }

  /** Send what there is, when everybody who is ready now has asked for what they want. */
  pump(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.session.context.platform.soon(() => {
      this.#scheduled = false;
      this.#pump();
    });
  }

  #pump(): void {
    while (this.inFlight < IN_FLIGHT_MOST && !this.#paused && this.session.ended === undefined) {
      if (this.inFlight > 0 && !this.#worthAnother()) return;
      const ops = this.#take();
      if (ops.length === 0) return;
      this.inFlight++;
      this.#sent = this.session.context.platform.clock();
      const request = create(ExecuteRequestSchema, {
        sessionId: this.session.id,
        acked: BigInt(this.acked),
        operations: ops.map((op) => op.message()),
      });
      void this.#send(ops, request);
    }
  }

  /** Whether a second batch may go beside the one in flight. */
  #worthAnother(): boolean {
    const waiting = this.#again.length + this.#fresh.length;
    if (waiting === 0 || waiting >= BESIDE_LEAST) return waiting > 0;
    const { trip, context } = this.session;
    const late = this.#sent + Math.max(LATE_AT_LEAST, 2 * trip) - context.platform.clock();
    if (late <= 0) return true;
    if (!this.#hurrying) {
      this.#hurrying = true;
      this.#later(late, () => {
        this.#hurrying = false;
        this.#pump();
      });
    }
    return false;
  }

  #later(ms: number, fn: () => void): void {
    const timer = startTimer(() => {
      this.#timers.delete(timer);
      fn();
    }, ms);
    this.#timers.add(timer);
  }

  /** Take the next batch, and give ids to those that have none. */
  #take(): Op[] {
    const ops: Op[] = [];
    let size = 0;
    let full = false;
    for (const queue of [this.#again, this.#fresh]) {
      let taken = 0;
      for (const op of queue) {
        if (op.final) {
          op.pending = false;
          taken++;
          continue;
        }
        if (full || ops.length === BATCH_MOST || (ops.length > 0 && op.solo)) break;
        size += bytesMost(op);
        if (ops.length > 0 && size > BATCH_BYTES_MOST) break;
        if (op.fresh && !this.#number(op)) break;
        op.pending = false;
        ops.push(op);
        taken++;
        full = op.solo;
      }
      queue.splice(0, taken);
    }
    return ops;
  }

  /** Give an operation its request id, if the window allows another one. */
  #number(op: Op): boolean {
    for (const oldest of this.#unanswered.keys()) {
      if (this.lastId + 1 >= oldest + WINDOW) return false;
      break;
    }
    op.number(++this.lastId);
    this.#unanswered.set(op.id, op);
    this.unfinished.set(op.id, op);
    return true;
  }

  /** The id up to which every request has its final answer. */
  get acked(): number {
    for (const oldest of this.unfinished.keys()) return oldest - 1;
    return this.lastId;
  }

  /** Make one attempt at a batch. What it does not settle goes back, with the same ids. */
  async #send(ops: Op[], request: ExecuteRequest): Promise<void> {
    const { session } = this;
    let failure: HoldfastError | undefined;
    let answer: ExecuteResponse | undefined;
    let at: Timing = { sent: 0, took: 0 };
    try {
      [answer, at] = await session.context.transport.once(
        { ...BATCH, bypass: ops.some((op) => op.pastBreakers) },
        (s, signal) => s.lock.execute(request, { signal }),
        session.life.signal,
      );
      if (answer.results.length !== ops.length) {
        failure = new HoldfastError(
          "INTERNAL",
          `${ops.length} operations were answered with ${answer.results.length} results`,
        );
        failure.final = true;
      }
      session.sameHistory(answer.cluster);
    } catch (e) {
      failure = e instanceof HoldfastError ? e : new HoldfastError("INTERNAL", "", { cause: e });
      failure.final ||= !(e instanceof HoldfastError);
      session.refused(failure);
    }
    this.inFlight--;
    if (session.ended !== undefined) return; // everything has failed already
    if (failure === undefined && answer !== undefined) this.#settle(ops, answer, at);
    else this.#failed(ops, failure);
    if (failure === undefined) session.listener.follow();
    if (this.inFlight === 0) session.early.clear();
    this.pump();
  }

  #failed(ops: Op[], failure: HoldfastError | undefined): void {
    if (retryable(failure)) {
      this.#tryAgain(ops, failure);
    } else if (ops.length > 1) {
      for (const op of ops) op.solo = true;
      this.#requeue(ops);
    } else {
      for (const op of ops) {
        if (op.givesBack || op.own) this.#onceMore(op, failure);
        else this.#reject(op, withoutPath(failure));
      }
    }
  }

  #settle(ops: Op[], answer: ExecuteResponse, at: Timing): void {
    this.session.anchor(at, earliest(answer.results), answer.deadlines);
    this.#failures = 0;
    for (const [i, op] of ops.entries()) {
      const result = answer.results[i]?.result;
      if (result?.case === undefined) {
        this.finish(op, new HoldfastError("INTERNAL", `${op.label}: an answer that is not known`));
      } else if (result.case === "error") {
        const e = errorIn(result.value);
        if (e.reason === "SESSION_EXPIRED") {
          this.session.lose(lostByName(e.ended), e.message, false);
          return;
        }
        if (e.reason === "STALE_REQUEST") op.stale++;
        if (e.reason === "STALE_REQUEST" && this.session.listener.willTell(op)) continue;
        if (retryable(e)) this.#tryAgain([op], e);
        else this.finish(op, withoutPath(e));
      } else {
        this.answered(op);
        op.failure = undefined;
        // Otherwise an event was faster.
        if (!op.final) this.session.outcomes.answer(op, result);
        if (this.session.ended !== undefined) return;
      }
    }
  }

  /** Try operations again after a pause, in their old places. */
  #tryAgain(ops: Op[], e: HoldfastError): void {
    for (const op of ops) op.failure = e;
    this.#requeue(ops);
    if (this.#paused) return;
    this.#failures++;
    this.#paused = true;
    this.#later(pause(this.#failures, e), () => {
      this.#paused = false;
      this.#pump();
    });
  }

  /**
   * Try what has to be done again after a pause of its own: whoever stands in between may refuse it for a
   * while, and nobody else would do it.
   */
  #onceMore(op: Op, e: HoldfastError | undefined): void {
    op.failure = e;
    op.refusals++;
    this.#later(pause(op.refusals, e), () => this.enqueue(op));
  }

  /**
   * Take the refusal of an operation that was refused with its whole call. It may wait at the service,
   * or an earlier attempt may have been carried out: that is cancelled, for which its caller does not wait.
   */
  #reject(op: Op, e: HoldfastError | undefined): void {
    if ((op.failure === undefined && !op.waiting) || op.request.case === "renew") {
      this.finish(op, e);
      return;
    }
    op.error = e;
    this.abandon(op);
    op.onDone?.();
  }

  #requeue(ops: readonly Op[]): void {
    const back = ops.filter((op) => !op.final && !op.pending);
    for (const op of back) op.pending = true;
    this.#again.unshift(...back);
  }

  /** What has no final answer, be it sent or not. */
  underWay(): Op[] {
    return [...this.unfinished.values(), ...this.#fresh];
  }

  /** Note that a request id has had an answer, which may move the window. */
  answered(op: Op): void {
    this.#unanswered.delete(op.id);
  }

  /** Give an operation its final answer. */
  finish(op: Op, e: HoldfastError | undefined): void {
    if (op.final) return;
    op.final = true;
    op.error ??= e; // its caller may have had an error
    this.answered(op);
    this.unfinished.delete(op.id);
    if (e?.reason === "STALE_REQUEST" && (op.waiting || op.request.case === "acquire")) {
      this.forgotten.set(op.id, op);
      void this.session.strays.seek();
    }
    const { hold, target } = op;
    if (op.request.case === "renew" && e?.reason === "NOT_HOLDER") {
      hold?.hasEnded(e.ended);
    }
    // Nobody can say any more what became of what it was to cancel.
    if (target !== undefined && e !== undefined) this.finish(target, e);
    if (op.request.case === "convert" && hold !== undefined) {
      this.session.lowerings.end(op, hold.id);
      if (!op.handsOver) hold.nextConversion();
    }
    op.onDone?.();
  }

  /** Give everything that is on its way the same final error, and stop. */
  failAll(e: HoldfastError): void {
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers.clear();
    const queued = [...this.#again, ...this.#fresh];
    this.#again = [];
    this.#fresh = [];
    for (const op of [...queued, ...this.unfinished.values()]) this.finish(op, e);
  }

  /** Cancel an operation whose caller has gone. */
  abandon(op: Op): void {
    op.abandoned = true;
    if (op.id === 0) {
      this.finish(op, new HoldfastError("CANCELLED", op.label)); // it was never sent
    } else if (op.request.case === "acquire" || op.request.case === "convert") {
      // It will be known soon whether it lowered.
      if (op.hold !== undefined && lowers(op)) this.session.lowerings.begin(op.hold.id);
      this.enqueue(Op.cancel(op));
    }
  }
}

function earliest(results: readonly OperationResult[]): Stamp | undefined {
  let found: Stamp | undefined;
  for (const { result } of results) {
    if (result.case === undefined || result.case === "error") continue;
    const { stamp } = result.value;
    if (stamp !== undefined && (found === undefined || stamp.timeMs < found.timeMs)) found = stamp;
  }
  return found;
}

/** Drop the place in the batch from the field of a refusal: the caller sees no batch. */
function withoutPath(e: HoldfastError | undefined): HoldfastError | undefined {
  if (e === undefined || !e.field.startsWith("operations[")) return e;
  const clean = e.field.replace(/^operations\[\d+\]\.?/, "").replace(/^[a-z_]+\./, "");
  if (clean !== "") {
    e.message = e.message.replace(e.field, clean);
    e.field = clean;
  }
  return e;
}
