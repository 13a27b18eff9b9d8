package dev.holdfast.fence;

/** A fencing token was rejected because a newer holder has accessed the resource. */
public class StaleTokenException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  /** The resource name. */
  private final String resource;
  /** The rejected token. */
  private final long token;

  /**
   * Creates an exception.
   *
   * @param resource the resource name
   * @param token the rejected token
   */
  public StaleTokenException(String resource, long token) {
    super(resource + ": token " + token + " is stale");
    this.resource = resource;
    this.token = token;
  }

  /** {@return the resource name} */
  public String resource() {
    return resource;
  }

  /** {@return the rejected token} */
  public long token() {
    return token;
  }
}
