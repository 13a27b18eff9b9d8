/** Applies responses and events to the operations and holds that they refer to. */
import type { Duration } from "@bufbuild/protobuf/wkt";

import { HoldfastError, invalidArgument, OUTCOME_REASONS, type Reason } from "../errors.js";
import { SessionEventKind } from "../gen/holdfast/v1/session_pb.js";
import { type Blocker, type Cycle, EndReason, type Grant, Outcome, type Stamp } from "../gen/holdfast/v1/types_pb.js";
import { blockersFromProto, cycleFromProto, durationFromProto, endReasonName, lostReasonFromProto, outcomeName } from "../protoconv.js";
import { type CycleStep, type Mode, REDACTED_NAME } from "../types.js";
import type { Batcher, Result } from "./batch.js";
import type { SessionControl } from "./control.js";
import { type DowngradeTracker, isUpgrade } from "./downgrade.js";
import { convertOp } from "./requests.js";
import { Hold, type Op, releaseOp } from "./state.js";

/** The fields common to acquire, convert and cancel responses and to outcome events. */
export interface OutcomeReport {
  outcome: Outcome;
  grant?: Grant | undefined;
  ended: EndReason;
  cycle?: Cycle | undefined;
  stamp?: Stamp | undefined;
  position?: number;
  blockers?: Blocker[];
  blockersTotal?: number;
  detail?: string;
  retryAfter?: Duration | undefined;
  recalling?: boolean;
}

const KNOWN_OUTCOMES: ReadonlySet<string> = new Set(OUTCOME_REASONS);

interface OutcomeSession extends SessionControl {
  readonly batcher: Batcher;
  readonly downgrades: DowngradeTracker;
  readonly events: { readonly started: boolean; readonly startIndex: bigint; verifyHold(hold: Hold): void };
}

/** Handles the operation outcomes of one session. */
export class OutcomeHandler {
  constructor(private readonly session: OutcomeSession) {}

  /** Applies one successful result of a batch. */
  handleResult(op: Op, result: Result): void {
    const { batcher, pendingReleases } = this.session;
    switch (result.case) {
      case "acquire":
      case "convert":
        this.handleOutcome(op, result.value);
        break;
      case "cancel":
        batcher.finish(op, undefined);
        if (op.target !== undefined && !op.target.done) this.handleOutcome(op.target, result.value);
        break;
      case "renew":
        op.hold?.update(result.value.grant, result.value.stamp);
        if (op.hold?.lost !== undefined) this.#sendPendingReleases(op, op.hold.id);
        batcher.finish(op, ignoredMetadata(op, result.value.metadataSet));
        break;
      case "release":
        if (op.request.case === "release" && result.value.depth === 0) {
          pendingReleases.delete(op.request.value.grantId);
        }
        batcher.finish(op, undefined);
    }
  }

  /** Applies the outcome of an acquire or conversion. Every outcome except `QUEUED` is final. */
  handleOutcome(op: Op, report: OutcomeReport): void {
    const { batcher, events } = this.session;
    switch (report.outcome) {
      case Outcome.QUEUED:
        op.waiting = true;
        op.queuedIndex = report.stamp?.index ?? 0n;
        recordBlockers(op, report);
        // The final outcome may predate the event stream, so resend the request to learn it.
        if (events.started && op.queuedIndex <= events.startIndex) batcher.enqueue(op);
        break;
      case Outcome.GRANTED:
        if (op.request.case === "convert") this.#handleConversion(op, report);
        else this.#handleGrant(op, report);
        break;
      case Outcome.SESSION_ENDED:
        this.session.endedByServer(endReasonName(report.ended), `the session ended while waiting for ${op.label}`);
        break;
      default:
        if (op.request.case === "convert" && report.ended !== EndReason.UNSPECIFIED) {
          // Mark the loss before waking the caller, because the LOST event arrives later.
          op.hold?.markLost(lostReasonFromProto(report.ended), report.detail ?? "");
        }
        op.recalling = report.outcome === Outcome.SUSPENDED && report.recalling === true;
        batcher.finish(op, outcomeError(op, report));
    }
  }

