/**
 * Combines a session's operations into `Execute` calls and retries them (HF-11.6).
 *
 * When no batch is in flight, queued operations are sent at the end of the current event loop
 * iteration. Otherwise they accumulate until the response arrives. A second concurrent batch is
 * sent only if 32 operations are queued or the first batch has taken two round-trip times.
 *
 * For example, if A is submitted alone and B and C are submitted while it is in flight, the server
 * receives [A] and then [B, C]. If the second call times out, B and C are resent with the same
 * request IDs, which lets the server deduplicate them.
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

const IN_FLIGHT_MOST = 2;
/** Queue length at which a second batch is sent without waiting for the first to be overdue. */
const BESIDE_LEAST = 32;
const LATE_AT_LEAST = 1;
/** A new request ID must be less than this far above the oldest ID without a response (HF-7.2). */
const WINDOW = 512;
const BATCH_MOST = 1024;
/** Leaves headroom below the server's request limit of 256 KiB. */
const BATCH_BYTES_MOST = 200 << 10;

/** Queues, numbers, sends and retries the operations of one session. */
export class Batcher {
  /** Operations that have a request ID but no final result. Iteration order is ascending by ID. */
  readonly unfinished = new Map<number, Op>();
  /**
   * Acquires and waiting conversions that failed with `STALE_REQUEST`, by request ID. The server
   * has evicted their deduplication entries, but an event may still report a grant.
   */
  readonly forgotten = new Map<number, Op>();
  /** Number of batches in flight. */
  inFlight = 0;
  /** Retries and cancels. They are sent before the operations in `#newQueue`. */
  #again: Op[] = [];
  /** Operations that have not been assigned a request ID yet. */
  #fresh: Op[] = [];
  /** The subset of `unfinished` that has had no response, not even `QUEUED`. Ascending by ID. */
  readonly #unanswered = new Map<number, Op>();
  lastId = 0;
  #paused = false;
  #failures = 0;
  #scheduled = false;
  #sent = 0;
  readonly #timers = new Set<Timer>();
  #hurrying = false;

  constructor(private readonly session: Session) {}

  /** Queues an operation for sending. Throws if the session has ended. */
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

  /** Defers a flush so that all operations submitted in this event loop iteration share a batch. */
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

  /** Reports whether to send a second batch now. If it is too early, sets a timer to check again. */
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

  /** Removes the next batch from the queues and assigns request IDs to new operations. */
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

  /** Assigns the next request ID. Returns false if the request ID window is full. */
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

  /** The highest request ID up to which every operation has a final result. */
  get acked(): number {
    for (const oldest of this.unfinished.keys()) return oldest - 1;
    return this.lastId;
  }

  /** Sends a batch once. Operations that need a retry are requeued with their original request IDs. */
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
          `server returned ${answer.results.length} results for ${ops.length} operations`,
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
    if (session.ended !== undefined) return; // failAll has already finished the operations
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
        this.finish(op, new HoldfastError("INTERNAL", `${op.label}: unknown result type`));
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
        // The event stream may have delivered the outcome before this response.
        if (!op.final) this.session.outcomes.answer(op, result);
        if (this.session.ended !== undefined) return;
      }
    }
  }

  /** Requeues operations at the front and suspends all sending for the backoff period. */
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
   * Retries a rejected release, cancel or internal operation without delaying other operations. A
   * proxy may reject requests temporarily, and giving up would leak a grant or a queue entry.
   */
  #onceMore(op: Op, e: HoldfastError | undefined): void {
    op.failure = e;
    op.refusals++;
    this.#later(pause(op.refusals, e), () => this.enqueue(op));
  }

  /**
   * Fails an operation whose whole call was rejected. If the operation is waiting on the server, or
   * an earlier attempt may have been applied, it is also cancelled in the background.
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

  /** Returns all operations without a final result, sent or not. Cancels are not included. */
  underWay(): Op[] {
    return [...this.unfinished.values(), ...this.#fresh];
  }

  /** Records the first response to an operation, which may advance the request ID window. */
  answered(op: Op): void {
    this.#unanswered.delete(op.id);
  }

  /** Records the final result of an operation and wakes its caller. Later calls have no effect. */
  finish(op: Op, e: HoldfastError | undefined): void {
    if (op.final) return;
    op.final = true;
    op.error ??= e; // keep an error that the caller has already seen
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
    // After a failed cancel, the outcome of its target cannot be determined.
    if (target !== undefined && e !== undefined) this.finish(target, e);
    if (op.request.case === "convert" && hold !== undefined) {
      this.session.lowerings.end(op, hold.id);
      if (!op.handsOver) hold.nextConversion();
    }
    op.onDone?.();
  }

  /** Fails every pending operation with `e` and stops the timers. */
  failAll(e: HoldfastError): void {
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers.clear();
    const queued = [...this.#again, ...this.#fresh];
    this.#again = [];
    this.#fresh = [];
    for (const op of [...queued, ...this.unfinished.values()]) this.finish(op, e);
  }

  /** Cancels an operation whose caller has stopped waiting (HF-7.5). */
  abandon(op: Op): void {
    op.abandoned = true;
    if (op.id === 0) {
      this.finish(op, new HoldfastError("CANCELLED", op.label)); // never sent, so there is nothing to undo
    } else if (op.request.case === "acquire" || op.request.case === "convert") {
      // The downgrade may already have been applied. Assume so until the cancel's result arrives.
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

/** Removes a prefix such as `operations[3].acquire.` from an error, since callers never see batches. */
function withoutPath(e: HoldfastError | undefined): HoldfastError | undefined {
  if (e === undefined || !e.field.startsWith("operations[")) return e;
  const clean = e.field.replace(/^operations\[\d+\]\.?/, "").replace(/^[a-z_]+\./, "");
  if (clean !== "") {
    e.message = e.message.replace(e.field, clean);
    e.field = clean;
  }
  return e;
}
