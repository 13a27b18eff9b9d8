package dev.holdfast.info;

import dev.holdfast.Claim;
import dev.holdfast.errors.Reason;
import java.util.List;
import java.util.Optional;

/**
 * Something that happened to a lock.
 *
 * @param kind what happened
 * @param claims the names concerned, with modes
 * @param sessionId session of the owner
 * @param owner owner key
 * @param requestId request, if it has an id
 * @param grantId grant; 0 for waits
 * @param token token of the grant
 * @param outcome of a wait that ended without a grant
 * @param ended of a grant that ended
 * @param cycle the deadlock
 * @param detail an operator's reason
 * @param stamp where it happened
 * @param cursor to resume after this event
 * @param parentGrantIds with {@link Kind#GRANTED}: IDs of the grants in which the grant is nested (HF-5.4)
 */
public record LockEvent(
    Kind kind,
    List<Claim> claims,
    long sessionId,
    String owner,
    long requestId,
    long grantId,
    long token,
    Optional<Reason> outcome,
    Optional<EndReason> ended,
    List<CycleStep> cycle,
    String detail,
    Stamp stamp,
    String cursor,
    List<Long> parentGrantIds) {
  /** Tells what happened. */
  public enum Kind {
    /** Nothing; the cursor has moved on. */
    PROGRESS,
    /** A request was granted. */
    GRANTED,
    /** A request began to wait. */
    QUEUED,
    /** A grant was released, or ended with its session being closed. */
    RELEASED,
    /** A grant ended by time. */
    EXPIRED,
    /** A grant or wait was ended by an operator. */
    REVOKED,
    /** A wait ended without a grant. */
    CANCELLED,
    /** A grant changed its mode. */
    CONVERTED,
    /** A deadlock was resolved. */
    DEADLOCK
  }
}
