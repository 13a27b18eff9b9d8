package dev.holdfast;

import dev.holdfast.internal.common.Config;

/** Gives tests the public builder on top of internal options. */
public final class Builders {
  private Builders() {}

  /** Returns a builder that starts from the given options. */
  public static Holdfast.Builder of(Config config) {
    return new Holdfast.Builder(config);
  }
}
