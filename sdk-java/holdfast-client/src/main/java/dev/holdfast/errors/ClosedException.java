package dev.holdfast.errors;

/** The client was closed. */
public class ClosedException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public ClosedException(Details details) {
    super(details);
  }
}
