package dev.holdfast.errors;

import java.util.function.Function;

/** The reason for a failed call (HF-11.10). Match on this or on the exception class, never on message text. */
public enum Reason {
  /** The session has ended, and all of its locks are lost. */
  SESSION_EXPIRED,
  /** The grant does not exist or is no longer held by this session. */
  NOT_HOLDER,
  /** The server has evicted the request's deduplication entry, so its outcome is unknown. */
  STALE_REQUEST,
  /** A request ID was used for two different commands, which indicates a bug in the SDK. */
  REQUEST_ID_REUSED,
  /** Another conversion of the same grant is already waiting. */
  CONVERSION_WAITING,
  /** The semaphore's current users, or the policy, specify another number of permits. */
  PERMITS_MISMATCH,
  /** The request is out of the lock order that the policy enforces. */
  LOCK_ORDER_VIOLATED,
  /** The request exceeds or contradicts the declaration of its job. */
  DECLARATION_VIOLATED,
  /** The request would wait for a lock that its own caller holds (HF-5.5). */
  SELF_DEADLOCK,
  /** A parent in another session has ended (HF-5.6). An acquire reports this as {@link #LOST}. */
  PARENT_LOST,
  /** Events were missed because the reader fell behind. */
  COMPACTED,
  /** The session does not exist. */
  SESSION_NOT_FOUND,
  /** No endpoint could serve the request. A later retry may succeed. */
  UNAVAILABLE(UnavailableException::new),
  /** The node could not reach the leader. */
  NOT_LEADER(UnavailableException::new),
  /** A majority of the cluster's voters is unavailable. */
  NO_QUORUM(UnavailableException::new),
  /** The command may or may not have taken effect. */
  OUTCOME_UNKNOWN(UnavailableException::new),
  /** The node is shutting down. */
  SHUTTING_DOWN(UnavailableException::new),
  /** Another cluster serves the namespace. The client follows such redirects (HF-11.30). */
  WRONG_CLUSTER(UnavailableException::new),
  /** No cluster serves the namespace for now, as during a move. */
  NAMESPACE_UNAVAILABLE(UnavailableException::new),
  /** The namespace is in a cluster whose endpoints are not trusted or lack TLS (HF-11.32). */
  REDIRECT_REFUSED,
  /** The circuit breakers of all endpoints are open. */
  CIRCUIT_OPEN(UnavailableException::new),
  /** The lock's wait queue is full. */
  QUEUE_FULL,
  /** The session or principal has reached its quota, or the cluster is full. */
  QUOTA_EXCEEDED,
  /** Too many requests are in flight. */
  RATE_LIMITED,
  /** A field is missing, malformed or out of range; {@link HoldfastException#field} names it. */
  INVALID_ARGUMENT(InvalidArgumentException::new),
  /** The lock name is malformed. */
  INVALID_NAME(InvalidArgumentException::new),
  /** The lock mode is unknown or not allowed for this operation. */
  INVALID_MODE(InvalidArgumentException::new),
  /** The TTL is out of range. */
  INVALID_TTL(InvalidArgumentException::new),
  /** The caller lacks permission for the operation. */
  PERMISSION_DENIED,
  /** The caller could not be authenticated. */
  UNAUTHENTICATED,
  /** An internal error occurred. */
  INTERNAL,
  /** The lock is held by another owner, and the acquire was not allowed to wait. */
  HELD(WaitLimitException::new),
  /** Another owner still had the lock when the wait limit passed. */
  WAIT_LIMIT_REACHED(WaitLimitException::new),
  /** A freeze, a move or a recovery, and not another owner, kept the lock from being granted in time (HF-4.14). */
  SUSPENDED(UnavailableException::new),
  /** The wait was cancelled. */
  CANCELLED,
  /** The wait was aborted to break a deadlock; {@link HoldfastException#cycle} describes the cycle. */
  DEADLOCK_VICTIM(DeadlockVictimException::new),
  /** An operator revoked the waiting request. */
  REVOKED,
  /** A response came from another cluster or an older epoch. */
  FORKED,
  /** The lock was lost. */
  LOST(LostException::new),
  /** The handle was released. */
  RELEASED,
  /** The client was closed. */
  CLOSED;

  private final Function<HoldfastException.Details, HoldfastException> factory;

  Reason() {
    this(HoldfastException::new);
  }

  Reason(Function<HoldfastException.Details, HoldfastException> factory) {
    this.factory = factory;
  }

  /**
   * Creates an exception with this reason and the given details.
   *
   * @param details the details of the failure
   * @return an instance of the class for this reason
   */
  public HoldfastException exception(HoldfastException.Details details) {
    return factory.apply(details.reason(this));
  }

  /**
   * Creates an exception with this reason and the given message.
   *
   * @param message a description of the failure
   * @return an instance of the class for this reason
   */
  public HoldfastException exception(String message) {
    return exception(new HoldfastException.Details().message(message));
  }
}
