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

import { HoldfastError, isRetryable } from "../errors.js";
import {
  type ExecuteRequest,
  ExecuteRequestSchema,
  type ExecuteResponse,
  type OperationResult,
} from "../gen/holdfast/v1/lock_pb.js";
import type { Stamp } from "../gen/holdfast/v1/types_pb.js";
import { real, startTimer, type Timer } from "../platform/timers.js";
import { durationFromProto, durationToProto, errorFromProto } from "../protoconv.js";
import { BATCH } from "../transport/policy.js";
import { retryDelay } from "../transport/retry.js";
import type { Timing } from "../transport/transport.js";
import type { SessionControl } from "./control.js";
import { type DowngradeTracker, isDowngrade, isUpgrade } from "./downgrade.js";
import { maxEncodedSize } from "./requests.js";
import { Op } from "./state.js";

const MAX_BATCHES_IN_FLIGHT = 2;
/** Queue length at which a second batch is sent without waiting for the first to be overdue. */
const MIN_SECOND_BATCH_OPS = 32;
const MIN_OVERDUE_MS = 1;
/** A new request ID must be less than this far above the oldest ID without a response (HF-7.2). */
const REQUEST_ID_WINDOW = 512;
const MAX_BATCH_OPS = 1024;
/** Leaves headroom below the server's request limit of 256 KiB. */
const MAX_BATCH_BYTES = 200 << 10;

/** The result of an operation that the server did not reject. */
export type Result = Exclude<OperationResult["result"], { case: undefined } | { case: "error" }>;

interface BatcherSession extends SessionControl {
  readonly downgrades: DowngradeTracker;
  readonly events: { handleResponse(): void; willDeliver(op: Op): boolean };
  readonly outcomes: { handleResult(op: Op, result: Result): void };
  readonly orphans: { collect(): Promise<void> };
}

/** Queues, numbers, sends and retries the operations of one session. */
export class Batcher {
  /** Operations that have a request ID but no final result. Iteration order is ascending by ID. */
  readonly unfinished = new Map<number, Op>();
  /**
   * Acquires and waiting conversions that failed with `STALE_REQUEST`, by request ID. The server
   * has evicted their deduplication entries, but an event may still report a grant.
   */
  readonly staleRequests = new Map<number, Op>();
  /** Number of batches in flight. */
  inFlight = 0;
  /** Retries and cancels. They are sent before the operations in `#newQueue`. */
  #retryQueue: Op[] = [];
  /** Operations that have not been assigned a request ID yet. */
  #newQueue: Op[] = [];
  /** The subset of `unfinished` that has had no response, not even `QUEUED`. Ascending by ID. */
  readonly #awaitingResponse = new Map<number, Op>();
  lastId = 0;
  #backingOff = false;
  #failures = 0;
  #flushScheduled = false;
  #lastSentAt = 0;
  readonly #timers = new Set<Timer>();
  #overdueTimerSet = false;

  constructor(private readonly session: BatcherSession) {}

  /** Queues an operation for sending. Throws if the session has ended. */
  submit(op: Op): void {
    if (this.session.ended !== undefined) throw this.session.ended;
    this.enqueue(op);
  }

