package dev.holdfast.errors;

/** The session or principal has reached its quota, or the cluster is full. */
public class QuotaExceededException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public QuotaExceededException(Details details) {
    super(details);
  }
}
