/** Applies responses and events to the operations and holds that they refer to. */
import { blockersIn, cycleIn, endedName, lostIn, modeIn, outcomeName } from "./convert.js";
import { HoldfastError, OUTCOME_REASONS, type Reason } from "./errors.js";
import type { OperationResult } from "./gen/holdfast/v1/lock_pb.js";
import {
  type Blocker,
  type Cycle,
  EndReason,
  type Grant,
  Outcome,
  type Stamp,
} from "./gen/holdfast/v1/types_pb.js";
import { convertOp, Hold, releaseOp } from "./hold.js";
import type { Op } from "./op.js";
import type { Session } from "./session.js";
import { covers, type CycleStep, type Mode } from "./types.js";

/** The fields common to acquire, convert and cancel responses and to outcome events. */
export interface Told {
  outcome: Outcome;
  grant?: Grant | undefined;
  ended: EndReason;
  cycle?: Cycle | undefined;
  stamp?: Stamp | undefined;
  position?: number;
  blockers?: Blocker[];
  blockersTotal?: number;
  detail?: string;
}

type Result = Exclude<OperationResult["result"], { case: undefined } | { case: "error" }>;

const KNOWN: ReadonlySet<string> = new Set(OUTCOME_REASONS);

/** Handles the operation outcomes of one session. */
export class Outcomes {
  constructor(private readonly session: Session) {}

  /** Applies one successful result of a batch. */
  answer(op: Op, result: Result): void {
    const { batcher, forsaken } = this.session;
    switch (result.case) {
      case "acquire":
      case "convert":
        this.outcome(op, result.value);
        break;
      case "cancel":
        batcher.finish(op, undefined);
        if (op.target !== undefined && !op.target.final) this.outcome(op.target, result.value);
        break;
      case "renew":
        op.hold?.update(result.value.grant, result.value.stamp);
        if (op.hold?.lost !== undefined) this.#returnForsaken(op, op.hold.id);
        batcher.finish(op, undefined);
        break;
      case "release":
        if (op.request.case === "release" && result.value.depth === 0) {
          forsaken.delete(op.request.value.grantId);
        }
        batcher.finish(op, undefined);
    }
  }

  /** Applies the outcome of an acquire or conversion. Every outcome except `QUEUED` is final. */
  outcome(op: Op, out: Told): void {
    const { batcher, listener } = this.session;
    switch (out.outcome) {
      case Outcome.QUEUED:
        op.waiting = true;
        op.queuedAt = out.stamp?.index ?? 0n;
        noteBlockers(op, out);
        // The final outcome may predate the event stream, so resend the request to learn it.
        if (listener.begun && op.queuedAt <= listener.beganAt) batcher.enqueue(op);
        break;
      case Outcome.GRANTED:
        if (op.request.case === "convert") this.#converted(op, out);
        else this.#granted(op, out);
        break;
      case Outcome.SESSION_ENDED:
        this.session.lose(lostIn(out.ended), `the session ended while waiting for ${op.label}`, false);
        break;
      default:
        if (op.request.case === "convert" && out.ended !== EndReason.UNSPECIFIED) {
          // Mark the loss before waking the caller, because the LOST event arrives later.
          op.hold?.lose(lostIn(out.ended), out.detail ?? "");
        }
        batcher.finish(op, refusal(op, out));
    }
  }

