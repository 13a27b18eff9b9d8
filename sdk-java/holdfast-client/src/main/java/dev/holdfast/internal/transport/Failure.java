package dev.holdfast.internal.transport;

import dev.holdfast.errors.HoldfastException;
import dev.holdfast.errors.Reason;
import dev.holdfast.errors.UnavailableException;
import dev.holdfast.internal.gen.ErrorsProto.NamespaceHome;
import java.time.Duration;

/**
 * A failed attempt, with the information needed for retries and routing.
 *
 * @param error the exception for the caller
 * @param leader the leader's address from NOT_LEADER, or an empty string
 * @param permanent whether an INTERNAL error is permanent, so that retrying cannot help
 * @param networkError whether this is a network failure or timeout rather than a response from the server
 * @param home the cluster that WRONG_CLUSTER names, and otherwise null
 * @param unsent whether the request is known not to have left the client, as when the connection is refused
 */
public record Failure(HoldfastException error, String leader, boolean permanent, boolean networkError,
    NamespaceHome home, boolean unsent) {
  Failure(HoldfastException error, String leader, boolean permanent, boolean networkError, NamespaceHome home) {
    this(error, leader, permanent, networkError, home, false);
  }

  public static Failure of(Reason reason, String message) {
    return of(reason.exception(message));
  }

  public static Failure of(HoldfastException error) {
    return new Failure(error, "", false, false, null);
  }

  public static Failure permanent(HoldfastException error) {
    return new Failure(error, "", true, false, null);
  }

  Failure asUnsent() {
    return new Failure(error, leader, permanent, networkError, home, true);
  }

  Failure withMinRetryAfter(Duration delay) {
    if (error.retryAfter().compareTo(delay) >= 0) {
      return this;
    }
    HoldfastException delayed = reason().exception(error.details().retryAfter(delay));
    return new Failure(delayed, leader, permanent, networkError, home, unsent);
  }

  public Reason reason() {
    return error.reason();
  }

  /** Reports whether the attempt may have taken effect (HF-11.7). A reset stream is reported as INTERNAL. */
  boolean mayHaveTakenEffect() {
    return reason() == Reason.OUTCOME_UNKNOWN
        || !unsent && (reason() == Reason.UNAVAILABLE || reason() == Reason.INTERNAL && !permanent);
  }

  /**
   * Reports whether a proxy in front of one node may have caused the error, so that the next call should try
   * another.
   */
  boolean mayBeFromProxy() {
    return reason() == Reason.INTERNAL || reason() == Reason.UNAUTHENTICATED
        || reason() == Reason.PERMISSION_DENIED && error.getCause() != null; // the policy is the same on every node
  }

  /** Reports whether the call may succeed later or on another node. */
  public boolean retryable() {
    return error instanceof UnavailableException
        || reason() == Reason.INTERNAL && !permanent
        || reason() == Reason.RATE_LIMITED
        || reason() == Reason.FORKED;
  }
}
