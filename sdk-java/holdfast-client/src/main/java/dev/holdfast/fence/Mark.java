package dev.holdfast.fence;

import java.util.Optional;

/**
 * The high-water marks of the fencing tokens that a resource has accepted (HF-6.4).
 *
 * @param seen the greatest token seen
 * @param written the greatest token seen with a write
 */
public record Mark(long seen, long written) {
  /** The mark of a resource that has never been accessed. */
  public static final Mark NONE = new Mark(0, 0);

  /**
   * Applies the fencing rule: a write needs a token of at least {@link #seen}, and a read needs at least
   * {@link #written}. Tokens below 1 are always rejected.
   *
   * @param token the caller's fencing token
   * @param access the kind of access
   * @return the updated mark, or empty if the token is stale
   */
  public Optional<Mark> admit(long token, Access access) {
    if (token <= 0) {
      return Optional.empty();
    }
    return switch (access) {
      case WRITE -> token >= seen ? Optional.of(new Mark(token, token)) : Optional.empty();
      case READ -> token >= written
          ? Optional.of(new Mark(Math.max(seen, token), written)) : Optional.empty();
    };
  }

  /**
   * Parses the output of {@link #toString}.
   *
   * @param text the text; empty for {@link #NONE}
   * @return the mark
   * @throws IllegalArgumentException if the text is malformed
   */
  public static Mark parse(String text) {
    if (text.isEmpty()) {
      return NONE;
    }
    if (!text.matches("[0-9]{1,19} [0-9]{1,19}")) {
      throw new IllegalArgumentException("\"" + text + "\" is not a fence mark");
    }
    int space = text.indexOf(' ');
    return new Mark(Long.parseLong(text.substring(0, space)),
        Long.parseLong(text.substring(space + 1)));
  }

  /** Serializes the mark for {@link #parse}. */
  @Override
  public String toString() {
    return seen + " " + written;
  }
}
