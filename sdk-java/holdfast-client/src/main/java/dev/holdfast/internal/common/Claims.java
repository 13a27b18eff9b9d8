package dev.holdfast.internal.common;

import dev.holdfast.Claim;
import dev.holdfast.Mode;

/** Relations between claims in the name hierarchy (HF-3). */
public final class Claims {
  private Claims() {}

  /** Reports whether the names are equal or one is below the other. */
  public static boolean overlap(Claim a, Claim b) {
    return a.name().equals(b.name()) || isBelow(a, b) || isBelow(b, a);
  }

  /** Reports whether two unrelated owners cannot hold the claims at the same time. */
  public static boolean conflict(Claim a, Claim b) {
    return overlap(a, b) && !compatible(isBelow(a, b) ? intention(a) : a.mode(),
        isBelow(b, a) ? intention(b) : b.mode());
  }

  private static boolean isBelow(Claim a, Claim b) {
    return a.name().startsWith(b.name() + "/");
  }

  private static Mode intention(Claim c) {
    return Mode.SHARED.covers(c.mode()) ? Mode.INTENTION_SHARED : Mode.INTENTION_EXCLUSIVE;
  }

  private static boolean compatible(Mode a, Mode b) {
    return switch (a) {
      case EXCLUSIVE -> false;
      case SHARED_INTENTION_EXCLUSIVE -> b == Mode.INTENTION_SHARED;
      case SHARED, INTENTION_EXCLUSIVE -> a.covers(b);
      case INTENTION_SHARED -> b != Mode.EXCLUSIVE;
    };
  }
}