  /**
   * Records a granted acquire, or releases the grant if the acquire was abandoned or must be
   * retried.
   */
  #granted(op: Op, out: Told): void {
    const { session } = this;
    const { grant } = out;
    const ended = out.ended !== EndReason.UNSPECIFIED;
    if (grant === undefined || op.line === undefined) {
      session.batcher.finish(op, new HoldfastError("INTERNAL", `${op.label}: GRANTED response has no grant`));
      return;
    }
    if (!ended) this.#returnForsaken(op, grant.id);
    op.anewAfter = this.#anewAfter(op, grant);
    if (op.final || op.abandoned || op.anewAfter !== undefined) {
      session.batcher.finish(op, new HoldfastError("CANCELLED", op.label));
      if (!ended) session.batcher.enqueue(releaseOp(op.line, grant.id, op.label));
      return;
    }
    let hold = session.holds.get(grant.id);
    if (hold !== undefined) {
      hold.uses++;
      hold.depth++;
      hold.reentered = true;
      hold.update(grant, out.stamp);
    } else {
      hold = new Hold(op, op.line, grant, out.stamp?.index ?? 0n);
      hold.update(grant, out.stamp);
      session.holds.set(hold.id, hold);
      op.line.holds.add(hold);
      const early = session.early.get(hold.id);
      if (early !== undefined) hold.lose(lostIn(early.ended), early.detail);
      else if (!ended) session.listener.doubt(hold);
    }
    op.hold = hold;
    if (ended) hold.lose(lostIn(out.ended), out.detail ?? "");
    session.batcher.finish(op, undefined);
  }

  /** Returns undefined if the grant is usable, and otherwise a promise to await before retrying. */
  #anewAfter(op: Op, grant: Grant): Promise<void> | undefined {
    // Retry immediately: the new acquire is queued behind the releases of the old grant.
    if (this.#runningOut(op, grant)) return Promise.resolve();
    return this.session.lowerings.outdated(op, grant.id)?.over;
  }

  /**
   * Reports whether an acquire re-entered a grant that the client has already lost or abandoned,
   * and would inherit a deadline that it did not request.
   */
  #runningOut({ request }: Op, { id, depth, deadlines: d }: Grant): boolean {
    if (d === undefined || depth < 2 || this.session.holds.has(id)) return false;
    const leased = request.case === "acquire" && request.value.lease !== undefined;
    return d.maxHoldMs > 0n || (d.leaseMs > 0n && !leased);
  }

  /**
   * Releases a grant that expired locally but turns out to be alive on the server, because a late
   * renewal succeeded or the owner re-entered it.
   */
  #returnForsaken(op: Op, grantId: bigint): void {
    const lost = this.session.forsaken.get(grantId);
    for (; lost !== undefined && lost.depth > 0; lost.depth--) {
      this.session.batcher.enqueue(releaseOp(op.line, grantId, op.label));
    }
  }

  /**
   * Records a granted conversion. An abandoned upgrade is rolled back, unless another acquire may
   * rely on the new mode or the operation has already given up the conversion lock.
   */
  #converted(op: Op, out: Told): void {
    const { batcher } = this.session;
    const { hold } = op;
    hold?.update(out.grant, out.stamp);
    if (out.ended !== EndReason.UNSPECIFIED) hold?.lose(lostIn(out.ended), out.detail ?? "");
    const settled = op.final || hold?.lost !== undefined || hold?.gone;
    if (!settled && op.abandoned && raised(op) && !hold?.reentered) {
      op.handsOver = true;
      batcher.finish(op, new HoldfastError("CANCELLED", op.label));
      this.#lower(op, op.before);
    } else if (!settled && !op.abandoned && op.lowerTo !== undefined && hold?.uses === 1) {
      // The caller is now certain to see success, so it no longer relies on the old mode.
      op.handsOver = true;
      batcher.finish(op, undefined);
      op.lowering = this.#lower(op, op.lowerTo);
    } else {
      batcher.finish(op, undefined);
    }
  }

  /**
   * Downgrades the claim that `op` upgraded. The downgrade takes over the conversion lock from
   * `op`.
   */
  #lower(op: Op, mode: Mode): Op | undefined {
    if (op.hold === undefined || op.request.case !== "convert") return undefined;
    this.session.lowerings.begin(op.hold.id);
    const now = { waitMs: 0, priority: 0, onDeadlock: "abort-wait" } as const;
    const lowering = convertOp(op.hold, op.request.value.name, mode, now);
    lowering.own = true;
    this.session.batcher.enqueue(lowering);
    return lowering;
  }
}

/** Reports whether `op` is a conversion to a mode that the previous mode does not cover. */
export function raised(op: Op): boolean {
  if (op.request.case !== "convert" || op.request.value.drop) return false;
  return !covers(op.before, modeIn(op.request.value.mode));
}

function noteBlockers(op: Op, out: Told): void {
  if (out.blockers === undefined || out.blockers.length === 0) return;
  op.position = out.position ?? 0;
  op.blockers = out.blockers;
  op.blocking = out.blockersTotal ?? out.blockers.length;
}

/** Builds the error for an acquire or conversion that was not granted. */
export function refusal(op: Op, out: Told): HoldfastError {
  noteBlockers(op, out);
  const name = outcomeName(out.outcome);
  const reason = KNOWN.has(name) ? (name as Reason) : "INTERNAL";
  let message = op.label;
  let hint = "";
  if (reason === "HELD") message = inTheWay(op);
  else if (reason === "WAIT_LIMIT_REACHED") message = `wait limit reached: ${inTheWay(op)}`;
  else if (reason === "CANCELLED") message += ": the wait was cancelled";
  else if (reason === "REVOKED") {
    message += `: the wait was revoked by an operator${out.detail ? `: ${out.detail}` : ""}`;
  } else if (reason === "DEADLOCK_VICTIM") {
    message += `: the wait was aborted to break a deadlock: ${cycleText(cycleIn(out.cycle))}`;
    hint = "release the locks you hold and retry";
  }
  const e = new HoldfastError(reason, message, { hint });
  e.ended = endedName(out.ended);
  e.cycle = cycleIn(out.cycle);
  describe(op, e);
  return e;
}

/** Copies the operation's last known queue position and blockers to an error. */
export function describe(op: Op, e: HoldfastError): void {
  e.position = op.position;
  e.blockers = blockersIn(op.blockers);
  e.blockersTotal = op.blocking;
}

function inTheWay(op: Op): string {
  const [b] = blockersIn(op.blockers);
  if (b === undefined) return `${op.label} is held`;
  const first = {
    holder: `${b.name} is held by session ${b.sessionId} (${b.mode})`,
    tombstone: `${b.name} is blocked by a lock delay`,
    waiter: `${b.name}: session ${b.sessionId} is ahead in the queue (${b.mode})`,
  }[b.kind];
  return op.blocking > 1 ? `${first} and ${op.blocking - 1} more` : first;
}

function cycleText(cycle: readonly CycleStep[]): string {
  return cycle
    .map(
      (s) =>
        `session ${s.sessionId} owner "${s.owner}" waits for ${s.claim.name} (${s.claim.mode})`,
    )
    .join(", ");
}
