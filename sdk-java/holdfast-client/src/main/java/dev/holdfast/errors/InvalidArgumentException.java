package dev.holdfast.errors;

/** A field is missing, malformed or out of range; {@link #field} names it. */
public class InvalidArgumentException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public InvalidArgumentException(Details details) {
    super(details);
  }
}
