package dev.holdfast;

/** A lock mode. Two owners can hold the same name only if their modes are compatible (HF-3). */
public enum Mode {
  /** Excludes all other owners from the name and its descendants. */
  EXCLUSIVE("X"),
  /** Admits other readers and excludes writers. */
  SHARED("S"),
  /** Declares an intent to take shared locks on descendants. */
  INTENTION_SHARED("IS"),
  /** Declares an intent to take exclusive locks on descendants. */
  INTENTION_EXCLUSIVE("IX"),
  /** Combines {@link #SHARED} and {@link #INTENTION_EXCLUSIVE}. */
  SHARED_INTENTION_EXCLUSIVE("SIX");

  private final String letters;

  Mode(String letters) {
    this.letters = letters;
  }

  /** {@return the standard abbreviation: X, S, IS, IX or SIX} */
  public String letters() {
    return letters;
  }

  /**
   * Reports whether this mode is at least as strong as another.
   *
   * @param other the mode to compare with
   * @return true if holding this mode implies holding {@code other}
   */
  public boolean covers(Mode other) {
    return switch (this) {
      case EXCLUSIVE -> true;
      case SHARED_INTENTION_EXCLUSIVE -> other != EXCLUSIVE;
      case SHARED -> other == SHARED || other == INTENTION_SHARED;
      case INTENTION_EXCLUSIVE -> other == INTENTION_EXCLUSIVE || other == INTENTION_SHARED;
      case INTENTION_SHARED -> other == INTENTION_SHARED;
    };
  }

  /** Returns the name used in messages, such as {@code intention-shared}. */
  @Override
  public String toString() {
    return name().toLowerCase(java.util.Locale.ROOT).replace('_', '-');
  }
}
