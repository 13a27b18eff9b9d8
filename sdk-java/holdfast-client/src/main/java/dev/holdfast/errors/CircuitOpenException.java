package dev.holdfast.errors;

/** The circuit breakers of all endpoints are open. */
public class CircuitOpenException extends UnavailableException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public CircuitOpenException(Details details) {
    super(details);
  }
}
