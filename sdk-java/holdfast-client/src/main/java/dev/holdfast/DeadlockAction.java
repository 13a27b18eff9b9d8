package dev.holdfast;

/** What happens to a request that is chosen as the victim of a deadlock. */
public enum DeadlockAction {
  /** Aborts the wait. The owner keeps its locks. */
  ABORT_WAIT,
  /** Aborts all of the owner's waits and releases all of its locks. */
  RELEASE_OWNER
}
