package dev.holdfast.internal;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;

/**
 * A failed attempt, with the information needed for retries and routing.
 *
 * @param error the exception for the caller
 * @param leader the leader's address from NOT_LEADER, or an empty string
 * @param last whether an INTERNAL error is permanent, so that retrying cannot help
 * @param unreached whether this is a network failure or timeout rather than a response from the server
 */
public record Failure(HoldfastException error, String leader, boolean last, boolean unreached) {
  static Failure of(Reason reason, String message) {
    return of(reason.exception(message));
  }

  static Failure of(HoldfastException error) {
    return new Failure(error, "", false, false);
  }

  static Failure last(HoldfastException error) {
    return new Failure(error, "", true, false);
  }

  public Reason reason() {
    return error.reason();
  }

  /**
   * Reports whether a proxy in front of one node may have caused the error, so that the next call should try
   * another.
   */
  boolean turnedAway() {
    return reason() == Reason.INTERNAL || reason() == Reason.PERMISSION_DENIED || reason() == Reason.UNAUTHENTICATED;
  }

  /** Reports whether the call may succeed later or on another node. */
  boolean retryable() {
    return error instanceof UnavailableException
        || reason() == Reason.INTERNAL && !last
        || reason() == Reason.RATE_LIMITED
        || reason() == Reason.FORKED;
  }
}
