package dev.holdfast.internal;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;

/**
 * Why a call failed: what its caller is told, and what else the transport must know.
 *
 * @param error for the caller
 * @param leader where to go, with NOT_LEADER; empty if that is not known
 * @param last whether no other attempt can do better
 * @param unreached whether it is not the server's word, but that of the way to it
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

  /**
   * The reason of the error.
   *
   * @return the reason
   */
  public Reason reason() {
    return error.reason();
  }

  /** Whether a final error may be the word of whoever stands before one node: the next call goes to another. */
  boolean turnedAway() {
    return reason() == Reason.INTERNAL || reason() == Reason.PERMISSION_DENIED || reason() == Reason.UNAUTHENTICATED;
  }

  /** Whether the same call may do better later or elsewhere. */
  boolean retryable() {
    return error instanceof UnavailableException
        || reason() == Reason.INTERNAL && !last
        || reason() == Reason.RATE_LIMITED
        || reason() == Reason.FORKED;
  }
}
