package dev.holdfast.errors;

/** A request ID was used for two different commands, which indicates a bug in the SDK. */
public class RequestIdReusedException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public RequestIdReusedException(Details details) {
    super(details);
  }
}
