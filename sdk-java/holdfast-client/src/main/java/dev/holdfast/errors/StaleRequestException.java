package dev.holdfast.errors;

/** The server has evicted the request's deduplication entry, so its outcome is unknown. */
public class StaleRequestException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public StaleRequestException(Details details) {
    super(details);
  }
}
