package dev.holdfast.errors;

/** The lock was not granted within the wait limit. */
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
