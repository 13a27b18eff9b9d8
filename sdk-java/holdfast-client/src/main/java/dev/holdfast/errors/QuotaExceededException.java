package dev.holdfast.errors;

/** The session or principal has as much as it may have, or the cluster is full. */
public class QuotaExceededException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Made by the client, and by tests of programs that use it.
   *
   * @param details what is known
   */
  public QuotaExceededException(Details details) {
    super(details);
  }
}
