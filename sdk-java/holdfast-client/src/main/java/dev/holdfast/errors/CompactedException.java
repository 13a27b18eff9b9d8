package dev.holdfast.errors;

/** Events were missed because the reader fell behind. */
public class CompactedException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public CompactedException(Details details) {
    super(details);
  }
}
