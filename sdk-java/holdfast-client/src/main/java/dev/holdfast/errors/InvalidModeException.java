package dev.holdfast.errors;

/** The lock mode is unknown or not allowed for this operation. */
public class InvalidModeException extends InvalidArgumentException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public InvalidModeException(Details details) {
    super(details);
  }
}
