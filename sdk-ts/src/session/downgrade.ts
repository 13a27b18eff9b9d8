/**
 * Detects reentrant acquires that race with a downgrade of the same grant.
 *
 * For example, an owner holds X and sends acquire 5 for X, followed by downgrade 6 to S. The server
 * lets request 5 re-enter the grant and then downgrades it. If the client handled the result of 5
 * after starting the downgrade, it would return an exclusive handle for a shared grant.
 *
 * An acquire that was numbered before the downgrade finished therefore releases its re-entry and is
 * retried. The rollback of a cancelled upgrade is tracked in the same way.
 */
import { modeFromProto } from "../protoconv.js";
import { covers } from "../types.js";
import type { Op } from "./state.js";

/** Reports whether `op` is a conversion that weakens or drops a claim. */
export function isDowngrade(op: Op): boolean {
  if (op.request.case !== "convert") return false;
  const { drop, mode } = op.request.value;
  return drop || !covers(modeFromProto(mode), op.previousMode);
}

/** Reports whether `op` is a conversion to a mode that the previous mode does not cover. */
export function isUpgrade(op: Op): boolean {
  if (op.request.case !== "convert" || op.request.value.drop) return false;
  return !covers(op.previousMode, modeFromProto(op.request.value.mode));
}

export class Downgrade {
  /** The highest request ID that may have raced with the downgrade. Infinity while it is pending. */
  lastAffectedId = Number.POSITIVE_INFINITY;
  resolve: () => void = () => undefined;
  /** Resolves when the outcome of the downgrade is known. */
  readonly done = new Promise<void>((resolve) => (this.resolve = resolve));
}

/** The pending and recent downgrades of a session, by grant ID. */
export class DowngradeTracker {
  readonly #byGrant = new Map<bigint, Downgrade>();

  constructor(private readonly batcher: { readonly acked: number; readonly lastId: number }) {}

  /** Records that a downgrade of the grant has started. */
  begin(grantId: bigint): void {
    if (this.#byGrant.get(grantId)?.lastAffectedId === Number.POSITIVE_INFINITY) return; // already pending
    this.#byGrant.set(grantId, new Downgrade());
  }

  /** Records that a conversion has finished, and prunes downgrades that affect no unfinished request. */
  end(op: Op, grantId: bigint): void {
    const { acked, lastId } = this.batcher;
    // A conversion that had to wait was not recorded when it was submitted.
    const lastAffectedId = this.#byGrant.get(grantId)?.lastAffectedId ?? 0;
    if (isDowngrade(op) && lastAffectedId !== Number.POSITIVE_INFINITY) this.begin(grantId);
    const downgrade = this.#byGrant.get(grantId);
    if (downgrade !== undefined) {
      downgrade.lastAffectedId = Math.min(downgrade.lastAffectedId, lastId);
      downgrade.resolve();
    }
    for (const [id, { lastAffectedId }] of this.#byGrant) {
      if (lastAffectedId > acked) return;
      this.#byGrant.delete(id);
    }
  }

  /** Returns the downgrade that may have invalidated the grant returned to `op`, if any. */
  findRacing(op: Op, grantId: bigint): Downgrade | undefined {
    const downgrade = this.#byGrant.get(grantId);
    return downgrade !== undefined && op.id <= downgrade.lastAffectedId ? downgrade : undefined;
  }
}
