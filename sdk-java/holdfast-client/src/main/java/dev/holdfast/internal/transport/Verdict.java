package dev.holdfast.internal.transport;

/** How an attempt counts towards its endpoint's circuit breaker (HF-11.8). */
public enum Verdict {
  /** The node responded, even if it reported contention or rejected the request. */
  SUCCESS,
  /** The node is unreachable or unhealthy. */
  FAILURE,
  /** Not counted: the caller cancelled or exceeded a limit. */
  EXCLUDED;

  public static Verdict of(Failure failure, boolean cancelled) {
    if (failure == null) {
      return SUCCESS;
    }
    if (cancelled) {
      return EXCLUDED;
    }
    return switch (failure.reason()) {
      case UNAVAILABLE, NO_QUORUM, OUTCOME_UNKNOWN, SHUTTING_DOWN, INTERNAL, FORKED -> FAILURE;
      case RATE_LIMITED, QUEUE_FULL, QUOTA_EXCEEDED -> EXCLUDED;
      default -> SUCCESS;
    };
  }
}
