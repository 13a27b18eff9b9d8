package dev.holdfast.errors;

/** An operator revoked the waiting request. */
public class RevokedException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public RevokedException(Details details) {
    super(details);
  }
}