  /** Records a granted acquire, or releases the grant if the acquire was abandoned or must be retried. */
  #handleGrant(op: Op, report: OutcomeReport): void {
    const { session } = this;
    const { grant } = report;
    const ended = report.ended !== EndReason.UNSPECIFIED;
    if (grant === undefined || op.owner === undefined) {
      session.batcher.finish(op, new HoldfastError("INTERNAL", `${op.label}: GRANTED response has no grant`));
      return;
    }
    if (!ended) this.#sendPendingReleases(op, grant.id);
    op.retryAfter = this.#retryAfter(op, grant);
    if (op.done || op.abandoned || op.retryAfter !== undefined) {
      session.batcher.finish(op, new HoldfastError("CANCELLED", op.label));
      if (!ended) session.batcher.enqueue(releaseOp(op.owner, grant.id, op.label, grant.depth === 1));
      return;
    }
    let hold = session.holds.get(grant.id);
    if (hold !== undefined) {
      hold.refCount++;
      hold.depth++;
      hold.reentered = true;
      hold.update(grant, report.stamp);
    } else {
      hold = new Hold(op, op.owner, grant, report.stamp?.index ?? 0n);
      hold.update(grant, report.stamp);
      session.holds.set(hold.id, hold);
      op.owner.holds.add(hold);
      const early = session.earlyEvents.get(hold.id);
      hold.requestRelease(early?.grant?.releaseRequested);
      if (early?.kind === SessionEventKind.LOST) hold.markLost(lostReasonFromProto(early.ended), early.detail);
      else if (!ended) session.events.verifyHold(hold);
    }
    op.hold = hold;
    if (ended) hold.markLost(lostReasonFromProto(report.ended), report.detail ?? "");
    session.batcher.finish(op, undefined);
  }

  /** Returns undefined if the grant is usable, and otherwise a promise to await before retrying. */
  #retryAfter(op: Op, grant: Grant): Promise<void> | undefined {
    // Retry immediately: the new acquire is queued behind the releases of the old grant.
    if (this.#reenteredExpiringGrant(op, grant)) return Promise.resolve();
    return this.session.downgrades.findRacing(op, grant.id)?.done;
  }

  /**
   * Reports whether an acquire re-entered a grant that the client has already lost or abandoned,
   * and would inherit a deadline that it did not request.
   */
  #reenteredExpiringGrant({ request }: Op, { id, depth, deadlines, releaseRequested }: Grant): boolean {
    if (deadlines === undefined || depth < 2 || this.session.holds.has(id)) return false;
    if (releaseRequested !== undefined && releaseRequested.deadlineMs > 0n) return true;
    const leased = request.case === "acquire" && request.value.lease !== undefined;
    return deadlines.maxHoldMs > 0n || (deadlines.leaseMs > 0n && !leased);
  }

  /**
   * Releases a grant that expired locally but turns out to be alive on the server, because a late
   * renewal succeeded or the owner re-entered it.
   */
  #sendPendingReleases(op: Op, grantId: bigint): void {
    const lost = this.session.pendingReleases.get(grantId);
    for (; lost !== undefined && lost.depth > 0; lost.depth--) {
      this.session.batcher.enqueue(releaseOp(op.owner, grantId, op.label));
    }
  }

  /**
   * Records a granted conversion. An abandoned upgrade is rolled back, unless another acquire may
   * rely on the new mode or the operation has already given up the conversion lock.
   */
  #handleConversion(op: Op, report: OutcomeReport): void {
    const { batcher } = this.session;
    const { hold } = op;
    hold?.update(report.grant, report.stamp);
    if (report.ended !== EndReason.UNSPECIFIED) hold?.markLost(lostReasonFromProto(report.ended), report.detail ?? "");
    const settled = op.done || hold?.lost !== undefined || hold?.released;
    if (!settled && op.abandoned && isUpgrade(op) && !hold?.reentered) {
      op.keepsConversionLock = true;
      batcher.finish(op, new HoldfastError("CANCELLED", op.label));
      this.#downgrade(op, op.previousMode);
    } else if (!settled && !op.abandoned && op.downgradeTo !== undefined && hold?.refCount === 1) {
      // The caller is now certain to see success, so it no longer relies on the old mode.
      op.keepsConversionLock = true;
      batcher.finish(op, undefined);
      op.downgrade = this.#downgrade(op, op.downgradeTo);
    } else {
      batcher.finish(op, undefined);
    }
  }

  /** Downgrades the claim that `op` upgraded. The downgrade takes over the conversion lock from `op`. */
  #downgrade(op: Op, mode: Mode): Op | undefined {
    if (op.hold === undefined || op.request.case !== "convert") return undefined;
    this.session.downgrades.begin(op.hold.id);
    const noWait = { waitMs: 0, priority: 0, onDeadlock: "abort-wait" } as const;
    const downgrade = convertOp(op.hold, op.request.value.name, mode, noWait);
    downgrade.internal = true;
    this.session.batcher.enqueue(downgrade);
    return downgrade;
  }
}

