package dev.holdfast.errors;

/** The caller lacks permission for the operation. */
public class PermissionDeniedException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public PermissionDeniedException(Details details) {
    super(details);
  }
}
