package dev.holdfast.errors;

/** The node could not reach the leader. */
public class NotLeaderException extends UnavailableException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public NotLeaderException(Details details) {
    super(details);
  }
}
