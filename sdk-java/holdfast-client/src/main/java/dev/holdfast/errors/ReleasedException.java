package dev.holdfast.errors;

/** The handle was released. */
public class ReleasedException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public ReleasedException(Details details) {
    super(details);
  }
}
