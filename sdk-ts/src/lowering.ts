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
import type { Batcher } from "./batch.js";
import { modeIn } from "./convert.js";
import type { Op } from "./op.js";
import { covers } from "./types.js";

/** Reports whether `op` is a conversion that weakens or drops a claim. */
export function lowers(op: Op): boolean {
  if (op.request.case !== "convert") return false;
  const { drop, mode } = op.request.value;
  return drop || !covers(modeIn(mode), op.before);
}

export class Lowering {
  /** The highest request ID that may have raced with the downgrade. Infinity while it is pending. */
  last = Number.POSITIVE_INFINITY;
  end: () => void = () => undefined;
  /** Resolves when the outcome of the downgrade is known. */
  readonly over = new Promise<void>((resolve) => (this.end = resolve));
}

/** The pending and recent downgrades of a session, by grant ID. */
export class Lowerings {
  readonly #byGrant = new Map<bigint, Lowering>();

  constructor(private readonly batcher: Batcher) {}

  /** Records that a downgrade of the grant has started. */
  begin(grantId: bigint): void {
    if (this.#byGrant.get(grantId)?.last === Number.POSITIVE_INFINITY) return; // already pending
    this.#byGrant.set(grantId, new Lowering());
  }

  /**
   * Records that a conversion has finished, and prunes downgrades that affect no unfinished
   * request.
   */
  end(op: Op, grantId: bigint): void {
    const { acked, lastId } = this.batcher;
    // A conversion that had to wait was not recorded when it was submitted.
    const last = this.#byGrant.get(grantId)?.last ?? 0;
    if (lowers(op) && last !== Number.POSITIVE_INFINITY) this.begin(grantId);
    const ended = this.#byGrant.get(grantId);
    if (ended !== undefined) {
      ended.last = Math.min(ended.last, lastId);
      ended.end();
    }
    for (const [id, { last }] of this.#byGrant) {
      if (last > acked) return;
      this.#byGrant.delete(id);
    }
  }

  /** Returns the downgrade that may have invalidated the grant returned to `op`, if any. */
  outdated(op: Op, grantId: bigint): Lowering | undefined {
    const lowering = this.#byGrant.get(grantId);
    return lowering !== undefined && op.id <= lowering.last ? lowering : undefined;
  }
}
