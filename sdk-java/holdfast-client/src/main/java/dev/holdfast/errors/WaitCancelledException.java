package dev.holdfast.errors;

/** The wait was cancelled. */
public class WaitCancelledException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public WaitCancelledException(Details details) {
    super(details);
  }
}
