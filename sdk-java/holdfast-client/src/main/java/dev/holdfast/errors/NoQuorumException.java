package dev.holdfast.errors;

/** A majority of the cluster's voters is unavailable. */
public class NoQuorumException extends UnavailableException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public NoQuorumException(Details details) {
    super(details);
  }
}
