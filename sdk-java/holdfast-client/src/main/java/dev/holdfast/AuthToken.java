package dev.holdfast;

import java.time.Instant;
import java.util.Objects;

/**
 * A bearer token, as returned by a {@linkplain Holdfast.Builder#authTokenProvider provider}. Immutable.
 *
 * @param value an API token or JWT
 * @param expiry the time at which it expires, or null if that is unknown
 */
public record AuthToken(String value, Instant expiry) {
  /**
   * Creates a token.
   *
   * @param value an API token or JWT
   * @param expiry the time at which it expires, or null if that is unknown
   */
  public AuthToken {
    Objects.requireNonNull(value, "value");
  }

  /** {@return a description that omits the value} */
  @Override
  public String toString() {
    return "AuthToken[expiry=" + expiry + "]";
  }
}
