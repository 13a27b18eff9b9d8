package dev.holdfast.errors;

/** The session does not exist. */
public class SessionNotFoundException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public SessionNotFoundException(Details details) {
    super(details);
  }
}
