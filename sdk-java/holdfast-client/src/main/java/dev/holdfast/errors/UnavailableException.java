package dev.holdfast.errors;

/** No endpoint could serve the request, or it was {@link Reason#SUSPENDED}. A later retry may succeed. */
public class UnavailableException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public UnavailableException(Details details) {
    super(details);
  }
}
