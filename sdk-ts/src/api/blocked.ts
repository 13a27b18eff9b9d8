/** Warns about acquires that wait for their own client, which may be a deadlock that nobody can prove (HF-11.5). */
import { real, startInterval, type Timer } from "../platform/timers.js";
import { type Claim, formatClaims } from "../types.js";
import type { HandleRef } from "./abandoned.js";
import type { Owner } from "./interfaces.js";
import { overlapping } from "./ownership.js";

const TICK_MS = 500;
const WARN_AFTER_MS = 3000;

interface Waiter {
  readonly claims: readonly Claim[];
  readonly owner: Owner;
  readonly since: number;
}

/** One timer serves all waiters, and runs only while there are any. */
export class BlockedWaits {
  readonly #waiters = new Set<Waiter>();
  /** The handles that no warning has named yet, with the time of their grant. */
  readonly #handles = new Map<HandleRef, number>();
  /** The time for which the timer has run. */
  #now = 0;
  #timer: Timer | undefined;

  constructor(private readonly warn: (message: string) => void) {}

  /** Records the start of an acquire. Returns a function that records its end. */
  waiting(claims: readonly Claim[], owner: Owner): () => void {
    const waiter = { claims, owner, since: this.#now };
    this.#waiters.add(waiter);
    this.#timer ??= startInterval(() => this.#tick(), TICK_MS);
    return () => void this.#waiters.delete(waiter);
  }

  add(handle: HandleRef): void {
    this.#handles.set(handle, this.#now);
  }

  delete(handle: HandleRef): void {
    this.#handles.delete(handle);
  }

  #tick(): void {
    this.#now += TICK_MS;
    if (this.#waiters.size === 0) this.stop();
    const cutoff = this.#now - WARN_AFTER_MS;
    const overdue = [...this.#waiters].filter((waiter) => waiter.since < cutoff);
    if (overdue.length === 0) return;
    const wanted = overlapping(overdue.flatMap((waiter) => waiter.claims));
    for (const [handle, since] of this.#handles) {
      // A recent grant shows that the queue is moving.
      if (since >= cutoff || !wanted(handle.hold)) continue;
      const overlaps = overlapping(handle.hold.claims);
      const waiter = overdue.find((w) => overlaps(w) && !mayEnter(w.owner, handle));
      if (waiter === undefined) continue;
      this.#handles.delete(handle);
      this.warn(
        `an acquire of ${formatClaims(waiter.claims)} has waited for ${WARN_AFTER_MS / 1000} s while this client holds ` +
          `${formatClaims(handle.hold.claims)} (grant ${handle.hold.id}-${handle.hold.session.id}). ` +
          "If the holder is waiting too, this is a deadlock: nest the locks with using, or take them with lockAll. " +
          "If the wait is intended, pass { background: true }",
      );
    }
  }

  stop(): void {
    real.clearInterval(this.#timer);
    this.#timer = undefined;
  }
}

function mayEnter(owner: Owner, handle: HandleRef): boolean {
  return owner.identity === handle.identity || owner.parents.some((parent) => parent.hold === handle.hold);
}
