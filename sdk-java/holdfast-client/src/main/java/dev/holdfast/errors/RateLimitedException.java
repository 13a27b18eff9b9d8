package dev.holdfast.errors;

/** Too many requests are in flight. */
public class RateLimitedException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public RateLimitedException(Details details) {
    super(details);
  }
}
