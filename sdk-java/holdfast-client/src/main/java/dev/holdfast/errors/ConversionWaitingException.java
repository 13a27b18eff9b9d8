package dev.holdfast.errors;

/** Another conversion of the same grant is already waiting. */
public class ConversionWaitingException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public ConversionWaitingException(Details details) {
    super(details);
  }
}
