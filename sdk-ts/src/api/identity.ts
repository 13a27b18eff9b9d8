/** The state of an owner as the server sees it (HF-11.5). */
import { NameSet } from "../names.js";
import type { OwnerState } from "../session/state.js";
import type { Claim } from "../types.js";

/**
 * How a lock is acquired. `block` means block-scoped: `using` releases the lock when its callback
 * ends. `plain` returns a handle that the caller must release.
 */
export type AcquireForm = "plain" | "block";

/** Shared by all `Owner` objects that the server sees as one owner. It outlives a session. */
export interface Identity {
  state?: OwnerState;
  /** The names that it holds or is acquiring. Tracked only for the owner of a `run`. */
  readonly reserved?: Reservations;
}

/** The names that the owner of a `run` holds or is acquiring. */
export class Reservations {
  readonly #names = new NameSet();
  #plainAcquires = 0;

  add(claims: readonly Claim[], form: AcquireForm): void {
    this.#names.add(claims);
    if (form === "plain") this.#plainAcquires++;
  }

  delete(claims: readonly Claim[], form: AcquireForm): void {
    this.#names.delete(claims);
    if (form === "plain") this.#plainAcquires--;
  }

  /**
   * Reports whether an acquire may share the owner (HF-11.5). Overlapping names could let two tasks into one lock.
   * A block shares it only to expose deadlocks through plain handles, which are not among its parents.
   */
  admits(claims: readonly Claim[], form: AcquireForm): boolean {
    return (form === "plain" || this.#plainAcquires > 0) && !this.#names.overlaps(claims);
  }
}