  enqueue(op: Op): void {
    if (op.enqueued || op.done) return;
    (op.needsId ? this.#newQueue : this.#retryQueue).push(op);
    op.enqueued = true;
    this.scheduleFlush();
  }

  /** Defers a flush so that all operations submitted in this event loop iteration share a batch. */
  scheduleFlush(): void {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    this.session.context.platform.defer(() => {
      this.#flushScheduled = false;
      this.#flush();
    });
  }

  #flush(): void {
    while (this.inFlight < MAX_BATCHES_IN_FLIGHT && !this.#backingOff && this.session.ended === undefined) {
      if (this.inFlight > 0 && !this.#shouldSendSecondBatch()) return;
      const ops = this.#nextBatch();
      if (ops.length === 0) return;
      this.inFlight++;
      this.#lastSentAt = this.session.context.platform.clock();
      const request = create(ExecuteRequestSchema, {
        sessionId: this.session.id,
        acked: BigInt(this.acked),
        knownDeadlineMs: BigInt(this.session.expiresAt),
        operations: ops.map((op) => op.toProto()),
      });
      void this.#send(ops, request);
    }
  }

  /** Reports whether to send a second batch now. If it is too early, sets a timer to check again. */
  #shouldSendSecondBatch(): boolean {
    const queued = this.#retryQueue.length + this.#newQueue.length;
    if (queued === 0 || queued >= MIN_SECOND_BATCH_OPS) return queued > 0;
    const { rttMs, context } = this.session;
    const untilOverdueMs = this.#lastSentAt + Math.max(MIN_OVERDUE_MS, 2 * rttMs) - context.platform.clock();
    if (untilOverdueMs <= 0) return true;
    if (!this.#overdueTimerSet) {
      this.#overdueTimerSet = true;
      this.#schedule(untilOverdueMs, () => {
        this.#overdueTimerSet = false;
        this.#flush();
      });
    }
    return false;
  }

  #schedule(ms: number, fn: () => void): void {
    const timer = startTimer(() => {
      this.#timers.delete(timer);
      fn();
    }, ms);
    this.#timers.add(timer);
  }

  /** Removes the next batch from the queues and assigns request IDs to new operations. */
  #nextBatch(): Op[] {
    const ops: Op[] = [];
    let size = 0;
    let full = false;
    for (const queue of [this.#retryQueue, this.#newQueue]) {
      let taken = 0;
      for (const op of queue) {
        if (op.done) {
          op.enqueued = false;
          taken++;
          continue;
        }
        if (full || ops.length === MAX_BATCH_OPS || (ops.length > 0 && op.sendAlone)) break;
        if (ops.length > 0 && op.isolated !== ops[0]!.isolated) break;
        size += maxEncodedSize(op);
        if (op.trace !== undefined) size += 8 + op.trace.traceparent.length + op.trace.tracestate.length;
        if (ops.length > 0 && size > MAX_BATCH_BYTES) break;
        if (op.needsId && !this.#assignId(op)) break;
        op.enqueued = false;
        ops.push(op);
        taken++;
        full = op.sendAlone;
      }
      queue.splice(0, taken);
    }
    return ops;
  }

  /** Assigns the next request ID. Returns false if the request ID window is full. */
  #assignId(op: Op): boolean {
    for (const oldest of this.#awaitingResponse.keys()) {
      if (this.lastId + 1 >= oldest + REQUEST_ID_WINDOW) return false;
      break;
    }
    op.assignId(++this.lastId);
    this.#awaitingResponse.set(op.id, op);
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
    let response: ExecuteResponse | undefined;
    let timing: Timing = { sentAt: 0, rttMs: 0 };
    try {
      [response, timing] = await session.context.transport.callOnce(
        { ...BATCH, bypassBreaker: ops.some((op) => op.bypassesBreaker) },
        (s, signal) => s.lock.execute(request, { signal }),
        session.lifetime.signal,
      );
      if (response.results.length !== ops.length) {
        failure = new HoldfastError(
          "INTERNAL",
          `server returned ${response.results.length} results for ${ops.length} operations`,
        );
        failure.permanent = true;
        for (const op of ops) op.uncertain = true; // the server may have executed them
      }
      session.checkEpoch(response.cluster);
      if (response.throttleTime) session.context.transport.throttle.extend(durationFromProto(response.throttleTime));
    } catch (e) {
      failure = e instanceof HoldfastError ? e : new HoldfastError("INTERNAL", "", { cause: e });
      failure.permanent ||= !(e instanceof HoldfastError);
      session.handleError(failure);
    }
    this.inFlight--;
    if (session.ended !== undefined) return; // failAll has already finished the operations
    if (failure === undefined && response !== undefined) this.#handleResponse(ops, response, timing);
    else this.#handleFailure(ops, failure);
    if (failure === undefined) session.events.handleResponse();
    if (this.inFlight === 0) session.earlyEvents.clear();
    this.scheduleFlush();
  }

  #handleFailure(ops: Op[], failure: HoldfastError | undefined): void {
    if (failure?.reason === "RATE_LIMITED") {
      this.#throttle(ops, failure);
    } else if (failure?.reason === "UNAUTHENTICATED") {
      // Fail new requests, and keep the rest for a corrected credential (HF-11.16).
      const kept = (op: Op): boolean => op.mandatory || op.waiting;
      this.#retryLater(ops.filter(kept), failure);
      for (const op of ops) if (!kept(op)) this.#reject(op, failure);
    } else if (isRetryable(failure)) {
      this.#retryWithBackoff(ops, failure);
    } else if (ops.length > 1) {
      for (const op of ops) op.sendAlone = true;
      this.#requeue(ops);
    } else {
      this.#reject(ops[0]!, stripBatchPath(failure));
    }
  }

  #handleOpError(op: Op, e: HoldfastError): void {
    if (e.reason === "RATE_LIMITED") {
      this.#throttle([op], e);
    } else if (e.reason === "PERMISSION_DENIED" || (e.reason === "QUOTA_EXCEEDED" && acquires(op))) {
      this.#reject(op, stripBatchPath(e)); // these say nothing about earlier attempts
    } else if (e.reason !== "STALE_REQUEST") {
      if (isRetryable(e)) this.#retryWithBackoff([op], e);
      else this.finish(op, stripBatchPath(e));
    } else if (acquires(op) && op.rejections > 0 && !(op.uncertain || op.waiting || op.abandoned)) {
      // Every attempt was throttled, so a new request ID is safe.
      this.unfinished.delete(op.id);
      op.id = 0;
      this.enqueue(op);
    } else {
      op.staleResponses++;
      if (!this.session.events.willDeliver(op)) this.finish(op, e);
    }
  }

  /**
   * Backs off acquires outside the request ID window, so that they delay nothing else (HF-11.18). Operations that
   * merely shared their call are resent immediately, without them.
   */
  #throttle(ops: Op[], e: HoldfastError): void {
    for (const op of ops) {
      op.uncertain ||= e.cause !== undefined; // only Holdfast's own rejection guarantees no effect
      if (acquires(op)) this.markResponded(op);
      else op.isolated = true;
    }
    const throttled = ops.filter(acquires);
    this.#retryLater(throttled.length > 0 ? throttled : ops, e);
    if (throttled.length > 0) this.#requeue(ops.filter((op) => op.isolated));
  }

  #handleResponse(ops: Op[], response: ExecuteResponse, timing: Timing): void {
    this.session.updateAnchor(timing, earliestStamp(response.results), response.deadlines);
    this.#failures = 0;
    for (const [i, op] of ops.entries()) {
      const result = response.results[i]?.result;
      if (result?.case === undefined) {
        this.finish(op, new HoldfastError("INTERNAL", `${op.label}: unknown result type`));
      } else if (result.case === "error") {
        const e = errorFromProto(result.value);
        if (e.reason === "SESSION_EXPIRED") {
          this.session.endedByServer(e.ended, e.message);
          return;
        }
        if (!op.done) this.#handleOpError(op, e);
      } else {
        this.markResponded(op);
        op.lastFailure = undefined;
        // The event stream may have delivered the outcome before this response.
        if (!op.done) this.session.outcomes.handleResult(op, result);
        if (this.session.ended !== undefined) return;
      }
    }
  }

  /** Requeues operations at the front and suspends all sending for the backoff period. */
  #retryWithBackoff(ops: Op[], e: HoldfastError): void {
    for (const op of ops) {
      op.lastFailure = e;
      op.uncertain = true;
    }
    this.#requeue(ops);
    if (this.#backingOff) return;
    this.#failures++;
    this.#backingOff = true;
    this.#schedule(retryDelay(this.#failures, e), () => {
      this.#backingOff = false;
      this.#flush();
    });
  }

  /** Retries operations after their own backoff, without delaying others. */
  #retryLater(ops: Op[], e: HoldfastError | undefined): void {
    if (ops.length === 0) return;
    const delayMs = retryDelay(ops[0]!.rejections + 1, e);
    for (const op of ops) {
      op.lastFailure = e;
      op.rejections++;
      op.parked = acquires(op) && !(op.uncertain || op.waiting);
      if (op.parked && op.abandoned) this.finish(op, e);
    }
    const retries = ops.filter((op) => this.#chargeWait(op, delayMs, e));
    this.#schedule(delayMs, () => {
      for (const op of retries) {
        op.parked = false;
        // Skip an acquire that a cancel will settle, and a cancel with nothing to settle.
        if (!(op.abandoned && acquires(op)) && !op.target?.done) this.enqueue(op);
      }
    });
  }

  /**
   * Counts the backoff of a parked acquire against its wait limit (HF-11.18). If nothing remains, this returns
   * false, and the acquire fails with `e` when the limit expires.
   */
  #chargeWait(op: Op, delayMs: number, e: HoldfastError | undefined): boolean {
    if (!op.parked || op.request.case !== "acquire" || op.waitDeadline === Infinity) return true;
    const restMs = op.waitDeadline - this.session.context.platform.clock();
    if (restMs > delayMs) op.request.value.wait = durationToProto(Math.max(1, restMs - delayMs));
    else this.#schedule(Math.max(0, restMs), () => this.finish(op, e));
    return restMs > delayMs;
  }

  /**
   * Handles a non-retryable rejection that the server has not recorded. A mandatory operation must outlast it,
   * because a credential or proxy may be corrected. Any other fails, and is also cancelled in the background if it
   * may have taken effect.
   */
  #reject(op: Op, e: HoldfastError | undefined): void {
    if (op.mandatory) {
      this.#retryLater([op], e);
    } else if (!(op.uncertain || op.waiting) || op.request.case === "renew") {
      this.finish(op, e);
    } else if (!op.done && !op.abandoned) {
      op.error = e;
      this.abandon(op);
      op.onDone?.();
    }
  }

  #requeue(ops: readonly Op[]): void {
    const retries = ops.filter((op) => !op.done && !op.enqueued);
    for (const op of retries) op.enqueued = true;
    this.#retryQueue.unshift(...retries);
  }

  /** Returns all operations without a final result, sent or not. Cancels are not included. */
  pendingOps(): Op[] {
    return [...this.unfinished.values(), ...this.#newQueue];
  }

  /** Records the first response to an operation, which may advance the request ID window. */
  markResponded(op: Op): void {
    this.#awaitingResponse.delete(op.id);
  }

  /** Records the final result of an operation and wakes its caller. Later calls have no effect. */
  finish(op: Op, e: HoldfastError | undefined): void {
    if (op.done) return;
    op.done = true;
    op.error ??= e; // keep an error that the caller has already seen
    this.markResponded(op);
    this.unfinished.delete(op.id);
    if (e?.reason === "STALE_REQUEST" && (op.waiting || op.request.case === "acquire")) {
      this.staleRequests.set(op.id, op);
      void this.session.orphans.collect();
    }
    const { hold, target } = op;
    if (op.request.case === "renew" && e?.reason === "NOT_HOLDER") {
      hold?.markEndedByServer(e.ended);
    }
    // After a failed cancel, the outcome of its target cannot be determined.
    if (target !== undefined && e !== undefined) this.finish(target, e);
    if (op.request.case === "convert" && hold !== undefined) {
      this.session.downgrades.end(op, hold.id);
      if (!op.keepsConversionLock) hold.unlockConversion();
    }
    op.onFinish?.();
    op.onDone?.();
  }

  /** Fails every pending operation with `e` and stops the timers. */
  failAll(e: HoldfastError): void {
    for (const timer of this.#timers) real.clearTimeout(timer);
    this.#timers.clear();
    const queued = [...this.#retryQueue, ...this.#newQueue];
    this.#retryQueue = [];
    this.#newQueue = [];
    for (const op of [...queued, ...this.unfinished.values()]) this.finish(op, e);
  }

  /** Cancels an operation whose caller has stopped waiting (HF-7.5). */
  abandon(op: Op): void {
    op.abandoned = true;
    if (op.id === 0 || op.parked) {
      this.finish(op, new HoldfastError("CANCELLED", op.label)); // never applied, so there is nothing to undo
    } else if (op.request.case === "acquire" || op.request.case === "convert") {
      // The downgrade may already have been applied. Assume so until the cancel's result arrives.
      if (op.hold !== undefined && isDowngrade(op)) this.session.downgrades.begin(op.hold.id);
      this.enqueue(Op.cancel(op));
    }
  }
}

/** Reports whether an operation asks for more than its owner holds. */
function acquires(op: Op): boolean {
  return op.request.case === "acquire" || isUpgrade(op);
}

function earliestStamp(results: readonly OperationResult[]): Stamp | undefined {
  let earliest: Stamp | undefined;
  for (const { result } of results) {
    if (result.case === undefined || result.case === "error") continue;
    const { stamp } = result.value;
    if (stamp !== undefined && (earliest === undefined || stamp.timeMs < earliest.timeMs)) earliest = stamp;
  }
  return earliest;
}

/** Removes a prefix such as `operations[3].acquire.` from an error, since callers never see batches. */
function stripBatchPath(e: HoldfastError | undefined): HoldfastError | undefined {
  if (e === undefined || !e.field.startsWith("operations[")) return e;
  const field = e.field.replace(/^operations\[\d+\]\.?/, "").replace(/^[a-z_]+\./, "");
  if (field !== "") {
    e.message = e.message.replace(e.field, field);
    e.field = field;
  }
  return e;
}
