package dev.holdfast.info;

import dev.holdfast.Mode;

/**
 * A holder, lock-delay tombstone or earlier waiter that blocks a request.
 *
 * @param kind the type of blocker
 * @param name the name that is contended
 * @param mode the conflicting mode
 * @param sessionId session of the holder or waiter; 0 for a tombstone
 * @param owner owner key within that session
 * @param grantId grant of a holder or tombstone; 0 for a waiter
 * @param requestId request ID of a waiter; 0 for others
 */
public record Blocker(
    Kind kind,
    String name,
    Mode mode,
    long sessionId,
    String owner,
    long grantId,
    long requestId) {
  /** The type of a blocker. */
  public enum Kind {
    /** A grant in a conflicting mode. */
    HOLDER,
    /** A grant that ended uncleanly and whose lock delay has not elapsed. */
    TOMBSTONE,
    /** A request that is ahead in the queue. */
    WAITER
  }
}
