package dev.holdfast.errors;

import dev.holdfast.errors.HoldfastException.Details;

/** Another owner has the lock: {@code WAIT_LIMIT_REACHED}, or {@code HELD} if the limit was zero. */
public class WaitLimitException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public WaitLimitException(Details details) {
    super(details);
  }
}
