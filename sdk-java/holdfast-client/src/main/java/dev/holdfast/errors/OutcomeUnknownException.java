package dev.holdfast.errors;

/** The command may or may not have taken effect. */
public class OutcomeUnknownException extends UnavailableException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public OutcomeUnknownException(Details details) {
    super(details);
  }
}
