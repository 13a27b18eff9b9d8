package dev.holdfast.errors;

/** An operator has frozen the prefix. */
public class FrozenException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public FrozenException(Details details) {
    super(details);
  }
}
