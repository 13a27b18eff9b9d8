package dev.holdfast.errors;

/** The grant does not exist or is no longer held by this session. */
public class NotHolderException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public NotHolderException(Details details) {
    super(details);
  }
}
