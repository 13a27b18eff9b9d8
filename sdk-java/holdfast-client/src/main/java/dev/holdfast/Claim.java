package dev.holdfast;

import java.util.Objects;

/**
 * A lock name and the mode in which it is requested or held.
 *
 * @param name the name, such as {@code orders/42}
 * @param mode the mode
 */
public record Claim(String name, Mode mode) {
  /** Replaces, in a claim, blocker or deadlock step, a name that the caller may not read (HF-15.8). */
  public static final String REDACTED_NAME = "$redacted";

  /**
   * Creates a claim. Neither argument may be null.
   *
   * @param name the name
   * @param mode the mode
   */
  public Claim {
    Objects.requireNonNull(name, "name");
    Objects.requireNonNull(mode, "mode");
  }
}
