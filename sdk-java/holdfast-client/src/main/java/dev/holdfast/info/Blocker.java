package dev.holdfast.info;

import dev.holdfast.Mode;
import java.io.Serializable;
import java.time.Duration;

/**
 * Something that blocks a request.
 *
 * @param kind the type of blocker
 * @param name the name that is contended
 * @param mode the conflicting mode
 * @param sessionId session of the holder or waiter; 0 for a tombstone
 * @param owner owner key within that session
 * @param grantId grant of a holder or tombstone; 0 for a waiter
 * @param requestId request ID of a waiter; 0 for others
 * @param reason the operator's explanation of a freeze; empty for others
 * @param expiresIn the time until a tombstone or the grace period ends; zero for others
 * @serial exclude
 */
public record Blocker(
    Kind kind,
    String name,
    Mode mode,
    long sessionId,
    String owner,
    long grantId,
    long requestId,
    String reason,
    Duration expiresIn) implements Serializable {
  /** The type of a blocker. */
  public enum Kind {
    /** A grant in a conflicting mode. */
    HOLDER,
    /** An ended grant whose lock delay or minimum hold has not elapsed. */
    TOMBSTONE,
    /** A request that is ahead in the queue. */
    WAITER,
    /** An operator has frozen a prefix of the name. */
    FREEZE,
    /** The cluster makes no grants while it is new, or shortly after a loss of data. */
    GRACE_PERIOD,
    /** A declared job with which a grant could lead to a deadlock. */
    DECLARATION
  }
}
