package dev.holdfast.errors;

/** The session has ended, and all of its locks are lost. */
public class SessionExpiredException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public SessionExpiredException(Details details) {
    super(details);
  }
}
