package dev.holdfast.errors;

/** The TTL is out of range. */
public class InvalidTtlException extends InvalidArgumentException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public InvalidTtlException(Details details) {
    super(details);
  }
}
