package dev.holdfast.info;

import dev.holdfast.Claim;
import dev.holdfast.errors.Reason;
import java.util.List;
import java.util.Optional;

/**
 * A change to a lock, as reported by a watch.
 *
 * @param kind the event type
 * @param claims the affected names and modes
 * @param sessionId session of the owner
 * @param owner owner key
 * @param requestId the request ID, or 0 if there is none
 * @param grantId the grant ID, or 0 for a wait
 * @param token token of the grant
 * @param outcome why a wait ended without a grant
 * @param ended why a grant ended
 * @param cycle the deadlock
 * @param detail an operator's reason
 * @param stamp the log position of the event
 * @param cursor the cursor from which a watch can resume after this event
 * @param parentGrantIds with {@link Kind#GRANTED}: IDs of the grants in which the grant is nested (HF-5.4)
 * @param cached whether the grant is cached, so that it may cover many uses and idle time (HF-32.7)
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
    List<Long> parentGrantIds,
    boolean cached) {
  /** The type of an event. */
  public enum Kind {
    /** The cursor advanced without a change to any watched lock. */
    PROGRESS,
    /** The watch continues in another cluster. Events before this one may be missing (HF-11.31). */
    MOVED,
    /** A request was granted. */
    GRANTED,
    /** A request entered the wait queue. */
    QUEUED,
    /** A grant was released, or its session was closed. */
    RELEASED,
    /** A grant expired. */
    EXPIRED,
    /** A grant or wait was ended by an operator. */
    REVOKED,
    /** A wait ended without a grant. */
    CANCELLED,
    /** A grant changed its mode or its metadata. */
    CONVERTED,
    /** A deadlock was resolved. */
    DEADLOCK,
    /** The holder of a grant was asked to release it. */
    RELEASE_REQUESTED
  }
}
