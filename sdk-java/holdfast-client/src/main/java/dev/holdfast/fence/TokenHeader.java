package dev.holdfast.fence;

import java.util.OptionalLong;

/** Formats and parses the HTTP header that carries a fencing token as a decimal number. */
public final class TokenHeader {
  /** The name of the header. */
  public static final String NAME = "Holdfast-Token";

  private TokenHeader() {}

  /**
   * Formats a token as a header value.
   *
   * @param token the token of the handle
   * @return the value of the header
   */
  public static String format(long token) {
    return Long.toString(token);
  }

  /**
   * Parses a header value. An HTTP server should respond to a write with 428 if the token is missing, and with 412
   * if it is stale.
   *
   * @param value the value of the header, or null
   * @return the token, or empty if the header is missing or malformed
   */
  public static OptionalLong parse(String value) {
    if (value == null || !value.matches("[0-9]{1,19}")) {
      return OptionalLong.empty();
    }
    try {
      long token = Long.parseLong(value);
      return token > 0 ? OptionalLong.of(token) : OptionalLong.empty();
    } catch (NumberFormatException e) {
      return OptionalLong.empty();
    }
  }
}
