package dev.holdfast.errors;

/** The lock's wait queue is full. */
public class QueueFullException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public QueueFullException(Details details) {
    super(details);
  }
}
