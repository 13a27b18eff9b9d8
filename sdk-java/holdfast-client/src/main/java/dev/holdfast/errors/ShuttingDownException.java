package dev.holdfast.errors;

/** The node is shutting down. */
public class ShuttingDownException extends UnavailableException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public ShuttingDownException(Details details) {
    super(details);
  }
}
