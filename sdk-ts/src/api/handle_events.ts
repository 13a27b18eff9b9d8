/** The events that a handle dispatches. */
import type { LostError, LostReason } from "../errors.js";

/** The event that a handle dispatches when its lock is lost. */
export class LostEvent extends Event {
  constructor(
    /** The error that `check` throws after the loss. */
    readonly error: LostError,
  ) {
    super("lost");
  }

  get reason(): LostReason {
    return this.error.lostReason;
  }
}

/** The events that a handle dispatches, by name (HF-11.3). */
export interface HandleEvents {
  /** The lock was lost. Releasing a lock does not dispatch this event. */
  lost: LostEvent;
  /** The session has not been renewed for half of its TTL. The lock is still held. */
  atrisk: Event;
  /** The holder was asked to release the lock, which is still held; see `releaseRequest`. Dispatched once (HF-11.27). */
  releaserequested: Event;
}
