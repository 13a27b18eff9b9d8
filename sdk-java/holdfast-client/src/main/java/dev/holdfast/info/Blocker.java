package dev.holdfast.info;

import dev.holdfast.Mode;

/**
 * One holder, tombstone or earlier waiter in the way of a request.
 *
 * @param kind what it is
 * @param name the name that is contended
 * @param mode the mode that stands against the request
 * @param sessionId session of the holder or waiter; 0 for a tombstone
 * @param owner owner key within that session
 * @param grantId grant of a holder or tombstone; 0 for a waiter
 * @param requestId request id of a waiter; 0 for others
 */
public record Blocker(
    Kind kind,
    String name,
    Mode mode,
    long sessionId,
    String owner,
    long grantId,
    long requestId) {
  /** Tells what stands in the way. */
  public enum Kind {
    /** Holds the name. */
    HOLDER,
    /** Left behind by an unclean end, for the lock delay. */
    TOMBSTONE,
    /** Waits ahead. */
    WAITER
  }
}
