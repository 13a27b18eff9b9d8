package dev.holdfast.errors;

import java.util.function.Function;

/** Why a call failed. Programs decide by it, or by the class of the exception, and never by message text. */
public enum Reason {
  /** The session has ended, and with it everything it held. */
  SESSION_EXPIRED(SessionExpiredException::new),
  /** The grant is not held, or not any more. */
  NOT_HOLDER(NotHolderException::new),
  /** Whether the request took effect is not known any more. */
  STALE_REQUEST(StaleRequestException::new),
  /** A request id was used for two commands: a fault in the client library. */
  REQUEST_ID_REUSED(RequestIdReusedException::new),
  /** An operator has frozen the prefix. */
  FROZEN(FrozenException::new),
  /** Another conversion of the same grant waits. */
  CONVERSION_WAITING(ConversionWaitingException::new),
  /** Events were missed because the reader fell behind. */
  COMPACTED(CompactedException::new),
  /** There is no such session. */
  SESSION_NOT_FOUND(SessionNotFoundException::new),
  /** No endpoint could be reached, or none could serve. What is more exact is a subclass. */
  UNAVAILABLE(UnavailableException::new),
  /** The node asked could not reach the leader. */
  NOT_LEADER(NotLeaderException::new),
  /** The cluster has no majority. */
  NO_QUORUM(NoQuorumException::new),
  /** The command may or may not have taken effect. */
  OUTCOME_UNKNOWN(OutcomeUnknownException::new),
  /** The node asked is shutting down. */
  SHUTTING_DOWN(ShuttingDownException::new),
  /** The circuit breakers of all endpoints are open. */
  CIRCUIT_OPEN(CircuitOpenException::new),
  /** Too many wait for the name. */
  QUEUE_FULL(QueueFullException::new),
  /** The session or principal has as much as it may have, or the cluster is full. */
  QUOTA_EXCEEDED(QuotaExceededException::new),
  /** Too many requests are on their way. */
  RATE_LIMITED(RateLimitedException::new),
  /** A field is missing, malformed or out of range; {@link HoldfastException#field} names it. */
  INVALID_ARGUMENT(InvalidArgumentException::new),
  /** The lock name is malformed. */
  INVALID_NAME(InvalidNameException::new),
  /** The mode is not one of the five, or not allowed here. */
  INVALID_MODE(InvalidModeException::new),
  /** The ttl is out of range. */
  INVALID_TTL(InvalidTtlException::new),
  /** The caller may not do this. */
  PERMISSION_DENIED(PermissionDeniedException::new),
  /** The caller could not be identified. */
  UNAUTHENTICATED(UnauthenticatedException::new),
  /** A fault in the server. */
  INTERNAL(InternalException::new),
  /** The lock is held by somebody else, and the acquire did not want to wait. */
  HELD(HeldException::new),
  /** The wait limit passed. */
  WAIT_LIMIT_REACHED(WaitLimitException::new),
  /** The wait was cancelled. */
  CANCELLED(WaitCancelledException::new),
  /** The wait closed a deadlock and was chosen to end; {@link HoldfastException#cycle} spells it out. */
  DEADLOCK_VICTIM(DeadlockVictimException::new),
  /** An operator ended the wait. */
  REVOKED(RevokedException::new),
  /** An answer came from another cluster, or from an older epoch of this one. */
  FORKED(ForkedException::new),
  /** The lock was lost. */
  LOST(LostException::new),
  /** The handle was released. */
  RELEASED(ReleasedException::new),
  /** The client was closed. */
  CLOSED(ClosedException::new);

  private final Function<HoldfastException.Details, HoldfastException> maker;

  Reason(Function<HoldfastException.Details, HoldfastException> maker) {
    this.maker = maker;
  }

  /**
   * The exception of this reason.
   *
   * @param details what is known
   * @return an exception of the class that belongs to the reason
   */
  public HoldfastException exception(HoldfastException.Details details) {
    return maker.apply(details.reason(this));
  }

  /**
   * The exception of this reason.
   *
   * @param message what and which, for people
   * @return an exception of the class that belongs to the reason
   */
  public HoldfastException exception(String message) {
    return exception(new HoldfastException.Details().message(message));
  }
}
