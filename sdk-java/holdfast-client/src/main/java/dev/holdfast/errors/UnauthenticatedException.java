package dev.holdfast.errors;

/** The caller could not be authenticated. */
public class UnauthenticatedException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public UnauthenticatedException(Details details) {
    super(details);
  }
}
