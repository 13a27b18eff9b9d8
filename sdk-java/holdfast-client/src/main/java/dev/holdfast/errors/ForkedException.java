package dev.holdfast.errors;

/** A response came from another cluster or an older epoch, or the endpoints are in different clusters (HF-11.13). */
public class ForkedException extends HoldfastException {
  private static final long serialVersionUID = 1L;

  /**
   * Creates an exception.
   *
   * @param details the details of the failure
   */
  public ForkedException(Details details) {
    super(details);
  }
}
