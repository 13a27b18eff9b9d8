package dev.holdfast.errors;

/** An internal error occurred. */
public class InternalException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public InternalException(Details details) {
    super(details);
  }
}
