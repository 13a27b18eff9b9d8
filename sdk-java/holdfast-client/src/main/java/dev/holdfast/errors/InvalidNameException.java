package dev.holdfast.errors;

/** The lock name is malformed. */
public class InvalidNameException extends InvalidArgumentException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public InvalidNameException(Details details) {
    super(details);
  }
}
