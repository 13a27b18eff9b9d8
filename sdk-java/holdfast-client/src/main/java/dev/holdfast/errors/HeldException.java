package dev.holdfast.errors;

/** The lock is held by another owner, and the acquire was not allowed to wait. */
public class HeldException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public HeldException(Details details) {
    super(details);
  }
}
