package dev.holdfast.errors;

/** The wait was aborted to break a deadlock; {@link #cycle} describes the cycle. */
public class DeadlockVictimException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public DeadlockVictimException(Details details) {
    super(details);
  }
}