/** Returns an error if an older server has ignored the metadata of a renewal (HF-5.7). */
function ignoredMetadata({ request, label }: Op, metadataSet: boolean): HoldfastError | undefined {
  if (metadataSet || request.case !== "renew" || request.value.metadata === undefined) return undefined;
  return invalidArgument("value", `${label}: the server is too old to change a leader's value`, { hint: "upgrade the cluster" });
}

function recordBlockers(op: Op, report: OutcomeReport): void {
  if (report.blockers === undefined || report.blockers.length === 0) return;
  op.position = report.position ?? 0;
  op.blockers = report.blockers;
  op.blockersTotal = report.blockersTotal ?? report.blockers.length;
}

/** Builds the error for an acquire or conversion that was not granted. */
export function outcomeError(op: Op, report: OutcomeReport): HoldfastError {
  recordBlockers(op, report);
  const name = outcomeName(report.outcome);
  const reason = KNOWN_OUTCOMES.has(name) ? (name as Reason) : "INTERNAL";
  let message = op.label;
  let hint = "";
  if (reason === "HELD") message = formatBlockers(op);
  else if (reason === "WAIT_LIMIT_REACHED") message = `wait limit reached: ${formatBlockers(op)}`;
  else if (reason === "SUSPENDED") message += `: ${report.detail ?? ""}`;
  else if (reason === "CANCELLED") message += ": the wait was cancelled";
  else if (reason === "REVOKED") {
    message += `: the wait was revoked by an operator${report.detail ? `: ${report.detail}` : ""}`;
  } else if (reason === "DEADLOCK_VICTIM") {
    const why = report.cycle ? formatCycle(cycleFromProto(report.cycle)) : (report.detail ?? "");
    message += `: the wait was aborted to break a deadlock: ${why}`;
    hint = "release the locks you hold and retry";
  }
  const e = new HoldfastError(reason, message, { hint });
  e.ended = endReasonName(report.ended);
  e.retryAfterMs = durationFromProto(report.retryAfter);
  e.cycle = cycleFromProto(report.cycle);
  attachBlockers(op, e);
  return e;
}

/** Copies the operation's last known queue position and blockers to an error. */
export function attachBlockers(op: Op, e: HoldfastError): void {
  e.position = op.position;
  e.blockers = blockersFromProto(op.blockers);
  e.blockersTotal = op.blockersTotal;
}

function formatBlockers(op: Op): string {
  const [b] = blockersFromProto(op.blockers);
  if (b === undefined || b.name === REDACTED_NAME) return `${op.label} is held`;
  const cause = {
    holder: `${b.name} is held by session ${b.sessionId} (${b.mode})`,
    tombstone: `${b.name} is blocked by a lock delay or minimum hold`,
    freeze: `${b.name} is frozen: ${b.reason}`,
    grace_period: `${b.name} is blocked by the cluster's grace period`,
    declaration: `${op.label} is deferred to avoid a deadlock with session ${b.sessionId}`,
    waiter: `${b.name}: session ${b.sessionId} is ahead in the queue (${b.mode})`,
  }[b.kind];
  const first = b.expiresInMs > 0 ? `${cause} (${(b.expiresInMs / 1000).toFixed(1)}s left)` : cause;
  return op.blockersTotal > 1 ? `${first} and ${op.blockersTotal - 1} more` : first;
}

function formatCycle(cycle: readonly CycleStep[]): string {
  const waiter = (s: CycleStep): string =>
    s.claim.name === REDACTED_NAME ? "another owner" : `session ${s.sessionId} owner "${s.owner}"`;
  return cycle.map((s) => `${waiter(s)} waits for ${s.claim.name} (${s.claim.mode})`).join(", ");
}
